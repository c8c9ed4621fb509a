//! Agent Skills (agentskills.io, "Specification"): folders with a `SKILL.md` that tells a model how to do a job.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, Write},
    path::{Component, Path, PathBuf},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};

/// The file that makes a folder a skill.
pub const SKILL_FILE: &str = "SKILL.md";
const MAX_FILES: usize = 512;
const MAX_BYTES: u64 = 16 << 20;

/// Why a skill cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SkillError {
    /// The front matter is missing.
    #[error("SKILL.md must begin with `name` and `description` between two lines of `---`")]
    NoFrontMatter,
    /// The front matter is not valid YAML, or lacks a field.
    #[error("the front matter of SKILL.md cannot be read: {0}")]
    FrontMatter(#[from] yaml_serde::Error),
    /// A field breaks the specification.
    #[error(
        "a name has 1 to 64 small letters, digits and single inner hyphens; a description 1 to 1024 characters"
    )]
    Field,
    /// A path leaves the skill's folder, or a file is damaged.
    #[error("`{0}` is no plain file of the skill")]
    File(String),
    /// It has too many files or bytes.
    #[error("a skill has at most {MAX_FILES} files and {MAX_BYTES} bytes")]
    TooLarge,
    /// A file system operation failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// A checked skill.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Skill {
    /// Its name.
    pub name: String,
    /// What it is for, and when to use it.
    pub description: String,
    /// Where it is.
    #[serde(skip_deserializing)]
    pub folder: PathBuf,
}

/// A skill as one document: each file in base64, by its relative path.
pub type Bundle = BTreeMap<String, String>;

/// A skill that is only its `SKILL.md`.
///
/// # Errors
/// [`SkillError::FrontMatter`].
pub fn compose(name: &str, description: &str, body: &str) -> Result<Bundle, SkillError> {
    let front = yaml_serde::to_string(&BTreeMap::from([
        ("name", name),
        ("description", description),
    ]))?;
    Ok(Bundle::from([(
        SKILL_FILE.to_owned(),
        STANDARD.encode(format!("---\n{front}---\n\n{body}\n")),
    )]))
}

/// The folder of the skills that were installed into a node.
#[must_use]
pub fn installed_in(data_dir: &Path) -> PathBuf {
    data_dir.join("skills")
}

/// The skills of a node and those in `.agents/skills` of the working and the home folder, with their folders.
#[must_use]
pub fn find(data_dir: &Path) -> Vec<(PathBuf, Result<Skill, SkillError>)> {
    let mut roots = vec![installed_in(data_dir)];
    roots.extend(
        [std::env::current_dir().ok(), std::env::home_dir()]
            .into_iter()
            .flatten()
            .map(|base| base.join(".agents/skills")),
    );
    roots.dedup();
    let folders = roots
        .iter()
        .flat_map(|root| visible_entries(root))
        .filter(|folder| folder.join(SKILL_FILE).exists());
    folders
        .map(|folder| (folder.clone(), Skill::open(&folder)))
        .collect()
}

fn visible_entries(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut paths: Vec<_> = entries
        .filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'))
        .map(|entry| entry.path())
        .collect();
    paths.sort();
    paths
}

fn file_in(folder: &Path, name: &str) -> Result<PathBuf, SkillError> {
    let path = folder
        .join(name)
        .canonicalize()
        .ok()
        .filter(|path| path.starts_with(folder) && path.is_file());
    let path = path.ok_or_else(|| SkillError::File(name.to_owned()))?;
    if path.metadata()?.len() > MAX_BYTES {
        return Err(SkillError::TooLarge);
    }
    Ok(path)
}

impl Skill {
    /// Reads and checks the skill in `folder`.
    ///
    /// # Errors
    /// [`SkillError`].
    pub fn open(folder: &Path) -> Result<Self, SkillError> {
        let folder = folder.canonicalize()?;
        let text = fs::read_to_string(file_in(&folder, SKILL_FILE)?)?;
        let parts = text
            .trim_start_matches('\u{feff}')
            .strip_prefix("---")
            .and_then(|rest| rest.split_once("\n---"));
        let skill: Self = yaml_serde::from_str(parts.ok_or(SkillError::NoFrontMatter)?.0)?;
        let is_word = |word: &str| {
            !word.is_empty()
                && word
                    .chars()
                    .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit())
        };
        if skill.name.len() > 64
            || !skill.name.split('-').all(is_word)
            || !(1..=1024).contains(&skill.description.chars().count())
        {
            return Err(SkillError::Field);
        }
        Ok(Self { folder, ..skill })
    }

    /// The path of one of the skill's files.
    ///
    /// # Errors
    /// [`SkillError::File`] for anything outside its folder.
    pub fn file(&self, name: &str) -> Result<PathBuf, SkillError> {
        file_in(&self.folder, name)
    }

    /// All its files but hidden ones.
    ///
    /// # Errors
    /// [`SkillError`].
    pub fn bundle(&self) -> Result<Bundle, SkillError> {
        let (mut open, mut bundle, mut bytes) = (visible_entries(&self.folder), Bundle::new(), 0);
        while let Some(path) = open.pop() {
            if path.symlink_metadata()?.is_dir() {
                open.extend(visible_entries(&path));
                continue;
            }
            let name = path
                .strip_prefix(&self.folder)
                .unwrap_or(&path)
                .to_string_lossy()
                .into_owned();
            let content = fs::read(self.file(&name)?)?;
            bytes += content.len() as u64;
            bundle.insert(name, STANDARD.encode(content));
            if bundle.len() > MAX_FILES || bytes > MAX_BYTES {
                return Err(SkillError::TooLarge);
            }
        }
        Ok(bundle)
    }

    /// Writes a bundle into a new folder in `parent`, atomically.
    ///
    /// # Errors
    /// [`SkillError`], also if a skill of the same name exists.
    pub fn unpack(bundle: &Bundle, parent: &Path) -> Result<Self, SkillError> {
        if bundle.len() > MAX_FILES {
            return Err(SkillError::TooLarge);
        }
        fs::create_dir_all(parent)?;
        let staging = tempfile::tempdir_in(parent)?;
        for (name, content) in bundle {
            let is_inside = Path::new(name)
                .components()
                .all(|part| matches!(part, Component::Normal(_)));
            let content = STANDARD
                .decode(content)
                .ok()
                .filter(|_| is_inside)
                .ok_or_else(|| SkillError::File(name.clone()))?;
            let path = staging.path().join(name);
            let folder = path.parent().unwrap_or(staging.path());
            fs::create_dir_all(folder)?;
            let mut file = fs::File::create_new(&path)?;
            file.write_all(&content)?;
            file.sync_all()?;
            fs::File::open(folder)?.sync_all()?;
        }
        let target = parent.join(Self::open(staging.path())?.name);
        if target.exists() {
            return Err(io::Error::new(
                io::ErrorKind::AlreadyExists,
                format!("{} is there already", target.display()),
            )
            .into());
        }
        fs::rename(staging.path(), &target)?;
        fs::File::open(parent)?.sync_all()?;
        Self::open(&target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bundle_is_unpacked_whole_or_not_at_all() {
        let parent = tempfile::tempdir().unwrap();
        let bundle = |name: &str, file: &str| {
            Bundle::from([
                (
                    SKILL_FILE.into(),
                    STANDARD.encode(format!(
                        "---\r\nname: {name}\r\ndescription: >\r\n  Makes tea\r\n---\r\nBoil."
                    )),
                ),
                (file.into(), String::new()),
            ])
        };
        for (name, file) in [
            ("../tea", "a"),
            ("Tea", "a"),
            ("a--b", "a"),
            ("tea", "../a"),
            ("tea", "/a"),
        ] {
            assert!(
                Skill::unpack(&bundle(name, file), parent.path()).is_err(),
                "{name} {file}"
            );
            assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 0);
        }
        let good = bundle("green-tea", "scripts/a.sh");
        assert_eq!(
            Skill::unpack(&good, parent.path())
                .unwrap()
                .bundle()
                .unwrap(),
            good
        );
    }
}
