//! The short code that both screens show while one node asks another to let it in.

use std::fmt;

use pagi_messages::Did;
use sha2::{Digest, Sha256};

/// Crockford's base 32, which has no letters that look like digits.
const ALPHABET: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";
/// Characters in a code. With 50 bits, a key with a given code takes about 10^15 tries to find.
const LENGTH: usize = 10;

/// A hash of the keys of both nodes, shown as `7K3MQ-9XD2F`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinCode(String);

impl JoinCode {
    /// The code for `asker`'s request to `host`.
    #[must_use]
    pub fn new(host: &Did, asker: &Did) -> Self {
        let hash = Sha256::digest(format!("pagi-join-code/1 {host} {asker}"));
        let symbols = hash.iter().take(LENGTH);
        let symbols = symbols.map(|byte| char::from(ALPHABET[usize::from(byte % 32)]));
        Self(symbols.collect())
    }

    /// Reads a code as a person types it: in any case, with or without the dash. `None` if it is no code.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let symbols = text.chars().filter(|c| !matches!(c, '-' | ' '));
        let code: String = symbols
            .map(|c| match c.to_ascii_uppercase() {
                'O' => '0',
                'I' | 'L' => '1',
                other => other,
            })
            .collect();
        let valid = code.len() == LENGTH && code.bytes().all(|byte| ALPHABET.contains(&byte));
        valid.then_some(Self(code))
    }
}

impl fmt::Display for JoinCode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (first, second) = self.0.split_at(LENGTH / 2);
        write!(formatter, "{first}-{second}")
    }
}

#[cfg(test)]
mod tests {
    use pagi_messages::SigningIdentity;

    use super::*;

    #[test]
    fn a_code_depends_on_both_keys_and_is_read_as_typed() {
        let [a, b, c] = [1, 2, 3].map(|seed| SigningIdentity::from_seed(&[seed; 32]).did().clone());
        let code = JoinCode::new(&a, &b);
        for (host, asker) in [(&a, &c), (&c, &b), (&b, &a)] {
            assert_ne!(JoinCode::new(host, asker), code);
        }
        let shown = code.to_string();
        let typed = shown.to_lowercase().replace('-', "").replace('0', "o");
        for text in [&shown, &typed] {
            assert_eq!(JoinCode::parse(text).as_ref(), Some(&code));
        }
        for text in ["", &shown[..5], "ÄÄÄÄÄ", a.as_str()] {
            assert_eq!(JoinCode::parse(text), None, "{text}");
        }
    }
}
