//! HTTP signatures of both kinds that the Fediverse uses, without I/O.

mod cavage;
mod rfc9421;
#[cfg(test)]
mod tests;

use std::time::{Duration, UNIX_EPOCH};

use axum::http::HeaderMap;
use base64::{Engine, engine::general_purpose::STANDARD};
use ring::digest;
use url::{Position, Url};

use crate::keys::{KeyError, PublicKey, Signer, fingerprint};

/// How far a signature's time may be from ours, seconds. Servers with a wrong time zone are common.
pub const WINDOW_S: u64 = 3600;

/// A kind of HTTP signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// draft-cavage-http-signatures-12, which every server knows.
    Cavage,
    /// RFC 9421.
    Rfc9421,
}

/// A request, without its headers.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// In capitals.
    pub method: &'a str,
    /// For a request to us, our public address: what was signed for another server must not verify here.
    pub url: &'a Url,
    /// Empty for a GET.
    pub body: &'a [u8],
}

impl Request<'_> {
    fn authority(&self) -> &str {
        &self.url[Position::BeforeHost..Position::AfterPort]
    }

    fn target(&self) -> &str {
        &self.url[Position::BeforePath..Position::AfterQuery]
    }

    fn has_body(&self) -> bool {
        self.method != "GET"
    }
}

/// Why a request's signature is not believed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// There is none.
    #[error("the request is not signed")]
    Unsigned,
    /// It cannot be read, or names a header that is not there.
    #[error("the signature cannot be read")]
    Malformed,
    /// It leaves out something that matters.
    #[error("the signature must cover the method, the address, the time and the body's digest")]
    Incomplete,
    /// Its time is outside [`WINDOW_S`], or it has expired.
    #[error("the signature has expired, or the sender's clock is wrong")]
    Expired,
    /// The body is not the one that was signed.
    #[error("the body does not match its digest")]
    Altered,
    /// The key is not the actor's, or did not make this signature.
    #[error("the signature was not made by a key of the activity's actor")]
    Forged,
    /// It was accepted before.
    #[error("the signature was used before")]
    Replayed,
}

/// A signature that passed every check that needs no key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The URL of the key.
    pub key_id: String,
    algorithm: Option<String>,
    /// The text that was signed.
    base: String,
    signature: Vec<u8>,
    /// Seconds since 1970, from a part that is signed.
    created_s: u64,
    expires_s: Option<u64>,
}

impl Claim {
    /// Whether `key` made it.
    pub fn is_by(&self, key: &PublicKey) -> bool {
        key.verifies(self.algorithm.as_deref(), &self.base, &self.signature)
    }

    /// What recognises a replay: made of signed parts alone, and sorted by time.
    pub fn replay_key(&self) -> String {
        format!("{:020} {}", self.created_s, fingerprint(&self.base))
    }
}

/// Replay keys below this one belong to signatures that are refused for their age anyway.
pub fn oldest_replay_key(now_s: u64) -> String {
    // Twice the window, so that a clock which is set back a little lets nothing in again.
    format!("{:020}", now_s.saturating_sub(2 * WINDOW_S))
}

/// The headers that sign a request at `now_s` (seconds since 1970).
///
/// # Errors
/// [`KeyError`].
pub fn sign(
    scheme: Scheme,
    request: Request<'_>,
    signer: &Signer,
    now_s: u64,
) -> Result<Vec<(&'static str, String)>, KeyError> {
    let date = httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_secs(now_s));
    let mut headers = match scheme {
        Scheme::Cavage => cavage::sign(request, signer, &date)?,
        Scheme::Rfc9421 => rfc9421::sign(request, signer, now_s)?,
    };
    headers.push(("date", date));
    Ok(headers)
}

/// Reads the signature of a request, and checks what it covers, its time and the body.
///
/// # Errors
/// [`Refusal`].
pub fn read(request: Request<'_>, headers: &HeaderMap, now_s: u64) -> Result<Claim, Refusal> {
    let signature = header(headers, "signature").map_err(|_| Refusal::Unsigned)?;
    let claim = match header(headers, "signature-input") {
        Ok(input) => rfc9421::read(request, headers, &input, &signature),
        Err(_) => cavage::read(request, headers, &signature),
    }?;
    let expired = claim.expires_s.is_some_and(|expires_s| expires_s < now_s);
    if expired || claim.created_s.abs_diff(now_s) > WINDOW_S {
        return Err(Refusal::Expired);
    }
    Ok(claim)
}

/// A header's lines as one value (RFC 9421, section 2.1).
fn header(headers: &HeaderMap, name: &str) -> Result<String, Refusal> {
    let lines = headers.get_all(name).iter();
    let lines: Result<Vec<_>, _> = lines.map(|line| line.to_str().map(str::trim)).collect();
    match lines {
        Ok(lines) if !lines.is_empty() => Ok(lines.join(", ")),
        _ => Err(Refusal::Malformed),
    }
}

fn sha256(body: &[u8]) -> String {
    STANDARD.encode(digest::digest(&digest::SHA256, body))
}

/// Checks the body against a signed `Digest` (RFC 3230) or `Content-Digest` (RFC 9530).
fn check_body(request: Request<'_>, headers: &HeaderMap, covered: &[&str]) -> Result<(), Refusal> {
    if !request.has_body() {
        return Ok(());
    }
    let mut names = ["content-digest", "digest"].into_iter();
    let name = names.find(|name| covered.contains(name));
    let digests = header(headers, name.ok_or(Refusal::Incomplete)?)?;
    let mut checked = false;
    for (name, value) in pairs(&digests, ',') {
        let algorithm = match name.to_ascii_lowercase().as_str() {
            "sha-256" => &digest::SHA256,
            "sha-512" => &digest::SHA512,
            _ => continue,
        };
        if value.trim_matches(':') != STANDARD.encode(digest::digest(algorithm, request.body)) {
            return Err(Refusal::Altered);
        }
        checked = true;
    }
    checked.then_some(()).ok_or(Refusal::Incomplete)
}

/// The `name=value` parts of a list. A separator within double quotes does not count.
fn pairs(list: &str, separator: char) -> impl Iterator<Item = (&str, &str)> {
    let mut quoted = false;
    let parts = list.split(move |c| {
        quoted ^= c == '"';
        c == separator && !quoted
    });
    parts.filter_map(|part| part.trim().split_once('='))
}

/// The value of `name` in a list, without its quotes.
fn parameter<'a>(list: &'a str, separator: char, name: &str) -> Option<&'a str> {
    let (_, value) = pairs(list, separator).find(|(found, _)| found.eq_ignore_ascii_case(name))?;
    Some(value.trim_matches('"'))
}

/// Seconds since 1970; a fraction is dropped.
fn seconds(text: &str) -> Result<u64, Refusal> {
    let whole = text.split('.').next().unwrap_or_default();
    whole.parse().map_err(|_| Refusal::Malformed)
}

/// Whether a list of covered parts is short and names none twice, which bounds the text that is built from it.
fn is_modest(covered: &[&str]) -> bool {
    let once = |(at, name): (usize, &&str)| !covered[..at].contains(name);
    covered.len() <= 32 && covered.iter().enumerate().all(once)
}
