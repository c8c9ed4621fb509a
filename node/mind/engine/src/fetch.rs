//! Downloads models from a model hub or another node. Interrupted downloads resume, and every file is verified.

use std::{
    fs::{self, File, OpenOptions},
    io::{Read, Write},
    path::{Path, PathBuf},
    time::Duration,
};

use reqwest::{StatusCode, header::RANGE};
use sha2::{Digest, Sha256};

use crate::{
    catalogue::{Known, Source},
    error::ModelFault,
    files::{Files, Installed},
};

/// The model hub, unless the environment variable `HF_ENDPOINT` names a mirror.
const HUB: &str = "https://huggingface.co";
/// Connect and read timeout for the hub.
const PATIENCE: Duration = Duration::from_secs(60);
/// Minimum size in bytes of a range from another node, except at the end of a file.
const MIN_RANGE_BYTES: usize = 512 * 1024;

/// The progress of installing a model.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Progress {
    /// Bytes downloaded so far, and bytes in total.
    Fetched(u64, u64),
    /// The model is being converted for the engine; the fraction done, 0 to 1.
    Prepared(f32),
}

/// The base URL of the model hub.
#[must_use]
pub fn hub() -> String {
    let set = std::env::var("HF_ENDPOINT")
        .ok()
        .filter(|url| !url.is_empty());
    let url = set.unwrap_or_else(|| HUB.to_owned());
    url.trim_end_matches('/').to_owned()
}

impl Files {
    /// Downloads a known model from the hub and prepares it for the engine. Resumes an interrupted download.
    ///
    /// # Errors
    /// [`ModelFault`].
    pub async fn fetch(
        &self,
        model: &'static Known,
        progress: &mut (dyn FnMut(Progress) + Send),
    ) -> Result<Installed, ModelFault> {
        // This fails harmlessly if a provider is already installed.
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
            let mut told = |bytes| progress(Progress::Fetched(before + bytes, model.size()));
            if let Some(partial) = Partial::open(&folder, file)? {
                fetch_file(&client, &url, partial, &mut told).await?;
            }
            before += file.size;
        }
        let (files, source) = (self.clone(), source.clone());
        let (tell, mut parts) = tokio::sync::mpsc::unbounded_channel();
        let prepared = tokio::task::spawn_blocking(move || {
            files.finish(model, &source, &mut |part| {
                // The receiver may have been dropped.
                let _ = tell.send(part);
            })
        });
        while let Some(part) = parts.recv().await {
            progress(Progress::Prepared(part));
        }
        prepared.await.map_err(ModelFault::engine)?
    }

    /// Downloads a known model from the node `source`, already in the engine's format. `range` returns the bytes
    /// of a file from an offset, or an error message. Resumes an interrupted download.
    ///
    /// # Errors
    /// [`ModelFault`].
    pub async fn fetch_ready(
        &self,
        model: &'static Known,
        source: &str,
        range: impl AsyncFn(&Source, u64) -> Result<Vec<u8>, String>,
        progress: &mut (dyn FnMut(Progress) + Send),
    ) -> Result<Installed, ModelFault> {
        let folder = self.gathering(model.name)?;
        let mut before = 0;
        for file in model.ready {
            for is_retry in [false, true] {
                let Some(mut partial) = Partial::open(&folder, file)? else {
                    break;
                };
                let is_resumed = partial.have > 0;
                while partial.have < file.size {
                    let bytes = range(file, partial.have).await;
                    let bytes = bytes.map_err(|cause| ModelFault::Download {
                        url: source.to_owned(),
                        cause,
                    })?;
                    partial.add(&bytes)?;
                    progress(Progress::Fetched(before + partial.have, model.ready_size()));
                    // A node that sends a few bytes at a time could stall the download for days.
                    if bytes.len() < MIN_RANGE_BYTES {
                        break;
                    }
                }
                // The corrupt part may have come from another node, so retry the whole file from this one.
                let may_retry = is_resumed && partial.have >= file.size;
                match partial.finish(source) {
                    Err(ModelFault::Download { .. }) if may_retry && !is_retry => {}
                    finished => {
                        finished?;
                        break;
                    }
                }
            }
            before += file.size;
        }
        self.install(model, source, true)
    }
}

async fn fetch_file(
    client: &reqwest::Client,
    url: &str,
    mut partial: Partial<'_>,
    told: &mut (dyn FnMut(u64) + Send),
) -> Result<(), ModelFault> {
    let failed = |cause: String| ModelFault::Download {
        url: url.to_owned(),
        cause,
    };
    let mut request = client.get(url);
    if partial.have > 0 {
        request = request.header(RANGE, format!("bytes={}-", partial.have));
    }
    let response = request.send().await;
    let mut response = response.map_err(|error| failed(cause(&error)))?;
    let status = response.status();
    if !status.is_success() {
        return Err(failed(format!("the hub answers {status}")));
    }
    if status != StatusCode::PARTIAL_CONTENT {
        partial.restart()?;
    }
    while partial.have < partial.file.size {
        let bytes = response.chunk().await;
        let Some(bytes) = bytes.map_err(|error| failed(cause(&error)))? else {
            break;
        };
        partial.add(&bytes)?;
        told(partial.have);
    }
    partial.finish(url)
}

/// A partly downloaded file.
struct Partial<'a> {
    file: &'a Source,
    /// The temporary path. The file is renamed once it is complete and verified.
    path: PathBuf,
    out: File,
    /// Bytes so far.
    have: u64,
}

impl<'a> Partial<'a> {
    /// Opens `file` in `folder` to resume its download; `None` if it is already complete.
    fn open(folder: &Path, file: &'a Source) -> Result<Option<Self>, ModelFault> {
        if check(&folder.join(file.name), file).is_ok() {
            return Ok(None);
        }
        let path = folder.join(format!("{}.part", file.name));
        let failed = |error| ModelFault::file(&path, &error);
        let out = OpenOptions::new().create(true).append(true).open(&path);
        let out = out.map_err(failed)?;
        let have = out.metadata().map_err(failed)?.len();
        let mut partial = Self {
            file,
            path,
            out,
            have,
        };
        if have >= file.size {
            partial.restart()?;
        }
        Ok(Some(partial))
    }

    fn restart(&mut self) -> Result<(), ModelFault> {
        self.have = 0;
        self.out
            .set_len(0)
            .map_err(|error| ModelFault::file(&self.path, &error))
    }

    fn add(&mut self, bytes: &[u8]) -> Result<(), ModelFault> {
        self.have += bytes.len() as u64;
        self.out
            .write_all(bytes)
            .map_err(|error| ModelFault::file(&self.path, &error))
    }

    /// Verifies the file, which came from `source`, and renames it to its final name.
    fn finish(self, source: &str) -> Result<(), ModelFault> {
        let Self {
            file,
            path,
            out,
            have,
        } = self;
        let failed = |cause: String| ModelFault::Download {
            url: source.to_owned(),
            cause,
        };
        out.sync_all()
            .map_err(|error| ModelFault::file(&path, &error))?;
        if have < file.size {
            return Err(failed(format!(
                "it ended after {have} of {} bytes",
                file.size
            )));
        }
        if check(&path, file).is_err() {
            // Resuming from corrupt data could never succeed.
            let _ = fs::remove_file(&path);
            return Err(failed(format!(
                "its {} is not the file of the catalogue",
                file.name
            )));
        }
        let to = path.with_file_name(file.name);
        fs::rename(&path, &to).map_err(|error| ModelFault::file(&to, &error))
    }
}

/// Verifies a file against its hash in the catalogue.
///
/// # Errors
/// [`ModelFault::Damaged`] if the hash differs.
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
