//! `pagi ask --file`.

use std::{io::Read, path::Path};

use base64::{Engine, engine::general_purpose::STANDARD};
use pagi_api::goal::Attachment;

use crate::{CliError, ipfs::progress::bytes};

/// Maximum file size in bytes. The file in base64 and the goal must fit in one request to the node.
const MAX_BYTES: u64 = 700 * 1024;
/// Magic bytes of image formats, and their media types.
const PICTURES: [(&[u8], &str); 4] = [
    (b"\x89PNG", "image/png"),
    (b"\xff\xd8\xff", "image/jpeg"),
    (b"GIF8", "image/gif"),
    (b"RIFF", "image/webp"),
];

/// Reads a text or image file as an attachment to a goal.
pub(super) fn attachment(path: &Path) -> Result<Attachment, CliError> {
    let place = path.display();
    let mut content = Vec::new();
    let read = std::fs::File::open(path)
        .and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut content));
    read.map_err(|error| {
        CliError::new(
            format!("cannot read {place}: {error}"),
            "check the path and its rights",
        )
    })?;
    if content.len() as u64 > MAX_BYTES {
        return Err(CliError::new(
            format!("{place} is larger than {}", bytes(MAX_BYTES)),
            "give a part of the text or a smaller picture; a model reads long files in a folder that `pagi folder` opened",
        ));
    }
    let name = path
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned();
    let content = match String::from_utf8(content) {
        Ok(text) if !text.contains('\0') => return Ok(Attachment::Text { name, text }),
        Ok(text) => text.into_bytes(),
        Err(error) => error.into_bytes(),
    };
    // Audio and video files begin with RIFF too.
    let is_other = content.starts_with(b"RIFF") && content.get(8..12) != Some(b"WEBP");
    match PICTURES
        .iter()
        .find(|(start, _)| content.starts_with(start) && !is_other)
    {
        Some((_, media_type)) => Ok(Attachment::Image {
            name,
            media_type: (*media_type).to_owned(),
            data: STANDARD.encode(content),
        }),
        None => Err(CliError::new(
            format!("{place} is neither text nor a picture"),
            "give UTF-8 text, or a PNG, JPEG, GIF or WebP file",
        )),
    }
}
