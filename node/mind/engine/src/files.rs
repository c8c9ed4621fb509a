//! The models on this machine: a folder each, with what the engine needs.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use crate::{
    catalogue::{Known, Source, known},
    convert::convert,
    error::{ModelFault, Use},
    fetch::check,
};

/// The file that describes a model's folder. It is written last, so its presence means the model is complete.
const ABOUT: &str = "about.json";
/// The file that records which model the user chose for each use.
const CHOSEN: &str = "chosen.json";

/// A model on this machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Installed {
    /// Its name.
    pub name: String,
    /// What it is for.
    pub r#use: Use,
    /// Its licence, where it is known.
    pub licence: Option<String>,
    /// Where it came from.
    pub source: String,
    /// Whether its files match the catalogue, so that other nodes can download them.
    #[serde(default)]
    pub shared: bool,
}

/// What has happened to the offer of a first model. Each step is an empty file of its own, so that the terminal
/// and the web interface cannot overwrite each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OfferStep {
    /// A terminal has shown it, and none shows it again.
    Shown,
    /// The user has said yes or no.
    Answered,
}

impl OfferStep {
    fn file(self) -> &'static str {
        match self {
            Self::Shown => "offer-shown",
            Self::Answered => "offer-answered",
        }
    }
}

/// The folder of models.
#[derive(Clone, Debug)]
pub struct Files {
    folder: PathBuf,
}

/// The names of the models that the user chose.
type Chosen = BTreeMap<Use, Option<String>>;

impl Files {
    /// The models of a node with this data directory.
    #[must_use]
    pub fn of(data_dir: &Path) -> Self {
        Self {
            folder: data_dir.join("models"),
        }
    }

    /// The completely installed models, sorted by name.
    #[must_use]
    pub fn installed(&self) -> Vec<Installed> {
        let folders = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        let mut found: Vec<Installed> = folders
            .filter_map(|folder| read(&folder.path().join(ABOUT)))
            .collect();
        found.sort_by(|a, b| a.name.cmp(&b.name));
        found
    }

    /// The model in use: the chosen one, else the first installed one in catalogue order, else any installed one.
    /// A multilingual model for meaning also serves for notes, unless one was chosen for them.
    #[must_use]
    pub fn in_use(&self, wanted: Use) -> Option<Installed> {
        let mut chosen: Chosen = read(&self.folder.join(CHOSEN)).unwrap_or_default();
        let chosen = chosen.remove(&wanted).flatten();
        if wanted == Use::Notes && chosen.is_none() && self.is_multilingual() {
            return None;
        }
        let mut fitting = self.installed();
        fitting.retain(|model| model.r#use == wanted);
        let rank = |model: &Installed| {
            let mut known = crate::catalogue::CATALOGUE.iter();
            let place = known.position(|known| known.name == model.name);
            (chosen.as_ref() != Some(&model.name), place.is_none(), place)
        };
        fitting.into_iter().min_by_key(rank)
    }

    /// Whether the model in use for [`Use::Meaning`] knows many languages.
    pub(crate) fn is_multilingual(&self) -> bool {
        let model = self.in_use(Use::Meaning);
        let model = model.and_then(|model| known(&model.name));
        model.is_some_and(|model| model.multilingual)
    }

    /// Whether the offer of a first model has reached `step`.
    #[must_use]
    pub fn offer_was(&self, step: OfferStep) -> bool {
        self.folder.join(step.file()).exists()
    }

    /// Records durably that the offer of a first model has reached `step`.
    ///
    /// # Errors
    /// [`ModelFault::File`].
    pub fn record_offer(&self, step: OfferStep) -> Result<(), ModelFault> {
        let path = self.folder.join(step.file());
        let recorded = fs::create_dir_all(&self.folder)
            .and_then(|()| fs::File::create(&path)?.sync_all())
            .and_then(|()| fs::File::open(&self.folder)?.sync_all());
        recorded.map_err(|error| ModelFault::file(&path, &error))
    }

    /// Selects `model` for its use from now on.
    ///
    /// # Errors
    /// [`ModelFault::File`].
    pub fn choose(&self, model: &Installed) -> Result<(), ModelFault> {
        let path = self.folder.join(CHOSEN);
        let mut chosen: Chosen = read(&path).unwrap_or_default();
        chosen.insert(model.r#use, Some(model.name.clone()));
        write(&path, &chosen)
    }

    /// Removes a model. Returns whether it was installed.
    ///
    /// # Errors
    /// [`ModelFault::File`].
    pub fn remove(&self, name: &str) -> Result<bool, ModelFault> {
        if !self.installed().iter().any(|model| model.name == name) {
            return Ok(false);
        }
        let folder = self.at(name);
        fs::remove_dir_all(&folder).map_err(|error| ModelFault::file(&folder, &error))?;
        Ok(true)
    }

    /// The folder of a model.
    #[must_use]
    pub fn at(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// The path of the file with this CID, if it belongs to a shared model.
    #[must_use]
    pub fn shared_file(&self, cid: &str) -> Option<PathBuf> {
        let mut shared = self.installed().into_iter().filter(|model| model.shared);
        shared.find_map(|model| {
            let file = known(&model.name)?
                .ready
                .iter()
                .find(|file| file.cid() == cid)?;
            Some(self.at(&model.name).join(file.name))
        })
    }

    /// The staging folder for a model that is being installed. Files left in it allow resuming.
    pub(crate) fn gathering(&self, name: &str) -> Result<PathBuf, ModelFault> {
        let folder = self.folder.join(format!(".{name}"));
        fs::create_dir_all(&folder).map_err(|error| ModelFault::file(&folder, &error))?;
        Ok(folder)
    }

    /// Imports a known model from a folder whose files are named as on the model hub.
    ///
    /// # Errors
    /// [`ModelFault`] if a file is missing or does not match the catalogue.
    pub fn take(
        &self,
        model: &Known,
        from: &Path,
        progress: &mut dyn FnMut(f32),
    ) -> Result<Installed, ModelFault> {
        let folder = self.gathering(model.name)?;
        for file in model.files {
            let mut path = from.join(file.path);
            if !path.exists() {
                path = from.join(file.name);
            }
            let to = folder.join(file.name);
            fs::copy(&path, &to).map_err(|error| ModelFault::file(&path, &error))?;
            check(&to, file)?;
        }
        self.finish(model, &from.display().to_string(), progress)
    }

    /// Converts the staged files if necessary and installs them. `progress` receives the fraction done, 0 to 1.
    pub(crate) fn finish(
        &self,
        model: &Known,
        source: &str,
        progress: &mut dyn FnMut(f32),
    ) -> Result<Installed, ModelFault> {
        let from = self.gathering(model.name)?;
        if model.is_converted() {
            convert(&from, &from.join("model.onnx"), progress)?;
        }
        let is_ready = |file: &Source| check(&from.join(file.name), file).is_ok();
        self.install(model, source, model.ready.iter().all(is_ready))
    }

    /// Moves the files that the engine needs into place, and deletes the other staged files.
    pub(crate) fn install(
        &self,
        model: &Known,
        source: &str,
        shared: bool,
    ) -> Result<Installed, ModelFault> {
        let from = self.gathering(model.name)?;
        for entry in fs::read_dir(&from).into_iter().flatten().flatten() {
            if !model
                .ready
                .iter()
                .any(|file| entry.file_name() == file.name)
            {
                let path = entry.path();
                fs::remove_file(&path).map_err(|error| ModelFault::file(&path, &error))?;
            }
        }
        let about = Installed {
            name: model.name.to_owned(),
            r#use: model.r#use,
            licence: Some(model.licence.to_owned()),
            source: source.to_owned(),
            shared,
        };
        write(&from.join(ABOUT), &about)?;
        let to = self.at(model.name);
        if to.exists() {
            fs::remove_dir_all(&to).map_err(|error| ModelFault::file(&to, &error))?;
        }
        fs::rename(&from, &to).map_err(|error| ModelFault::file(&to, &error))?;
        Ok(about)
    }
}

fn read<T: for<'a> Deserialize<'a>>(path: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

/// Writes a JSON document atomically.
fn write(path: &Path, document: &impl Serialize) -> Result<(), ModelFault> {
    let text = serde_json::to_vec_pretty(document).map_err(ModelFault::engine)?;
    let begun = path.with_extension("part");
    let written = fs::write(&begun, text)
        .and_then(|()| fs::File::open(&begun)?.sync_all())
        .and_then(|()| fs::rename(&begun, path));
    written.map_err(|error| ModelFault::file(path, &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_multilingual_model_is_used_once_it_is_chosen_and_then_for_notes_too() {
        let dir = tempfile::tempdir().unwrap();
        let files = Files::of(dir.path());
        assert!(!files.is_multilingual());
        let [_, multilingual, notes] = [
            "all-minilm-l6-v2",
            "paraphrase-multilingual-MiniLM-L12-v2",
            "all-mpnet-base-v2",
        ]
        .map(|name| files.install(known(name).unwrap(), "here", false).unwrap());
        assert!(!files.is_multilingual() && files.in_use(Use::Notes).is_some());
        files.choose(&multilingual).unwrap();
        assert!(files.is_multilingual() && files.in_use(Use::Notes).is_none());
        files.choose(&notes).unwrap();
        assert_eq!(files.in_use(Use::Notes), Some(notes));
    }

    #[test]
    fn the_chosen_model_is_used_and_else_the_first_of_the_catalogue() {
        let dir = tempfile::tempdir().unwrap();
        let files = Files::of(dir.path());
        assert_eq!(files.in_use(Use::Text), None);
        for name in ["aaa", "smollm2-135m", "smollm2-360m"] {
            fs::create_dir_all(files.at(name)).unwrap();
            let about = Installed {
                name: name.into(),
                r#use: Use::Text,
                licence: None,
                source: "here".into(),
                shared: false,
            };
            write(&files.at(name).join(ABOUT), &about).unwrap();
        }
        let named = || files.in_use(Use::Text).map(|model| model.name);
        assert_eq!(named().as_deref(), Some("smollm2-360m"));
        let other = files.installed().remove(0);
        files.choose(&other).unwrap();
        assert_eq!(named().as_deref(), Some("aaa"));
        assert!(files.remove("aaa").unwrap() && !files.remove("aaa").unwrap());
        assert_eq!(named().as_deref(), Some("smollm2-360m"));
        assert_eq!(files.in_use(Use::Meaning), None);
    }
}
