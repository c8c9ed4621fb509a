//! Gets models from a model hub. What came before an interruption is kept, and every file is checked.

use std::{
    fs::{self, File, OpenOptions},
    io::{Read, Write},
    path::Path,
    time::Duration,
};

use reqwest::{StatusCode, header::RANGE};
use sha2::{Digest, Sha256};

use crate::{
    catalogue::{Known, Source},
    error::ModelFault,
    files::{Files, Installed},
};

/// The model hub, unless the environment variable `HF_ENDPOINT` names a copy of it.
const HUB: &str = "https://huggingface.co";
/// The longest silence of the hub.
const PATIENCE: Duration = Duration::from_secs(60);

/// What is being done to get a model.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Progress {
    /// So many bytes of it are here, of so many.
    Fetched(u64, u64),
    /// It is made ready for the engine; the part that is done, 0 to 1.
    Prepared(f32),
}

/// Where models come from.
#[must_use]
pub fn hub() -> String {
    let set = std::env::var("HF_ENDPOINT")
        .ok()
        .filter(|url| !url.is_empty());
    let url = set.unwrap_or_else(|| HUB.to_owned());
    url.trim_end_matches('/').to_owned()
}

impl Files {
    /// Gets a known model from the hub and makes it ready. Where that was interrupted before, it goes on.
    ///
    /// # Errors
    /// [`ModelFault`].
    pub async fn fetch(
        &self,
        model: &'static Known,
        progress: &mut (dyn FnMut(Progress) + Send),
    ) -> Result<Installed, ModelFault> {
        // A second installation fails and changes nothing, which is what is wanted.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let folder = self.gathering(model.name)?;
        let client = reqwest::Client::builder()
            .connect_timeout(PATIENCE)
            .read_timeout(PATIENCE)
            .build()
            .map_err(|error| {
                ModelFault::engine(format!(
                    "https cannot be used ({error}); install the package ca-certificates"
                ))
            })?;
        let source = format!("{}/{}", hub(), model.repository);
        let mut before = 0;
        for file in model.files {
            let url = format!("{source}/resolve/main/{}", file.path);
            let to = folder.join(file.name);
            let mut told = |bytes| progress(Progress::Fetched(before + bytes, model.size()));
            fetch_file(&client, &url, file, &to, &mut told).await?;
            before += file.size;
        }
        let (files, source) = (self.clone(), source.clone());
        let (tell, mut parts) = tokio::sync::mpsc::unbounded_channel();
        let prepared = tokio::task::spawn_blocking(move || {
            files.finish(model, &source, &mut |part| {
                // Nobody may listen any more.
                let _ = tell.send(part);
            })
        });
        while let Some(part) = parts.recv().await {
            progress(Progress::Prepared(part));
        }
        prepared.await.map_err(ModelFault::engine)?
    }
}

async fn fetch_file(
    client: &reqwest::Client,
    url: &str,
    file: &Source,
    to: &Path,
    told: &mut (dyn FnMut(u64) + Send),
) -> Result<(), ModelFault> {
    let failed = |cause: String| ModelFault::Download {
        url: url.to_owned(),
        cause,
    };
    if to.exists() && check(to, file).is_ok() {
        told(file.size);
        return Ok(());
    }
    let part = to.with_extension("part");
    let mut have = fs::metadata(&part).map_or(0, |part| part.len());
    if have >= file.size {
        have = 0;
    }
    let mut request = client.get(url);
    if have > 0 {
        request = request.header(RANGE, format!("bytes={have}-"));
    }
    let response = request
        .send()
        .await
        .map_err(|error| failed(cause(&error)))?;
    let status = response.status();
    if !status.is_success() {
        return Err(failed(format!("the hub answers {status}")));
    }
    let goes_on = status == StatusCode::PARTIAL_CONTENT;
    have = if goes_on { have } else { 0 };
    let opened = OpenOptions::new()
        .create(true)
        .write(true)
        .append(goes_on)
        .truncate(!goes_on)
        .open(&part);
    let mut out = opened.map_err(|error| ModelFault::file(&part, &error))?;
    let mut response = response;
    while let Some(bytes) = response
        .chunk()
        .await
        .map_err(|error| failed(cause(&error)))?
    {
        out.write_all(&bytes)
            .map_err(|error| ModelFault::file(&part, &error))?;
        have += bytes.len() as u64;
        if have > file.size {
            break;
        }
        told(have);
    }
    out.sync_all()
        .map_err(|error| ModelFault::file(&part, &error))?;
    if have < file.size {
        return Err(failed(format!(
            "the connection ended after {have} of {} bytes; the same command goes on from there",
            file.size
        )));
    }
    if let Err(error) = check(&part, file) {
        // To go on from what is wrong would never end well.
        let _ = fs::remove_file(&part);
        return Err(error);
    }
    fs::rename(&part, to).map_err(|error| ModelFault::file(to, &error))
}

/// Whether a file is the one of the catalogue.
///
/// # Errors
/// [`ModelFault::Damaged`] where it is another.
pub(crate) fn check(path: &Path, file: &Source) -> Result<(), ModelFault> {
    let mut from = File::open(path).map_err(|error| ModelFault::file(path, &error))?;
    let (mut digest, mut buffer) = (Sha256::new(), vec![0; 1024 * 1024]);
    loop {
        let read = from
            .read(&mut buffer)
            .map_err(|error| ModelFault::file(path, &error))?;
        if read == 0 {
            break;
        }
        digest.update(buffer.get(..read).unwrap_or_default());
    }
    if hex::encode(digest.finalize()) == file.sha256 {
        Ok(())
    } else {
        Err(ModelFault::damaged(
            path,
            "it is not the file that is expected",
        ))
    }
}

fn cause(error: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}
