//! `pagi ipfs export`: a CAR, and the Filecoin piece of exactly the bytes that were written.

use std::path::PathBuf;

use pagi_pinning::piece::{Piece, PieceHasher};
use serde_json::json;

use super::{FetchArgs, Place, get, progress, to_stdout};
use crate::{
    CliError, Context,
    client::{Client, encode},
    render,
};

pub(super) async fn export(
    cid: &str,
    output: Option<PathBuf>,
    fetch: &FetchArgs,
    client: &Client,
    ctx: &Context,
) -> anyhow::Result<()> {
    let place = Place::parse(cid)?;
    if ctx.json && output.is_none() {
        let cause = "a CAR and a JSON document do not go to one place";
        return Err(CliError::usage(cause, "with --json give -o FILE too").into());
    }
    let cid = place.resolve(fetch, client).await?;
    let url = format!("/ipfs/car/{}?{}", encode(&cid), fetch.query());
    let body = client.download(&url).await?;
    let mut hasher = PieceHasher::default();
    let seen = &mut |part: &[u8]| hasher.update(part);
    let Some(output) = output else {
        let sent = progress::bytes(to_stdout(body, "exported", seen, ctx).await?);
        ctx.note(&format!("exported {sent}\n{}", told(&hasher.finish())));
        return Ok(());
    };
    let sent = get::save(body, &output, seen, ctx).await?;
    let piece = hasher.finish();
    let done = json!({ "cid": cid, "path": output, "bytes": sent, "piece": piece });
    ctx.show(&done, || {
        let path = render::clean_line(&output.display().to_string());
        let sent = progress::bytes(sent);
        format!("exported {sent} to {path}\n{}", told(&piece))
    })
}

fn told(piece: &Piece) -> String {
    let (cid, size) = (&piece.cid, piece.padded_size);
    format!("Filecoin piece {cid}, padded size {size} bytes")
}
