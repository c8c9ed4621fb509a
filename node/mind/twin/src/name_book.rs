//! Which key a name stands for, and when the user is asked about it. Pure.

use std::collections::BTreeSet;

use pagi_api::names::{ChangeNames, NameBinding, NameDoubt, NameLookup, NameQuestion, NamedDid};
use pagi_policy::as_read;

use crate::ports::Announced;

/// Maximum number of bound names per twin.
const MAX_BINDINGS: usize = 1_000;
/// Maximum number of declined keys per name; the oldest is dropped.
const MAX_DECLINED: usize = 32;
/// Maximum length of a name, in characters.
const MAX_NAME_CHARS: usize = 128;
/// Maximum number of DIDs that an error lists.
const MAX_LISTED: usize = 5;

/// Why a name cannot be used or bound.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// No twin has this name.
    #[error(
        "nobody here is called “{0:.128}”: `pagi swarm twins` lists who is there, and a DID always works"
    )]
    Unknown(String),
    /// Several twins have this name, and it is not bound.
    #[error(
        "several twins are called “{name}” ({}): use a DID, or choose one with `pagi msg names bind NAME DID`",
        dids.join(", ")
    )]
    Ambiguous {
        /// The name.
        name: String,
        /// The first few of their DIDs.
        dids: Vec<String>,
    },
    /// There is no binding to drop.
    #[error("the name “{0:.128}” is not bound: `pagi msg names` lists those that are")]
    NotBound(String),
    /// The name was bound to another key after the user was asked.
    #[error("“{0}” was bound to another key since you were asked; give the goal again")]
    Outdated(String),
    /// The name or the DID has the wrong form.
    #[error("give a name of 1 to {MAX_NAME_CHARS} characters, and then a DID")]
    Malformed,
    /// There are too many bindings.
    #[error("{MAX_BINDINGS} names are bound; `pagi msg names forget NAME` makes room")]
    Full,
}

/// The form in which names are compared. "Anna's twin" is the twin called Anna.
fn normalized(name: &str) -> String {
    let words: Vec<&str> = name.split_whitespace().collect();
    let name = words.join(" ").to_lowercase().replace('’', "'");
    name.trim_end_matches(" twin")
        .trim_end_matches("'s")
        .to_owned()
}

/// A form that is the same for texts that a reader may confuse (a skeleton, as in Unicode TS 39).
pub(crate) fn skeleton(text: &str) -> String {
    let letter = |c| match c {
        '0' => Some('o'),
        '1' | 'i' | '|' => Some('l'),
        c => Some(c).filter(|c| c.is_alphanumeric()),
    };
    let read = as_read(&normalized(text));
    let letters: String = read.chars().filter_map(letter).collect();
    letters.replace("rn", "m").replace("vv", "w")
}

/// All that one twin knows about names. Every DID in it is current: key rotations were followed.
#[derive(Debug, Default)]
pub(crate) struct NameBook {
    pub(crate) bindings: Vec<NameBinding>,
    /// The named twins of this node. The user chose their names, so they need no binding.
    pub(crate) own: Vec<NamedDid>,
    /// The twins of other nodes.
    pub(crate) announced: Vec<Announced>,
    /// The DIDs that the twin has written to.
    pub(crate) contacts: Vec<String>,
}

impl NameBook {
    fn binding(&self, name: &str) -> Option<&NameBinding> {
        let name = normalized(name);
        let mut bindings = self.bindings.iter();
        bindings.find(|binding| normalized(&binding.name) == name)
    }

    /// The names that the user chose or agreed to, with their DIDs.
    pub(crate) fn trusted(&self) -> impl Iterator<Item = (&str, &str)> {
        let bound = self.bindings.iter().map(|one| (&*one.name, &*one.did));
        bound.chain(self.own.iter().map(|one| (&*one.name, &*one.did)))
    }

    /// The twins of other nodes that announce `name`, each with its own spelling of it.
    fn announcing(&self, name: &str) -> impl Iterator<Item = (&str, &Announced)> {
        let name = normalized(name);
        let named = self.announced.iter();
        let named = named.filter_map(|twin| Some((twin.name.as_deref()?, twin)));
        named.filter(move |(announced, _)| normalized(announced) == name)
    }

    /// What `name` stands for. A binding wins over every announcement.
    pub(crate) fn look_up(&self, name: &str) -> Result<NameLookup, NameError> {
        if let Some(binding) = self.binding(name) {
            return Ok(NameLookup::Known {
                did: binding.did.clone(),
                change: self.change_of(binding),
            });
        }
        let wanted = normalized(name);
        let own = self
            .own
            .iter()
            .filter(|own| normalized(&own.name) == wanted);
        let own: BTreeSet<&str> = own.map(|own| &*own.did).collect();
        if !own.is_empty() {
            let did = only(name, own)?.to_owned();
            return Ok(NameLookup::Known { did, change: None });
        }
        let mut dids: BTreeSet<&str> = self.announcing(name).map(|(_, twin)| &*twin.did).collect();
        let is_contact = |did: &&str| self.contacts.iter().any(|contact| contact == did);
        if dids.iter().any(is_contact) {
            dids.retain(is_contact);
        }
        let did = only(name, dids)?;
        let spelling = self.announcing(name).find(|(_, twin)| twin.did == did);
        let question = self.question(spelling.map_or(name, |(name, _)| name), did);
        Ok(NameLookup::Unconfirmed { question })
    }

    /// The question about another key that announces a bound name while the bound twin is away.
    fn change_of(&self, binding: &NameBinding) -> Option<NameQuestion> {
        let is_bound_one = |twin: &Announced| twin.is_online && twin.did == binding.did;
        if self.announced.iter().any(is_bound_one) {
            return None;
        }
        let (name, twin) = self
            .announcing(&binding.name)
            .find(|(_, twin)| twin.is_online && !binding.declined.contains(&twin.did))?;
        Some(self.question(name, &twin.did))
    }

    /// The question about a name that `did` announces and that does not stand for it.
    pub(crate) fn question_about(&self, did: &str) -> Option<NameQuestion> {
        let announced = self.announced.iter().filter(|twin| twin.did == did);
        let mut names = announced.filter_map(|twin| twin.name.as_deref());
        let name = names.find(|name| self.binding(name).is_none_or(|bound| bound.did != did))?;
        Some(self.question(name, did))
    }

    fn question(&self, name: &str, did: &str) -> NameQuestion {
        let (name, shape) = (name.trim(), skeleton(name));
        let shown = name.escape_debug();
        let mut others = self.trusted().filter(|(_, known)| *known != did);
        let look_alike = others.find(|(known, _)| skeleton(known) == shape);
        let (doubt, known_did, mut text) = match (self.binding(name), look_alike) {
            (Some(bound), _) => (
                NameDoubt::Changed,
                Some(bound.did.clone()),
                format!(
                    "The name “{shown}” has changed: you know it as {}, and now another key announces it, {did}.",
                    bound.did
                ),
            ),
            (None, Some((known, known_did))) => (
                NameDoubt::LookAlike,
                Some(known_did.to_owned()),
                format!(
                    "The name “{shown}” (spelled {}) is new, and only looks like “{}”, which you know as \
                     {known_did}. It is announced by {did}.",
                    name.escape_default(),
                    known.escape_debug()
                ),
            ),
            (None, None) => (
                NameDoubt::New,
                None,
                format!("The name “{shown}” is new: it is announced by {did}."),
            ),
        };
        if let Some((known, _)) = self.trusted().find(|(_, known)| *known == did) {
            text += &format!(" You know this key as “{}”.", known.escape_debug());
        } else if self.contacts.iter().any(|contact| contact == did) {
            text += " You have written to this key before.";
        }
        let is_rival = |twin: &Announced| {
            twin.did != did && twin.name.as_deref().map(skeleton).as_ref() == Some(&shape)
        };
        if doubt == NameDoubt::New && self.announced.iter().any(is_rival) {
            text += " Another key announces this name too, or one that looks like it.";
        }
        text += " Anybody can announce any name: say yes only if `pagi twin did` shows this DID on your \
                 friend's machine.";
        NameQuestion {
            name: name.to_owned(),
            did: did.to_owned(),
            doubt,
            known_did,
            text,
        }
    }

    /// Checks that a yes to `question` would replace no binding that the user was not shown.
    pub(crate) fn check(&self, question: &NameQuestion) -> Result<(), NameError> {
        let is_shown =
            |did: &String| *did == question.did || question.known_did.as_ref() == Some(did);
        match self.binding(&question.name) {
            Some(bound) if !is_shown(&bound.did) => Err(NameError::Outdated(bound.name.clone())),
            _ => Ok(()),
        }
    }

    /// Changes the bindings; `now` is RFC 3339. After an error the book is to be discarded.
    pub(crate) fn apply(&mut self, change: &ChangeNames, now: &str) -> Result<(), NameError> {
        for name in &change.forget {
            self.take(name)
                .ok_or_else(|| NameError::NotBound(name.clone()))?;
        }
        for NamedDid { name, did } in &change.decline {
            let Some(mut binding) = self.take(name) else {
                continue;
            };
            if binding.did != *did && !binding.declined.contains(did) {
                binding.declined.push(did.clone());
                let excess = binding.declined.len().saturating_sub(MAX_DECLINED);
                binding.declined.drain(..excess);
            }
            self.bindings.push(binding);
        }
        for NamedDid { name, did } in &change.bind {
            let has_length = (1..=MAX_NAME_CHARS).contains(&name.trim().chars().count());
            if !has_length || name.starts_with("did:") {
                return Err(NameError::Malformed);
            }
            self.take(name);
            let announced = self.announced.iter().filter(|twin| twin.did == *did);
            let node = only(name, announced.map(|twin| &*twin.node).collect());
            self.bindings.push(NameBinding {
                name: name.trim().to_owned(),
                did: did.clone(),
                node: node.ok().map(str::to_owned),
                bound_at: now.to_owned(),
                declined: Vec::new(),
            });
        }
        self.bindings
            .sort_by_cached_key(|one| normalized(&one.name));
        match self.bindings.len() > MAX_BINDINGS {
            true => Err(NameError::Full),
            false => Ok(()),
        }
    }

    fn take(&mut self, name: &str) -> Option<NameBinding> {
        let name = normalized(name);
        let mut bindings = self.bindings.iter();
        let at = bindings.position(|binding| normalized(&binding.name) == name)?;
        Some(self.bindings.remove(at))
    }
}

/// The one DID among those that go by `name`.
fn only<'a>(name: &str, dids: BTreeSet<&'a str>) -> Result<&'a str, NameError> {
    match (dids.first(), dids.len()) {
        (None, _) => Err(NameError::Unknown(name.to_owned())),
        (Some(did), 1) => Ok(did),
        _ => Err(NameError::Ambiguous {
            name: name.to_owned(),
            dids: dids
                .iter()
                .take(MAX_LISTED)
                .map(|did| (*did).to_owned())
                .collect(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use std::slice;

    use super::*;

    fn twin(name: &str, did: &str) -> Announced {
        Announced {
            name: Some(name.into()),
            did: did.into(),
            node: format!("node of {did}"),
            is_online: true,
        }
    }

    fn asked(book: &NameBook, name: &str) -> NameQuestion {
        match book.look_up(name).unwrap() {
            NameLookup::Unconfirmed { question } => question,
            known @ NameLookup::Known { .. } => panic!("{known:?}"),
        }
    }

    fn known(book: &NameBook, name: &str) -> (String, Option<NameQuestion>) {
        match book.look_up(name).unwrap() {
            NameLookup::Known { did, change } => (did, change),
            asked @ NameLookup::Unconfirmed { .. } => panic!("{asked:?}"),
        }
    }

    fn answer(book: &mut NameBook, question: &NameQuestion, is_yes: bool) {
        let change = ChangeNames::answering(slice::from_ref(question), is_yes);
        book.apply(&change, "now").unwrap();
    }

    fn with_bob() -> NameBook {
        let mut book = NameBook {
            announced: vec![twin("Bob", "did:b")],
            ..NameBook::default()
        };
        let question = asked(&book, " bob's twin");
        assert_eq!(question.doubt, NameDoubt::New);
        answer(&mut book, &question, true);
        book
    }

    #[test]
    fn a_bound_name_stays_with_its_key_and_a_change_is_asked_about_once() {
        let mut book = with_bob();
        book.announced.push(twin("BOB", "did:x"));
        assert_eq!(known(&book, "Bob"), ("did:b".into(), None));
        book.announced[0].is_online = false;
        let (did, change) = known(&book, "Bob");
        let change = change.unwrap();
        assert_eq!((&*did, &*change.did), ("did:b", "did:x"));
        assert_eq!(change.doubt, NameDoubt::Changed);
        answer(&mut book, &change, false);
        assert_eq!(known(&book, "Bob"), ("did:b".into(), None));
        answer(&mut book, &change, true);
        assert_eq!(known(&book, "Bob"), ("did:x".into(), None));
    }

    #[test]
    fn a_look_alike_gets_nothing_for_the_name_that_it_resembles() {
        for fake in ["Воb", "B0b", "Bo\u{200b}b", "Ｂob", "B.o.b", "Böb"] {
            let mut book = with_bob();
            book.announced = vec![twin(fake, "did:x")];
            assert_eq!(known(&book, "Bob"), ("did:b".into(), None), "{fake}");
            let question = asked(&book, fake);
            assert_eq!(question.doubt, NameDoubt::LookAlike, "{fake}");
            assert_eq!(book.question_about("did:x"), Some(question));
        }
    }

    #[test]
    fn among_several_keys_only_a_contact_is_offered_and_own_twins_need_no_yes() {
        let mut book = NameBook {
            announced: vec![twin("Ben", "did:a"), twin("ben", "did:b")],
            ..NameBook::default()
        };
        assert!(matches!(
            book.look_up("Ben"),
            Err(NameError::Ambiguous { .. })
        ));
        assert!(matches!(book.look_up("Cleo"), Err(NameError::Unknown(_))));
        book.contacts.push("did:b".into());
        assert_eq!(asked(&book, "Ben").did, "did:b");
        book.own.push(NamedDid {
            name: "Ben".into(),
            did: "did:own".into(),
        });
        assert_eq!(known(&book, "Ben"), ("did:own".into(), None));
    }

    #[test]
    fn an_old_question_cannot_replace_a_newer_binding() {
        let before = NameBook {
            announced: vec![twin("Bob", "did:x")],
            ..NameBook::default()
        };
        let question = asked(&before, "Bob");
        assert_eq!(before.check(&question), Ok(()));
        assert!(matches!(
            with_bob().check(&question),
            Err(NameError::Outdated(_))
        ));
    }
}
