//! Errors of models that run inside the node.

use std::{io, path::Path};

/// Why a local model failed.
#[derive(Debug, thiserror::Error)]
pub enum ModelFault {
    /// No such model is installed.
    #[error("no model for {0} is installed: `pagi model pull` gets one")]
    NotInstalled(Use),
    /// A file cannot be read or written.
    #[error("{path}: {cause}")]
    File {
        /// The file.
        path: String,
        /// The system's reason.
        cause: String,
    },
    /// A file is corrupt or not the expected one.
    #[error("{path} cannot be used: {reason}; `pagi model pull` gets it again")]
    Damaged {
        /// The file.
        path: String,
        /// What is wrong with it.
        reason: String,
    },
    /// The engine failed.
    #[error("the model failed: {0}")]
    Engine(String),
    /// A text has more tokens than the model accepts.
    #[error("the text has {tokens} tokens, and the model reads at most {most}: shorten it")]
    TooLong {
        /// Tokens of the text.
        tokens: usize,
        /// The most tokens that the model accepts.
        most: usize,
    },
    /// A schema cannot be compiled to a grammar.
    #[error("the model cannot write JSON for this schema: {0}")]
    Schema(String),
    /// A message has an image or another non-text part.
    #[error("the model in the node reads text alone")]
    NoText,
    /// A download ended early or returned the wrong content.
    #[error("{url}: {cause}")]
    Download {
        /// Where from.
        url: String,
        /// Why.
        cause: String,
    },
    /// The caller stopped waiting.
    #[error("it was stopped")]
    Stopped,
}

/// What a model is for.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "snake_case")]
pub enum Use {
    /// Computes embeddings, to compare texts by meaning.
    Meaning,
    /// Computes embeddings for searching notes. Without such a model, the less accurate `Meaning` model is used.
    Notes,
    /// Writes text and the parameters of tools.
    Text,
}

impl Use {
    /// Every use.
    pub const ALL: [Self; 3] = [Self::Meaning, Self::Notes, Self::Text];
}

impl std::fmt::Display for Use {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Meaning => "meaning",
            Self::Notes => "notes",
            Self::Text => "text",
        })
    }
}

impl ModelFault {
    pub(crate) fn damaged(path: &Path, reason: &str) -> Self {
        Self::Damaged {
            path: path.display().to_string(),
            reason: reason.to_owned(),
        }
    }

    pub(crate) fn file(path: &Path, error: &io::Error) -> Self {
        Self::File {
            path: path.display().to_string(),
            cause: error.to_string(),
        }
    }

    pub(crate) fn engine(error: impl std::fmt::Display) -> Self {
        Self::Engine(error.to_string())
    }
}
