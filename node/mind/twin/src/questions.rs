//! The questions that wait for the user's next sentence. They live in memory only: after a restart the user asks again.

use std::{
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use pagi_api::approvals::Origin;
use pagi_planner::Question;

/// How long a question can be answered.
const LIFETIME: Duration = Duration::from_secs(15 * 60);
/// Maximum number of open questions; the oldest gives way.
const MAX_OPEN: usize = 256;

/// Maximum length of the name of a conversation, in bytes.
pub(crate) const MAX_NAME_BYTES: usize = 1024;

/// Who talks with which twin. Only the same conversation can answer a question.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Conversation {
    pub(crate) twin_id: String,
    pub(crate) origin: Origin,
    pub(crate) name: Option<String>,
}

/// At most one open question for each conversation.
#[derive(Default)]
pub(crate) struct OpenQuestions(Mutex<Vec<(Conversation, Instant, Question)>>);

impl OpenQuestions {
    /// Removes and returns the open question: the next sentence either answers it or ends it.
    pub(crate) fn take(&self, conversation: &Conversation, now: Instant) -> Option<Question> {
        let mut open = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|(_, asked, _)| now.duration_since(*asked) < LIFETIME);
        let at = open.iter().position(|(own, ..)| own == conversation)?;
        Some(open.remove(at).2)
    }

    /// Keeps `question`, unless nobody is there to answer.
    pub(crate) fn ask(&self, conversation: Conversation, question: Question, now: Instant) {
        if matches!(conversation.origin, Origin::Schedule | Origin::Peer) {
            return;
        }
        let mut open = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|(own, ..)| *own != conversation);
        if open.len() >= MAX_OPEN {
            open.remove(0);
        }
        open.push((conversation, now, question));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_is_answered_once_in_time_and_by_its_own_conversation() {
        let of = |origin, name: &str| Conversation {
            twin_id: "twin".into(),
            origin,
            name: Some(name.into()),
        };
        let (open, start) = (OpenQuestions::default(), Instant::now());
        let question = Question::of_tool("Which?".into(), &[]);
        let own = of(Origin::User, "kitchen");
        open.ask(own.clone(), question.clone(), start);
        assert_eq!(open.take(&of(Origin::User, "hall"), start), None);
        assert_eq!(open.take(&of(Origin::Visitor, "kitchen"), start), None);
        assert_eq!(open.take(&own, start), Some(question.clone()));
        assert_eq!(open.take(&own, start), None);
        open.ask(own.clone(), question, start);
        assert_eq!(open.take(&own, start + LIFETIME), None);
    }
}
