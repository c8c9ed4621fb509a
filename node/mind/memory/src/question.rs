//! Whether a note covers a question. Pure.
//!
//! A note must hold every keyword of the question, concern the same person, and add something of the expected
//! answer type. The lists here are closed classes of English grammar. In another language every word is a
//! keyword, so its notes are mostly shown as related, not as answers.

use std::collections::BTreeSet;

use crate::words::{Word, words};

const INTERROGATIVES: &[&str] = &[
    "what", "whats", "which", "who", "whose", "when", "where", "why", "how",
];
const AUXILIARIES: &[&str] = &[
    "am", "is", "are", "was", "were", "do", "does", "did", "has", "have", "had", "can", "will",
];
const FIRST_PERSON_SUBJECTS: &[&str] = &["i", "we"];
const FIRST_PERSON: &[&str] = &["i", "we", "my", "our", "me", "us", "mine", "ours", "myself"];
const SECOND_PERSON: &[&str] = &["you", "your", "yours"];
pub(crate) const NEGATIONS: &[&str] = &["not", "no", "never"];
/// Stems of verbs that frame a question: "do you know", "tell me", "what did I say".
const FRAMING: &[&str] = &[
    "know", "tell", "say", "show", "rememb", "recal", "note", "mention",
];
/// Stems of verbs that frame a question only as its first word: "list my notes".
const OPENING: &[&str] = &["list", "find", "search", "look", "read"];
#[rustfmt::skip]
const TIMES: &[&str] = &[
    "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
    "december", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday", "today", "tomorrow",
    "yesterday", "tonight", "noon", "midnight", "morning", "afternoon", "evening", "night", "day", "week",
    "weekday", "weekend", "month", "year", "daily", "weekly", "monthly", "spring", "summer", "autumn", "winter",
    "before", "after", "christmas", "easter",
];
#[rustfmt::skip]
const NUMBERS: &[&str] = &[
    "zero", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten", "eleven", "twelve",
    "fifteen", "twenty", "thirty", "forty", "fifty", "sixty", "hundred", "thousand", "half", "dozen",
];
#[rustfmt::skip]
const PREPOSITIONS_OF_PLACE: &[&str] = &[
    "in", "on", "at", "under", "behind", "near", "by", "to", "from", "inside", "outside", "above", "below",
    "between", "opposite", "with", "into",
];
/// Properties of a thing that a person has.
const PROPERTIES: &[&str] = &["size", "brand", "model"];
/// Verbs that only say "have" in a question for such a property: "What size does Mia wear?"
const VERBS_OF_HAVING: &[&str] = &["wear", "take", "use", "drive"];
const WORDS_OF_METHOD: &[&str] = &["by", "with", "using", "via", "to", "first", "then"];
const CONJUNCTIONS_OF_REASON: &[&str] = &["because", "since", "due", "so", "for"];

/// The kind of information that a question asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AnswerType {
    Time,
    Place,
    Quantity,
    Reason,
    Method,
    /// The note may just state the question's words.
    YesOrNo,
    Any,
}

/// A content word that a note must hold.
#[derive(Clone, Debug)]
pub(crate) struct Keyword {
    pub(crate) text: String,
    pub(crate) stem: String,
    /// It is a name, a number or a time, for which no similar word may stand.
    pub(crate) is_exact: bool,
    /// It names the class of the answer, as in "which colour".
    pub(crate) is_class: bool,
}

/// Pairs of a keyword's stem and a word that may stand for it.
pub(crate) type Synonyms = BTreeSet<(String, String)>;

/// How much of a question a note covers. Ordered from least to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Coverage {
    /// A keyword is missing, or the note is about another person.
    Partial,
    /// It has all keywords, but may not hold the answer.
    Topic,
    /// It answers the question.
    Full,
}

/// A question, or the keywords of a search.
#[derive(Clone, Debug)]
pub(crate) struct Question {
    /// Its words, without those that only frame it.
    words: Vec<Word>,
    pub(crate) keywords: Vec<Keyword>,
    answer_type: AnswerType,
    /// It has the form of a question, or names a thing ("my locker"). Other texts may be orders.
    is_inquiry: bool,
    /// It asks for the notes as a whole: "What do you remember?"
    pub(crate) is_for_all_notes: bool,
}

impl Question {
    pub(crate) fn parse(text: &str) -> Self {
        let all = words(text);
        let mut words = without_frame(&all);
        let answer_type = take_answer_type(&mut words);
        let is_inquiry = words.len() < all.len()
            || answer_type != AnswerType::Any
            || has(&words, INTERROGATIVES)
            || words
                .first()
                .is_some_and(|word| word.is_in(&["my", "our", "the"]));
        let mut keywords = keywords(&words);
        if keywords
            .iter()
            .any(|key| key.is_class && PROPERTIES.contains(&key.stem.as_str()))
        {
            keywords.pop_if(|key| VERBS_OF_HAVING.contains(&key.stem.as_str()));
        }
        let is_who = words.first().is_some_and(|word| word.text == "who");
        if keywords.is_empty() && is_who && has(&words, &["i"]) {
            keywords = self::keywords(&self::words("name"));
        }
        let names_notes = has(&all, &["notes", "memories"])
            || has(&all, &["remember", "know"]) && has(&all, &["what", "everything", "all"]);
        Self {
            is_for_all_notes: keywords.is_empty() && names_notes && answer_type == AnswerType::Any,
            words,
            keywords,
            answer_type,
            is_inquiry,
        }
    }

    pub(crate) fn stems(&self) -> BTreeSet<String> {
        self.keywords.iter().map(|key| key.stem.clone()).collect()
    }

    /// The fraction of the keywords that `note` holds, 0 to 1.
    pub(crate) fn overlap(&self, note: &[Word]) -> f64 {
        let stems = self.stems();
        let is_held = |stem: &&String| note.iter().any(|word| word.stem.as_ref() == Some(*stem));
        stems.iter().filter(is_held).count() as f64 / stems.len().max(1) as f64
    }

    pub(crate) fn coverage(&self, note: &[Word], synonyms: &Synonyms) -> Coverage {
        let is_synonym = |key: &Keyword, word: &Word| {
            !synonyms.is_empty() && synonyms.contains(&(key.stem.clone(), word.text.clone()))
        };
        let is_same = |key: &Keyword, word: &Word| word.stem.as_ref() == Some(&key.stem);
        let is_held = |key| {
            note.iter()
                .any(|word| is_same(key, word) || is_synonym(key, word))
        };
        if self.keywords.is_empty() || !self.keywords.iter().all(is_held) {
            return Coverage::Partial;
        }
        // A member of the class, such as "blue" for "colour", is the answer, not a repeat of the question.
        let repeats = |word| {
            let mut keys = self.keywords.iter();
            keys.any(|key| is_same(key, word) || !key.is_class && is_synonym(key, word))
        };
        let matched: Vec<bool> = note.iter().map(repeats).collect();
        let note = Matched { note, matched };
        let is_personal = has(&self.words, FIRST_PERSON);
        if is_personal && note.has_other_owner()
            || has(&self.words, SECOND_PERSON) && !has(note.note, SECOND_PERSON)
        {
            return Coverage::Partial;
        }
        let has_same_subject = if is_personal {
            note.is_about_user()
        } else {
            // "What is a fjord?" and "What is jazz?" are not about the user's life.
            let is_indefinite = has(&self.words, &["a", "an"]) && !has(&self.words, &["there"]);
            !is_indefinite && !note.is_only_object()
        };
        if has_same_subject
            && (self.is_inquiry || note.is_definition())
            && note.adds(self.answer_type)
        {
            Coverage::Full
        } else {
            Coverage::Topic
        }
    }

    /// Whether `note`, if it is newer than the answer, may correct it: it names the same thing, even in short
    /// ("the meeting" for "the team meeting"), and has the expected answer type.
    pub(crate) fn may_be_updated_by(&self, note: &[Word]) -> bool {
        // The subject is the last word of "When is the team meeting?", but the first of "When does Anna come?".
        let head = match has(&self.words, &["do", "does", "did"]) {
            true => self.keywords.first(),
            false => self.keywords.last(),
        };
        let stems = self.stems();
        let is_keyword = |word: &Word| word.stem.as_ref().is_some_and(|stem| stems.contains(stem));
        let matched = note.iter().map(is_keyword).collect();
        let note = Matched { note, matched };
        let is_head = |word: &Word| head.is_some_and(|head| word.stem.as_ref() == Some(&head.stem));
        note.note.iter().position(is_head).is_some_and(|at| {
            let is_modified = at > 0 && note.is_new(at - 1);
            let is_compound = note.is_new(at + 1)
                && note
                    .note
                    .get(at + 2)
                    .is_some_and(|word| word.is_in(AUXILIARIES));
            !is_modified && !is_compound && !note.has_other_owner() && note.adds(self.answer_type)
        })
    }

    /// Whether these words, which describe a note, leave no doubt that `note` is one such.
    pub(crate) fn identifies(&self, note: &[Word]) -> bool {
        let description = Self {
            answer_type: AnswerType::YesOrNo,
            is_inquiry: true,
            ..self.clone()
        };
        let is_negated_alike = !has(&self.words, FIRST_PERSON_SUBJECTS)
            || has(&self.words, NEGATIONS) == has(note, NEGATIONS);
        let least = match has(&self.words, FIRST_PERSON) {
            true => Coverage::Full,
            false => Coverage::Topic,
        };
        is_negated_alike && description.coverage(note, &Synonyms::new()) >= least
    }
}

/// Whether no similar word may stand for `word`: embeddings put "June" close to "July".
pub(crate) fn is_exact(word: &Word) -> bool {
    // A model gives all words that it cannot spell the same embedding.
    !word.text.is_ascii() || word.is_name || word.is_possessive || is_number(word) || is_time(word)
}

pub(crate) fn has(words: &[Word], any_of: &[&str]) -> bool {
    words.iter().any(|word| word.is_in(any_of))
}

pub(crate) fn is_number(word: &Word) -> bool {
    word.has_digit() || word.is_in(NUMBERS)
}

pub(crate) fn is_time(word: &Word) -> bool {
    word.is_in(TIMES) || (word.text.strip_suffix('s')).is_some_and(|one| TIMES.contains(&one))
}

/// Drops phrases such as "can you tell me", whose words and persons are not part of the question.
fn without_frame(all: &[Word]) -> Vec<Word> {
    let has_interrogative = has(all, INTERROGATIVES);
    let mut rest: Vec<Word> = Vec::new();
    let mut follows_frame = false;
    for word in all {
        let stem = word.stem.as_deref().unwrap_or_default();
        let is_first = rest.iter().all(|word| word.text == "please");
        let subject = rest.iter().rposition(|word| word.is_in(&["i", "you"]));
        let subject = subject.filter(|at| rest[*at..].iter().all(|word| word.stem.is_none()));
        // "Which languages do I know?" is about the user; "What did I say?" is about the notes.
        let is_own_knowledge = stem == "know" && subject.is_some_and(|at| rest[at].text == "i");
        let is_verb = FRAMING.contains(&stem) || stem == "remind" && has_interrogative;
        if is_verb && !is_own_knowledge && (is_first || subject.is_some())
            || is_first && OPENING.contains(&stem)
            || word.is_in(&["notes", "memories"])
        {
            rest.truncate(subject.unwrap_or(rest.len()));
            while rest
                .last()
                .is_some_and(|last| last.stem.is_none() && !last.is_in(INTERROGATIVES))
            {
                rest.pop();
            }
            follows_frame = true;
        } else if !(std::mem::take(&mut follows_frame) && word.is_in(&["me", "you"])) {
            rest.push(word.clone());
        }
    }
    rest
}

/// Finds the answer type, and removes a word that only names it, such as "time" in "what time".
fn take_answer_type(words: &mut Vec<Word>) -> AnswerType {
    let Some(at) = words.iter().position(|word| word.is_in(INTERROGATIVES)) else {
        return match words.first().is_some_and(|word| word.is_in(AUXILIARIES)) {
            true => AnswerType::YesOrNo,
            false => AnswerType::Any,
        };
    };
    let next = words.get(at + 1).map_or("", |word| word.text.as_str());
    match (words[at].text.as_str(), next) {
        ("when", _) => AnswerType::Time,
        ("where", _) => AnswerType::Place,
        ("why", _) => AnswerType::Reason,
        ("how", "do" | "can" | "should" | "to") => AnswerType::Method,
        ("how", "many" | "much" | "old") => AnswerType::Quantity,
        ("what" | "which", "time" | "day" | "date" | "month" | "year") => {
            words.remove(at + 1);
            AnswerType::Time
        }
        ("what" | "which", "number") => {
            words.remove(at + 1);
            AnswerType::Quantity
        }
        _ => AnswerType::Any,
    }
}

fn keywords(words: &[Word]) -> Vec<Keyword> {
    let keyword = |(at, word): (usize, &Word)| {
        Some(Keyword {
            stem: word.stem.clone()?,
            text: word.text.clone(),
            is_exact: is_exact(word),
            is_class: at > 0 && words[at - 1].is_in(&["what", "which"]),
        })
    };
    words.iter().enumerate().filter_map(keyword).collect()
}

/// A note, and for each of its words whether the question has it too.
struct Matched<'a> {
    note: &'a [Word],
    matched: Vec<bool>,
}

impl Matched<'_> {
    /// Whether the word at `at` is a content word that the question lacks.
    fn is_new(&self, at: usize) -> bool {
        self.note.get(at).is_some_and(|word| word.stem.is_some()) && !self.matched[at]
    }

    fn first(&self) -> usize {
        self.matched.iter().position(|is| *is).unwrap_or(0)
    }

    fn last(&self) -> usize {
        self.matched.iter().rposition(|is| *is).unwrap_or(0)
    }

    /// "Anna's birthday", "her birthday", "the name of my dog".
    fn has_other_owner(&self) -> bool {
        let mut before = self.note[..self.first()].iter().rev();
        let owner = before.find(|word| word.is_possessive || word.stem.is_none());
        let of = self.last() + 1;
        owner.is_some_and(|word| word.is_possessive || word.is_in(&["his", "her", "their"]))
            || self.note.get(of).is_some_and(|word| word.text == "of")
                && !has(&self.note[..self.first()], FIRST_PERSON)
    }

    /// False for "Anna lives in Rome" and "my sister lives in Rome", if the question is where the user lives.
    fn is_about_user(&self) -> bool {
        let first = self.first();
        let mut before = (0..first).rev();
        let nearest = before.find(|at| self.is_new(*at) || self.note[*at].is_in(FIRST_PERSON));
        let is_users =
            |at: usize| at > 0 && self.matched[at] && self.note[at - 1].is_in(FIRST_PERSON);
        nearest.is_none_or(|at| !self.is_new(at))
            || (first..self.note.len()).any(is_users)
            || has(&self.note[..first], FIRST_PERSON_SUBJECTS)
                && (!self.is_new(first - 1) || is_number(&self.note[first - 1]))
    }

    /// "The boat is blue" defines "boat", so that word is a thing and not an order.
    fn is_definition(&self) -> bool {
        (self.note.get(self.last() + 1)).is_some_and(|word| word.is_in(&["is", "are"]))
    }

    /// "I like jazz" says nothing about jazz.
    fn is_only_object(&self) -> bool {
        has(&self.note[..self.first()], FIRST_PERSON_SUBJECTS)
            && !(self.first()..self.note.len()).any(|at| self.is_new(at))
    }

    /// Whether the note has something of the expected type that the question lacks.
    fn adds(&self, expected: AnswerType) -> bool {
        let mut added = self
            .note
            .iter()
            .enumerate()
            .filter(|(at, _)| !self.matched[*at]);
        added.any(|(at, word)| match expected {
            AnswerType::Time => is_time(word) || self.is_hour_or_date(at),
            AnswerType::Place => self.begins_place(at),
            AnswerType::Quantity => is_number(word),
            AnswerType::Reason => word.is_in(CONJUNCTIONS_OF_REASON),
            AnswerType::Method => word.is_in(WORDS_OF_METHOD),
            AnswerType::Any => word.stem.is_some(),
            AnswerType::YesOrNo => true,
        }) || expected == AnswerType::YesOrNo
    }

    /// "at 3", "on the 14th", "is 7:30", but not "room 12".
    fn is_hour_or_date(&self, at: usize) -> bool {
        is_number(&self.note[at]) && (at == 0 || !self.is_new(at - 1))
    }

    /// "in the shed" and "at 12 Elm Street", but not "in 1985" or "on Monday".
    fn begins_place(&self, at: usize) -> bool {
        let word = &self.note[at];
        let mut after = (at + 1..self.note.len()).filter(|at| !is_number(&self.note[*at]));
        let noun = after.find(|at| self.note[*at].stem.is_some());
        word.is_in(&["upstairs", "downstairs"])
            || word.is_in(PREPOSITIONS_OF_PLACE)
                && noun.is_some_and(|at| {
                    self.is_new(at) && !is_time(&self.note[at]) && self.note[at].text != "pm"
                })
    }
}
