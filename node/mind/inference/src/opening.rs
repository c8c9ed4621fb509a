//! The start of an answer may hold reasoning that the server did not strip, or the marker that the goal was not
//! reached. Neither is meant for the user, so the start is buffered until it can be classified.

/// What a model writes before its answer where it did not reach the goal.
pub const UNREACHED: &str = "[GOAL NOT REACHED]";

const THINKING: &str = "<think>";
pub(super) const THOUGHT: &str = "</think>";

/// The beginning of one answer.
#[derive(Default)]
pub(super) struct Opening {
    /// The model is known not to write reasoning without an opening tag. Otherwise nothing can be shown before the
    /// closing tag or the end of the answer.
    pub(super) plain: bool,
    /// The answer began with [`UNREACHED`].
    pub(super) unreached: bool,
    held: String,
    thought: bool,
    over: bool,
}

/// How a text begins.
enum Beginning<'a> {
    /// Too little is written to tell.
    Unclear,
    /// With [`UNREACHED`], followed by this text.
    Marked(&'a str),
    /// With ordinary text for the user.
    Plain,
}

impl Opening {
    pub(super) fn new(plain: bool) -> Self {
        Self {
            plain,
            ..Self::default()
        }
    }

    /// The size of the buffered text, in bytes.
    pub(super) fn held(&self) -> usize {
        self.held.len()
    }

    /// Adds the next piece of text and returns what can be shown now.
    pub(super) fn take(&mut self, text: &str) -> String {
        if self.over {
            return text.to_owned();
        }
        self.held.push_str(text);
        self.release(false)
    }

    /// Ends the answer and returns the remaining text.
    pub(super) fn finish(&mut self) -> String {
        self.release(true)
    }

    fn release(&mut self, ended: bool) -> String {
        self.thought = self.thought || self.drop_reasoning(ended);
        if !self.thought {
            return String::new();
        }
        match beginning(&self.held, ended) {
            Beginning::Unclear => return String::new(),
            Beginning::Marked(answer) => {
                self.unreached = true;
                self.held = answer.to_owned();
            }
            Beginning::Plain => {}
        }
        self.over = true;
        std::mem::take(&mut self.held).trim_start().to_owned()
    }

    /// Strips reasoning from the buffer. Returns whether no more reasoning can follow.
    fn drop_reasoning(&mut self, ended: bool) -> bool {
        let text = self.held.trim_start();
        let opened = text.starts_with(THINKING);
        if let Some((_, answer)) = text.split_once(THOUGHT) {
            self.plain = opened;
            self.held = answer.to_owned();
            return true;
        }
        if !ended {
            return self.plain && !opened && !THINKING.starts_with(text);
        }
        if opened {
            self.held.clear();
        } else {
            self.plain |= !text.is_empty();
        }
        true
    }
}

/// Matches the letters of [`UNREACHED`], ignoring punctuation and spaces between and around them. If only spaces
/// separate the words from the text that follows, they are treated as part of the answer.
fn beginning(text: &str, ended: bool) -> Beginning<'_> {
    let mut letters = UNREACHED.chars().filter(char::is_ascii_alphabetic);
    let mut end = 0;
    for (at, c) in text.char_indices().filter(|(_, c)| c.is_alphanumeric()) {
        match letters.next() {
            Some(letter) if c.eq_ignore_ascii_case(&letter) => end = at + 1,
            Some(_) => return Beginning::Plain,
            None => {
                let between = text.get(end..at).unwrap_or_default();
                if between.trim_matches(' ').is_empty() {
                    return Beginning::Plain;
                }
                let sign = |c: char| !c.is_alphanumeric() && !c.is_whitespace();
                let rest = text.get(end..).unwrap_or_default().trim_start();
                return Beginning::Marked(rest.trim_start_matches(sign).trim_start());
            }
        }
    }
    match (ended, letters.next()) {
        (false, _) => Beginning::Unclear,
        (true, None) => Beginning::Marked(""),
        (true, Some(_)) => Beginning::Plain,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is read of `answer`, which comes letter by letter, and how much of it before the end.
    fn read(opening: &mut Opening, answer: &str) -> (String, usize) {
        let mut shown = String::new();
        for c in answer.chars() {
            shown.push_str(&opening.take(c.encode_utf8(&mut [0; 4])));
        }
        let early = shown.len();
        shown.push_str(&opening.finish());
        (shown, early)
    }

    #[test]
    fn reasoning_is_not_read() {
        for plain in [true, false] {
            for answer in [
                "<think>They want a sum.</think>\n\nIt is 391.",
                "\n<think>\n</think>It is 391.",
                "It is 391.",
            ] {
                let mut opening = Opening::new(plain);
                assert_eq!(read(&mut opening, answer).0, "It is 391.", "{answer}");
                assert!(opening.plain, "{answer}");
            }
        }
        let cut = read(&mut Opening::new(true), "<think>They want");
        assert_eq!(cut.0, "");
    }

    #[test]
    fn only_a_model_that_tags_its_reasoning_is_read_as_it_writes() {
        let mut first = Opening::new(false);
        assert_eq!(read(&mut first, "Paris. No doubt.").1, 0);
        let mut next = Opening::new(first.plain);
        assert!(read(&mut next, "Madrid. No doubt.").1 > 0);

        let untagged = "They want a sum.</think>It is 391.";
        let mut reasoning = Opening::new(false);
        assert_eq!(read(&mut reasoning, untagged).0, "It is 391.");
        assert!(!reasoning.plain);
    }

    #[test]
    fn the_words_for_a_goal_that_was_not_reached_are_found_and_not_read() {
        for answer in [
            "[GOAL NOT REACHED] I have no tool for that.",
            "\n[ goal not  reached ]: I have no tool for that.",
            "**[Goal not reached]**\n\nI have no tool for that.",
            "Goal not reached: I have no tool for that.",
            "<think>No tool.</think>[GOAL_NOT_REACHED]I have no tool for that.",
        ] {
            let mut opening = Opening::new(true);
            let (read, _) = read(&mut opening, answer);
            assert_eq!(read, "I have no tool for that.", "{answer}");
            assert!(opening.unreached, "{answer}");
        }
        let mut bare = Opening::new(true);
        assert_eq!(read(&mut bare, UNREACHED).0, "");
        assert!(bare.unreached);
    }

    #[test]
    fn other_beginnings_are_read_as_they_are() {
        for answer in [
            "Go",
            "Goal not reached in 2023 by either team",
            "**Goal** by Ada",
            "[1, 2]",
            "…",
            "",
        ] {
            let mut opening = Opening::new(true);
            assert_eq!(read(&mut opening, answer).0, answer);
            assert!(!opening.unreached, "{answer}");
        }
    }
}
