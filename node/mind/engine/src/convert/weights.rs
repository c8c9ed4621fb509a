//! Reads the weights of a model from a safetensors file, one tensor at a time.
//!
//! The format: eight bytes with the header's length, the header as JSON, then the tensors' bytes
//! (<https://huggingface.co/docs/safetensors>). A file can be larger than the memory, so it is never read whole.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{Read, Seek, SeekFrom},
    path::{Path, PathBuf},
};

use serde::Deserialize;

use crate::error::ModelFault;

/// Maximum header size, in bytes.
const MAX_HEADER: u64 = 64 * 1024 * 1024;

/// The weights in a file.
pub(crate) struct Weights {
    file: File,
    path: PathBuf,
    /// The file offset of the tensor data.
    start: u64,
    entries: BTreeMap<String, Entry>,
}

#[derive(Deserialize)]
struct Entry {
    dtype: String,
    shape: Vec<usize>,
    data_offsets: [u64; 2],
}

/// A tensor with its elements in row-major order.
pub(crate) struct Tensor {
    pub(crate) shape: Vec<usize>,
    pub(crate) data: Vec<f32>,
}

impl Tensor {
    /// Rows and columns.
    pub(crate) fn matrix(&self) -> Option<(usize, usize)> {
        match self.shape.as_slice() {
            [rows, columns] => Some((*rows, *columns)),
            _ => None,
        }
    }
}

impl Weights {
    /// Opens a file and reads its header.
    ///
    /// # Errors
    /// [`ModelFault::Damaged`] if it is not a safetensors file.
    pub(crate) fn open(path: &Path) -> Result<Self, ModelFault> {
        let damaged = |reason: &str| ModelFault::damaged(path, reason);
        let mut file = File::open(path).map_err(|error| ModelFault::file(path, &error))?;
        let mut length = [0; 8];
        file.read_exact(&mut length)
            .map_err(|_| damaged("it is too short"))?;
        let length = u64::from_le_bytes(length);
        if length > MAX_HEADER {
            return Err(damaged("its header is too long"));
        }
        let mut header = vec![0; usize::try_from(length).unwrap_or_default()];
        file.read_exact(&mut header)
            .map_err(|_| damaged("its header is cut off"))?;
        let mut header: BTreeMap<String, serde_json::Value> =
            serde_json::from_slice(&header).map_err(|_| damaged("its header is no JSON"))?;
        header.remove("__metadata__");
        let entries = header
            .into_iter()
            .map(|(name, entry)| Ok((name, serde_json::from_value(entry)?)))
            .collect::<Result<_, serde_json::Error>>()
            .map_err(|_| damaged("its header describes no tensors"))?;
        Ok(Self {
            file,
            path: path.to_owned(),
            start: 8 + length,
            entries,
        })
    }

    /// Whether there is a tensor of this name.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.entries.contains_key(name)
    }

    /// Reads a tensor as 32 bit floats.
    ///
    /// # Errors
    /// [`ModelFault::Damaged`] if the tensor is missing, truncated or of an unsupported type.
    pub(crate) fn read(&mut self, name: &str) -> Result<Tensor, ModelFault> {
        let path = self.path.clone();
        let damaged = |reason: String| ModelFault::damaged(&path, &reason);
        let Some(entry) = self.entries.get(name) else {
            return Err(damaged(format!("it has no `{name}`")));
        };
        let [from, to] = entry.data_offsets;
        let count: usize = entry.shape.iter().product();
        let width = match entry.dtype.as_str() {
            "F32" => 4,
            "F16" | "BF16" => 2,
            other => {
                return Err(damaged(format!(
                    "`{name}` is of type {other}, which is not read"
                )));
            }
        };
        let bytes = to.checked_sub(from).and_then(|n| usize::try_from(n).ok());
        if bytes != count.checked_mul(width) {
            return Err(damaged(format!("`{name}` has not the length of its shape")));
        }
        let mut raw = vec![0; count * width];
        let at = SeekFrom::Start(self.start + from);
        let read = self
            .file
            .seek(at)
            .and_then(|_| self.file.read_exact(&mut raw));
        read.map_err(|error| ModelFault::file(&path, &error))?;
        let data = match entry.dtype.as_str() {
            "F32" => raw
                .as_chunks::<4>()
                .0
                .iter()
                .map(|b| f32::from_le_bytes(*b))
                .collect(),
            "BF16" => halves(&raw, |half| f32::from_bits(u32::from(half) << 16)),
            _ => halves(&raw, from_half),
        };
        Ok(Tensor {
            shape: entry.shape.clone(),
            data,
        })
    }
}

fn halves(raw: &[u8], read: impl Fn(u16) -> f32) -> Vec<f32> {
    let (pairs, _) = raw.as_chunks::<2>();
    pairs.iter().map(|b| read(u16::from_le_bytes(*b))).collect()
}

/// The value of an IEEE 754 half.
fn from_half(half: u16) -> f32 {
    let (exponent, fraction) = ((half >> 10) & 0x1f, f32::from(half & 0x3ff));
    let size = match exponent {
        0 => fraction * 2_f32.powi(-24),
        0x1f if fraction == 0.0 => f32::INFINITY,
        0x1f => f32::NAN,
        _ => (1.0 + fraction / 1024.0) * 2_f32.powi(i32::from(exponent) - 15),
    };
    if half >> 15 == 1 { -size } else { size }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn written(header: &str, data: &[u8]) -> tempfile::NamedTempFile {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(&(header.len() as u64).to_le_bytes())
            .unwrap();
        file.write_all(header.as_bytes()).unwrap();
        file.write_all(data).unwrap();
        file
    }

    #[test]
    fn tensors_are_read_in_each_type() {
        let header = r#"{"__metadata__": {"format": "pt"},
            "a": {"dtype": "F32", "shape": [1, 1], "data_offsets": [0, 4]},
            "b": {"dtype": "BF16", "shape": [2], "data_offsets": [4, 8]},
            "c": {"dtype": "F16", "shape": [2], "data_offsets": [8, 12]}}"#;
        let mut data = 1.5_f32.to_le_bytes().to_vec();
        data.extend([0x80, 0x3f, 0x00, 0xc0]);
        data.extend([0x00, 0x3c, 0x00, 0xb8]);
        let file = written(header, &data);
        let mut weights = Weights::open(file.path()).unwrap();
        assert_eq!(weights.read("a").unwrap().matrix(), Some((1, 1)));
        assert_eq!(weights.read("a").unwrap().data, [1.5]);
        assert_eq!(weights.read("b").unwrap().data, [1.0, -2.0]);
        assert_eq!(weights.read("c").unwrap().data, [1.0, -0.5]);
        assert!(!weights.has("__metadata__") && weights.read("d").is_err());
    }

    #[test]
    fn what_is_no_such_file_is_refused() {
        for (header, data) in [
            ("no json", &[][..]),
            (r#"{"a": 1}"#, &[]),
            (
                r#"{"a": {"dtype": "F32", "shape": [9], "data_offsets": [0, 4]}}"#,
                &[0; 4],
            ),
            (
                r#"{"a": {"dtype": "F32", "shape": [1], "data_offsets": [0, 4]}}"#,
                &[0; 2],
            ),
            (
                r#"{"a": {"dtype": "F32", "shape": [1], "data_offsets": [4, 0]}}"#,
                &[0; 4],
            ),
        ] {
            let file = written(header, data);
            let read = Weights::open(file.path()).and_then(|mut weights| weights.read("a"));
            assert!(read.is_err(), "{header}");
        }
    }
}
