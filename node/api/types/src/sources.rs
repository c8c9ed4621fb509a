//! What an answer rests on, in words. The terminal and the chat show the same line.

use crate::goal::Source;

/// One line such as "from the tool clock; from your note of 3 May"; `None` without sources.
///
/// `day` turns a note's RFC 3339 time into the reader's day, or gives `None` if it cannot.
pub fn describe(sources: &[Source], day: impl Fn(&str) -> Option<String>) -> Option<String> {
    let mut phrases = Vec::new();
    for source in sources {
        let phrase = match source {
            Source::Tool { name } => format!("from the tool {name}"),
            Source::Note { ts, .. } => match day(ts) {
                Some(day) => format!("from your note of {day}"),
                None => "from your note".to_owned(),
            },
            Source::Model { name } => format!("the model's own words ({name}), not checked"),
            Source::Twin => "from what the twin knows about itself".to_owned(),
        };
        if !phrases.contains(&phrase) {
            phrases.push(phrase);
        }
    }
    (!phrases.is_empty()).then(|| phrases.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_source_is_named_once() {
        let note = |id: &str| Source::Note {
            id: id.into(),
            ts: String::new(),
        };
        let sources = [note("1"), note("2"), Source::Model { name: "m".into() }];
        assert_eq!(
            describe(&sources, |_| Some("3 May".into())).unwrap(),
            "from your note of 3 May; the model's own words (m), not checked"
        );
        assert_eq!(describe(&[], |_| None), None);
    }
}
