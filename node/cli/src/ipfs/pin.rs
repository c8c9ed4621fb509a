//! `pagi ipfs pin`.

use pagi_api::content::{AddPin, PinView};

use super::{FetchArgs, PinCommand, Place};
use crate::{
    CliError, Context,
    client::{Client, encode},
    render,
};

pub(super) async fn pin(command: PinCommand, client: &Client, ctx: &Context) -> anyhow::Result<()> {
    match command {
        PinCommand::Add { cid, name, fetch } => {
            let place = Place::parse(&cid)?;
            let path = format!("/ipfs/pins?{}", fetch.query());
            let request = AddPin {
                cid: place.resolve(&fetch, client).await?,
                name,
            };
            let pin: PinView = client.post(&path, &request).await?;
            ctx.show(&pin, || format!("pinned {}", pin.cid))
        }
        PinCommand::Rm { cid } => {
            let place = Place::parse(&cid)?;
            let cid = place.resolve(&FetchArgs::default(), client).await?;
            let path = format!("/ipfs/pins/{}", encode(&cid));
            let pin: PinView = client
                .delete(&path)
                .await
                .map_err(|error| match error.status {
                    Some(404) => CliError {
                        next: "`pagi ipfs pin ls` shows the pins there are".into(),
                        ..error
                    },
                    _ => error,
                })?;
            ctx.show(&pin, || format!("unpinned {}", pin.cid))
        }
        PinCommand::Ls { all } => {
            let mut pins: Vec<PinView> = client.get("/ipfs/pins").await?;
            pins.retain(|pin| all || pin.recursive);
            ctx.show(&pins, || {
                if pins.is_empty() {
                    return "nothing is pinned".into();
                }
                let mut table = render::Table::new(&["CID", "KIND", "NAME"]);
                for pin in &pins {
                    let kind = if pin.recursive { "whole" } else { "block" };
                    table.row([
                        pin.cid.clone(),
                        kind.to_owned(),
                        render::clean_line(pin.name.as_deref().unwrap_or_default()),
                    ]);
                }
                table.render(ctx.width)
            })
        }
    }
}
