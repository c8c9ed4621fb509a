//! Secrets that must not leave a node.

use std::{collections::BTreeMap, sync::LazyLock};

use pagi_policy::{as_read, secret_in};

/// Names whose values are secrets when assigned.
const SECRET_NAMES: &[&str] = &[
    "password",
    "passwd",
    "passphrase",
    "apikey",
    "secretkey",
    "secret",
    "accesskey",
    "accesstoken",
    "authtoken",
    "clientsecret",
    "privatekey",
];

/// Names of secrets in German, French, Spanish, Italian, Portuguese, Dutch, Polish, Russian and Chinese,
/// without spaces or punctuation between their words.
const OTHER_NAMES: &str = "passwort kennwort geheimschlüssel zugriffstoken \
    motdepasse clésecrète jetondaccès \
    contraseña clavesecreta tokendeacceso \
    paroladordine chiavesegreta tokendiaccesso \
    senha palavrapasse chavesecreta tokendeacesso \
    wachtwoord geheimesleutel toegangstoken \
    hasło tajnyklucz tokendostępu \
    пароль секретныйключ токендоступа \
    密码 密碼 口令 密钥 密鑰 令牌";

/// [`OTHER_NAMES`], normalised by `as_read`.
static OTHERS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let names = as_read(OTHER_NAMES);
    names.split_whitespace().map(str::to_owned).collect()
});

/// Maximum number of characters examined in a key or value. Untrusted text may have a separator or prefix at
/// every position; reading the whole remainder for each would take minutes.
const AHEAD: usize = 256;
/// Number of characters before a `=` or `:` that are searched for the value's name.
const BACK: usize = 64;

/// The kind of secret in `text`, if any. Never the secret itself.
#[must_use]
pub fn secret(text: &str) -> Option<&'static str> {
    if text.contains("PRIVATE KEY") && text.contains("-----BEGIN") {
        return Some("a private key block");
    }
    if let Some(kind) = secret_in(text) {
        return Some(kind);
    }
    let word_char = |c: char| c.is_ascii_alphanumeric() || "+/=_-.".contains(c);
    for word in text.split(|c: char| !word_char(c)) {
        let parts: Vec<&str> = word.trim_matches(['.', '=', '/']).split('.').collect();
        if parts.len() == 3 && parts.iter().take(2).all(|part| part.starts_with("eyJ")) {
            return Some("a signed web token (eyJ…)");
        }
    }
    if bearer(text) {
        return Some("a bearer token");
    }
    if url_login(text) {
        return Some("a login inside a URL");
    }
    if assigned(text) {
        return Some("a password or key that is spelt out");
    }
    let path_like = |word: &str| word.contains("://") || word.starts_with(['/', '.', '~']);
    let random = text
        .split(|c: char| c.is_whitespace() || "\"'`,;()[]{}<>|".contains(c))
        .any(|word| {
            let path = path_like(word);
            word.split(|c: char| ".:?&=#@".contains(c) || (path && c == '/'))
                .any(looks_random)
        });
    random.then_some("a long random string")
}

fn bearer(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    lower.match_indices("bearer ").any(|(start, found)| {
        let token: String = lower
            .get(start + found.len()..)
            .unwrap_or_default()
            .trim_start()
            .chars()
            .take_while(|c| c.is_ascii_alphanumeric() || "-._~+/=".contains(*c))
            .collect();
        token.len() >= 16 && token.chars().any(|c| c.is_ascii_digit())
    })
}

fn url_login(text: &str) -> bool {
    text.match_indices("://").any(|(start, found)| {
        let authority: &str = text
            .get(start + found.len()..)
            .unwrap_or_default()
            .split(|c: char| c == '/' || c.is_whitespace() || c == '?')
            .next()
            .unwrap_or_default();
        authority
            .rsplit_once('@')
            .and_then(|(login, _)| login.split_once(':'))
            .is_some_and(|(_, password)| !password.is_empty())
    })
}

/// `password = …`, `"api_key": "…"` and the like.
fn assigned(text: &str) -> bool {
    text.match_indices(['=', ':', '＝', '：'])
        .any(|(place, sign)| {
            let before = text.get(..place).unwrap_or_default();
            let before = before.trim_end_matches(['"', '\'', ' ', '`']);
            let named = is_secret_name(before);
            if !named && !is_other_name(before) {
                return false;
            }
            let value: String = text
                .get(place + sign.len()..)
                .unwrap_or_default()
                .trim_start_matches(['"', '\'', ' ', '`', '='])
                .chars()
                .take(AHEAD)
                .take_while(|c| !c.is_whitespace() && !"\"'`,;，；。".contains(*c))
                .collect();
            // The value must look like a key, so that an explanation after a colon does not match.
            let key = value.is_ascii() && value.contains(|c: char| c.is_ascii_digit());
            let long = value.chars().count() >= 8 && !value.chars().all(char::is_alphabetic);
            long && (named || key)
        })
}

/// Whether `text` ends with one of [`SECRET_NAMES`].
fn is_secret_name(text: &str) -> bool {
    let letters = text
        .chars()
        .rev()
        .take(BACK)
        .take_while(|c| c.is_ascii_alphanumeric() || *c == '_' || *c == '-')
        .filter(char::is_ascii_alphanumeric);
    let letters: Vec<char> = letters.collect();
    let name: String = letters.into_iter().rev().collect();
    let name = name.to_ascii_lowercase();
    SECRET_NAMES.iter().any(|secret| name.ends_with(secret))
}

/// Whether `text` ends with one of [`OTHER_NAMES`].
fn is_other_name(text: &str) -> bool {
    const LONGEST: usize = 24;
    let letters: Vec<char> = text
        .chars()
        .rev()
        .take(BACK)
        .filter(|c| c.is_alphanumeric())
        .take(LONGEST)
        .collect();
    let name = as_read(&letters.into_iter().rev().collect::<String>());
    OTHERS.iter().any(|other| name.ends_with(other.as_str()))
}

/// Whether a word looks random: long, with mixed character classes and high entropy per character. CIDs, DIDs
/// and UUIDs are names, not secrets.
fn looks_random(word: &str) -> bool {
    const FEWEST: usize = 32;
    let word = word.trim_matches(|c: char| !c.is_ascii_alphanumeric());
    let alphabet = |c: char| c.is_ascii_alphanumeric() || "+/=_-".contains(c);
    if word.len() < FEWEST || !word.chars().all(alphabet) || is_public_name(word) {
        return false;
    }
    let has = |test: fn(&char) -> bool| word.chars().filter(test).count();
    let digits = has(char::is_ascii_digit);
    if word.chars().all(|c| c.is_ascii_hexdigit()) {
        return digits >= 4 && entropy(word) >= 3.0;
    }
    let kinds = [
        digits,
        has(char::is_ascii_lowercase),
        has(char::is_ascii_uppercase),
    ];
    // Words joined by dashes have few digits and capitals; base32 has one case but many digits.
    let mixed = kinds.iter().all(|count| *count >= 3);
    let one_case = digits >= 5 && !word.contains(['-', '_', '/']);
    (mixed || one_case) && entropy(word) >= 4.0
}

fn is_public_name(word: &str) -> bool {
    // Decoding takes time quadratic in the length.
    if word.len() > AHEAD {
        return false;
    }
    let uuid = word.len() == 36
        && word.chars().enumerate().all(|(index, c)| match index {
            8 | 13 | 18 | 23 => c == '-',
            _ => c.is_ascii_hexdigit(),
        });
    uuid || word.parse::<cid::Cid>().is_ok()
        || format!("did:key:{word}")
            .parse::<pagi_messages::Did>()
            .is_ok()
}

/// Shannon entropy in bits per character.
fn entropy(word: &str) -> f64 {
    let mut counts: BTreeMap<char, f64> = BTreeMap::new();
    for c in word.chars() {
        *counts.entry(c).or_default() += 1.0;
    }
    let total: f64 = counts.values().sum();
    counts
        .values()
        .map(|count| -(count / total) * (count / total).log2())
        .sum()
}
