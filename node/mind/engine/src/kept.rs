//! A file cache of embeddings, so that each text is embedded once. If the file is lost, they are recomputed.

use std::{
    fs::{self, File, OpenOptions},
    io::Write,
    path::Path,
};

use crate::{error::ModelFault, meaning::Vector};

/// A text's number, and the embeddings of its parts.
pub type Meant = (u64, Vec<Vector>);

/// The first bytes of the file. Its number is raised whenever the same text and model give other vectors.
const VERSION: &[u8] = b"pagi vectors 2\n";
/// Size in bytes of an entry's header: the text's number, the vector count, and the size of each vector.
const HEAD: usize = 8 + 2 + 2;

/// An append-only file of vectors.
pub struct Kept {
    file: File,
}

impl Kept {
    /// Opens or creates the file and returns its entries. A truncated entry at the end is dropped, and so
    /// is all of a file from another version.
    ///
    /// # Errors
    /// [`ModelFault::File`].
    pub fn open(path: &Path) -> Result<(Self, Vec<Meant>), ModelFault> {
        let failed = |error| ModelFault::file(path, &error);
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder).map_err(failed)?;
        }
        let bytes = fs::read(path).or_else(|error| match error.kind() {
            std::io::ErrorKind::NotFound => Ok(Vec::new()),
            _ => Err(failed(error)),
        })?;
        let entries = bytes.strip_prefix(VERSION);
        let (mut rest, mut found) = (entries.unwrap_or_default(), Vec::new());
        while let Some((entry, after)) = next(rest) {
            found.push(entry);
            rest = after;
        }
        let file = OpenOptions::new().create(true).append(true).open(path);
        let mut file = file.map_err(failed)?;
        if entries.is_none() {
            file.set_len(0).map_err(failed)?;
            file.write_all(VERSION).map_err(failed)?;
        } else if !rest.is_empty() {
            let whole = (bytes.len() - rest.len()) as u64;
            file.set_len(whole).map_err(failed)?;
        }
        Ok((Self { file }, found))
    }

    /// Adds the vectors of a text.
    ///
    /// # Errors
    /// Any I/O error from writing.
    pub fn add(&mut self, number: u64, vectors: &[Vector]) -> std::io::Result<()> {
        let parts: Vec<Vec<u8>> = vectors.iter().map(Vector::to_bytes).collect();
        let length = parts.first().map_or(0, Vec::len);
        let mut entry = number.to_le_bytes().to_vec();
        entry.extend((parts.len() as u16).to_le_bytes());
        entry.extend((length as u16).to_le_bytes());
        entry.extend(parts.into_iter().flatten());
        self.file.write_all(&entry)
    }
}

fn next(bytes: &[u8]) -> Option<(Meant, &[u8])> {
    let (head, rest) = bytes.split_first_chunk::<HEAD>()?;
    let (number, sizes) = head.split_first_chunk::<8>()?;
    let [a, b, c, d] = sizes else { return None };
    let count = usize::from(u16::from_le_bytes([*a, *b]));
    let length = usize::from(u16::from_le_bytes([*c, *d]));
    // A block that was never written is zeros.
    if count == 0 || length == 0 {
        return None;
    }
    let (vectors, rest) = rest.split_at_checked(count * length)?;
    let vectors = vectors.chunks_exact(length).filter_map(Vector::from_bytes);
    Some(((u64::from_le_bytes(*number), vectors.collect()), rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vectors_of_another_version_are_not_used() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("vectors");
        let vectors = vec![Vector::new(&[1.0, 2.0])];
        Kept::open(&path).unwrap().0.add(7, &vectors).unwrap();
        // The first version had the same entries, and nothing before them.
        fs::write(&path, &fs::read(&path).unwrap()[VERSION.len()..]).unwrap();
        let (mut kept, found) = Kept::open(&path).unwrap();
        assert!(found.is_empty());
        kept.add(9, &vectors).unwrap();
        assert_eq!(Kept::open(&path).unwrap().1, [(9, vectors)]);
    }

    #[test]
    fn what_was_added_is_there_and_a_cut_end_is_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a").join("vectors");
        let one = vec![Vector::new(&[1.0, 2.0]), Vector::new(&[0.0, 1.0])];
        let two = vec![Vector::new(&[3.0, 2.0])];
        let (mut kept, found) = Kept::open(&path).unwrap();
        assert!(found.is_empty());
        kept.add(7, &one).unwrap();
        kept.add(9, &two).unwrap();
        let all = [(7, one.clone()), (9, two.clone())];
        assert_eq!(Kept::open(&path).unwrap().1, all);

        let length = fs::metadata(&path).unwrap().len();
        let file = OpenOptions::new().write(true).open(&path).unwrap();
        file.set_len(length - 1).unwrap();
        let (mut kept, found) = Kept::open(&path).unwrap();
        assert_eq!(found, [(7, one)]);
        kept.add(9, &two).unwrap();
        assert_eq!(Kept::open(&path).unwrap().1, all);
    }
}
