//! Callers who are not the node's owner, and where a text came from.

use std::{collections::BTreeSet, fmt, str::FromStr};

use pagi_messages::Did;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The name of a caller that uses the socket or the node's own token.
pub const OWNER: &str = "owner";
/// Maximum length of a caller's name, in bytes.
const MAX_NAME_BYTES: usize = 256;

/// Somebody other than the owner who gives a twin a goal. Written as `KIND:NAME`, such as `token:anna`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub enum CallerId {
    /// A twin that sends a research question, by its DID.
    Contact(String),
    /// A node that gives a task, by its DID.
    Task(String),
    /// A token or a paired phone, by its name; over REST and over A2A.
    Token(String),
    /// A person in a chat, by their id there.
    Chat(String),
}

impl CallerId {
    /// The name without its kind.
    #[must_use]
    pub fn name(&self) -> &str {
        let (Self::Contact(name) | Self::Task(name) | Self::Token(name) | Self::Chat(name)) = self;
        name
    }
}

impl fmt::Display for CallerId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self {
            Self::Contact(_) => "contact",
            Self::Task(_) => "task",
            Self::Token(_) => "token",
            Self::Chat(_) => "chat",
        };
        write!(out, "{kind}:{}", self.name())
    }
}

impl FromStr for CallerId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let fits = |(_, name): &(&str, &str)| (1..=MAX_NAME_BYTES).contains(&name.len());
        let is_did = |name: &str| name.parse::<Did>().is_ok();
        match text.split_once(':').filter(fits) {
            Some(("contact", did)) if is_did(did) => Ok(Self::Contact(did.into())),
            Some(("task", did)) if is_did(did) => Ok(Self::Task(did.into())),
            Some(("token", name)) => Ok(Self::Token(name.into())),
            Some(("chat", name)) => Ok(Self::Chat(name.into())),
            _ => Err("a caller is token:NAME, contact:did:key:… or chat:@NAME:SERVER"),
        }
    }
}

impl TryFrom<String> for CallerId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<CallerId> for String {
    fn from(caller: CallerId) -> Self {
        caller.to_string()
    }
}

/// A source of outside text: text that the owner did not write.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Mark {
    /// The result of a tool, such as mail, a file or a page.
    Tool {
        /// The tool.
        name: String,
    },
    /// The words of a caller.
    Caller {
        /// The caller.
        id: CallerId,
    },
    /// A part of the playbook that another node wrote.
    Lesson,
    /// A file that came with a goal.
    Attachment,
    /// An earlier answer that has marks.
    Answer,
    /// An MCP client that had read outside text.
    Client,
}

impl fmt::Display for Mark {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tool { name } => write!(out, "the tool {name}"),
            Self::Caller { id } => write!(out, "{id}"),
            Self::Lesson => out.write_str("another node's lesson"),
            Self::Attachment => out.write_str("an attachment"),
            Self::Answer => out.write_str("an earlier answer"),
            Self::Client => out.write_str("an MCP client"),
        }
    }
}

/// The sources of the outside text that a text may hold.
pub type Marks = BTreeSet<Mark>;

/// Where a text came from. The default is the owner's own words.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Provenance {
    /// The caller that it was written by or for, unless that is the owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caller: Option<CallerId>,
    /// The outside text that its writer had been shown.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub marks: Marks,
}

impl Provenance {
    /// The words of `caller`, or of the owner.
    #[must_use]
    pub fn of(caller: Option<CallerId>) -> Self {
        Self {
            caller,
            marks: Marks::new(),
        }
    }

    /// The marks that the text gives a goal that is shown it.
    pub fn all_marks(&self) -> impl Iterator<Item = Mark> {
        let caller = self.caller.clone().map(|id| Mark::Caller { id });
        self.marks.iter().cloned().chain(caller)
    }
}

/// Which memories a goal is shown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryScope {
    /// Whose goal it is; `None` for the owner's.
    pub reader: Option<CallerId>,
    /// A caller also gets the owner's notes that hold no outside text.
    pub owners_notes: bool,
}

impl MemoryScope {
    /// Whether a note with this provenance is shown.
    #[must_use]
    pub fn shows_note(&self, note: &Provenance) -> bool {
        self.reader.is_none()
            || self.shows_history(note)
            || self.owners_notes && *note == Provenance::default()
    }

    /// Whether an earlier goal or answer with this provenance is shown: only the reader's own are.
    #[must_use]
    pub fn shows_history(&self, entry: &Provenance) -> bool {
        entry.caller == self.reader
    }
}

/// What the owner has opened to one caller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Opened {
    /// Names of tools; `*` stands for any text. `recall` opens the owner's notes.
    pub tools: BTreeSet<String>,
    /// The caller is the owner on another device.
    pub is_owner: bool,
}

/// `PATCH /callers/{caller}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ChangeCaller {
    /// Tools to open.
    pub allow: BTreeSet<String>,
    /// Tools to close again.
    pub revoke: BTreeSet<String>,
    /// Whether the caller counts as the owner. Only for a chat, and for a token that may approve.
    pub is_owner: Option<bool>,
}

/// `GET /callers`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Callers {
    /// The tools of every contact, token and chat.
    pub harmless: BTreeSet<String>,
    /// The further tools of tokens and chats, for notes and schedules of their own.
    pub personal: BTreeSet<String>,
    /// The tools of other nodes' tasks: `[work] tools` in the settings.
    pub tasks: BTreeSet<String>,
    /// What was opened by name, by caller.
    pub named: std::collections::BTreeMap<CallerId, Opened>,
}
