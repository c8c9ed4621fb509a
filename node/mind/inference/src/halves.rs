//! Characters above U+FFFF, such as most emoji, are escaped in JSON as a surrogate pair (RFC 8259, section 7).
//! Servers written in JavaScript may split a pair across chunks, and a JSON parser rejects either half alone.

/// Joins surrogate pairs that are split across two chunks. A lone surrogate is replaced.
#[derive(Debug, Default)]
pub(super) struct Halves {
    /// The escape of the high surrogate that ended the previous chunk.
    first: Option<String>,
}

impl Halves {
    /// Returns `json` without lone surrogates.
    pub(super) fn join(&mut self, json: &str) -> String {
        let mut joined = String::with_capacity(json.len());
        let mut rest = json;
        while let Some(at) = rest.find('\\') {
            let (before, escape) = rest.split_at(at);
            joined.push_str(before);
            let Some(unit) = unit(escape) else {
                // Another escape: copy both characters, so that `\\u` is not mistaken for a Unicode escape.
                let end = escape
                    .char_indices()
                    .nth(2)
                    .map_or(escape.len(), |(end, _)| end);
                let (whole, after) = escape.split_at(end);
                joined.push_str(whole);
                rest = after;
                continue;
            };
            let (this, after) = escape.split_at(6);
            rest = after;
            match unit {
                0xd800..=0xdbff if second(after) => {
                    let (second, after) = after.split_at(6);
                    joined.push_str(this);
                    joined.push_str(second);
                    rest = after;
                }
                // The JSON string ends here: the low surrogate may begin the next chunk.
                0xd800..=0xdbff if after.starts_with('"') => self.first = Some(this.to_owned()),
                0xdc00..=0xdfff => match self.first.take() {
                    Some(first) => {
                        joined.push_str(&first);
                        joined.push_str(this);
                    }
                    None => joined.push('\u{fffd}'),
                },
                0xd800..=0xdbff => joined.push('\u{fffd}'),
                _ => joined.push_str(this),
            }
        }
        joined.push_str(rest);
        joined
    }
}

/// The UTF-16 code unit of an escape such as `\ud83d` at the beginning of `text`.
fn unit(text: &str) -> Option<u16> {
    let digits = text.strip_prefix("\\u")?.get(..4)?;
    u16::from_str_radix(digits, 16).ok()
}

fn second(text: &str) -> bool {
    unit(text).is_some_and(|unit| (0xdc00..=0xdfff).contains(&unit))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    fn read(parts: &[&str]) -> String {
        let mut halves = Halves::default();
        let texts = parts.iter().map(|part| {
            let value: Value = serde_json::from_str(&halves.join(part)).unwrap();
            value.as_str().unwrap().to_owned()
        });
        texts.collect()
    }

    #[test]
    fn halves_are_joined_over_parts_and_replaced_where_one_is_missing() {
        assert_eq!(read(&[r#""a \ud83d\ude00 b""#]), "a 😀 b");
        assert_eq!(read(&[r#""Paris \ud83d""#, r#""\ude00.""#]), "Paris 😀.");
        assert_eq!(read(&[r#""\ude00 alone""#]), "\u{fffd} alone");
        assert_eq!(read(&[r#""\ud83d alone""#]), "\u{fffd} alone");
        assert_eq!(read(&[r#""C:\\ud83d \n""#]), "C:\\ud83d \n");
    }

    proptest! {
        #[test]
        fn what_is_sound_stays_as_it_is(text: String) {
            let json = serde_json::to_string(&text).unwrap();
            prop_assert_eq!(Halves::default().join(&json), json);
        }

        #[test]
        fn nothing_panics(text in "(\\\\|u|d8|\"|[0-9a-f]|ä){0,40}") {
            let _ = Halves::default().join(&text);
        }
    }
}
