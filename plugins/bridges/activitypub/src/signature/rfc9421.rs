//! RFC 9421, HTTP Message Signatures. Components with parameters are not read: no Fediverse server sends them.

use axum::http::HeaderMap;
use base64::{Engine, engine::general_purpose::STANDARD};

use super::{
    Claim, Refusal, Request, check_body, header, is_modest, pairs, parameter, seconds, sha256,
};
use crate::keys::{KeyError, Signer};

/// Of more signatures on one request, the others are not looked at.
const MAX_SIGNATURES: usize = 4;

pub(super) fn sign(
    request: Request<'_>,
    signer: &Signer,
    now_s: u64,
) -> Result<Vec<(&'static str, String)>, KeyError> {
    let Request { method, url, .. } = request;
    let mut base = format!("\"@method\": {method}\n\"@target-uri\": {url}\n");
    let mut covered = r#""@method" "@target-uri""#.to_owned();
    let mut headers = Vec::new();
    if request.has_body() {
        let digest = format!("sha-256=:{}:", sha256(request.body));
        base.push_str(&format!("\"content-digest\": {digest}\n"));
        covered.push_str(r#" "content-digest""#);
        headers.push(("content-digest", digest));
    }
    let key_id = &signer.key_id;
    let input = format!(r#"({covered});created={now_s};keyid="{key_id}";alg="rsa-v1_5-sha256""#);
    let signature = signer.sign(&format!("{base}\"@signature-params\": {input}"))?;
    headers.push(("signature-input", format!("sig1={input}")));
    headers.push(("signature", format!("sig1=:{signature}:")));
    Ok(headers)
}

/// Takes the first signature that covers enough; a proxy may have added others.
pub(super) fn read(
    request: Request<'_>,
    headers: &HeaderMap,
    inputs: &str,
    signatures: &str,
) -> Result<Claim, Refusal> {
    let claims = pairs(inputs, ',').take(MAX_SIGNATURES);
    let claims = claims.map(|(label, input)| {
        let signature = parameter(signatures, ',', label).ok_or(Refusal::Malformed)?;
        read_one(request, headers, input, signature)
    });
    let best = claims.min_by_key(Result::is_err);
    best.unwrap_or(Err(Refusal::Malformed))
}

/// Builds the signature base again (section 2.5).
fn read_one(
    request: Request<'_>,
    headers: &HeaderMap,
    input: &str,
    signature: &str,
) -> Result<Claim, Refusal> {
    let list = input
        .strip_prefix('(')
        .and_then(|rest| rest.split_once(')'));
    let (covered, parameters) = list.ok_or(Refusal::Malformed)?;
    let covered: Option<Vec<&str>> = covered
        .split_whitespace()
        .map(|name| name.strip_prefix('"')?.strip_suffix('"'))
        .collect();
    let covered = covered.filter(|covered| is_modest(covered));
    let covered = covered.ok_or(Refusal::Malformed)?;
    let has = |name| covered.contains(&name);
    let address =
        has("@target-uri") || has("@authority") && (has("@path") || has("@request-target"));
    if !has("@method") || !address {
        return Err(Refusal::Incomplete);
    }
    check_body(request, headers, &covered)?;
    let mut base = String::new();
    for name in &covered {
        let value = match *name {
            "@method" => request.method.to_owned(),
            "@target-uri" => request.url.to_string(),
            "@authority" | "host" => request.authority().to_owned(),
            "@scheme" => request.url.scheme().to_owned(),
            "@request-target" => request.target().to_owned(),
            "@path" => request.url.path().to_owned(),
            "@query" => format!("?{}", request.url.query().unwrap_or_default()),
            name => header(headers, name)?,
        };
        base.push_str(&format!("\"{name}\": {value}\n"));
    }
    let optional = |name| parameter(parameters, ';', name);
    let signed = STANDARD.decode(signature.trim_matches(':'));
    Ok(Claim {
        key_id: optional("keyid").ok_or(Refusal::Malformed)?.to_owned(),
        algorithm: optional("alg").map(str::to_owned),
        base: format!("{base}\"@signature-params\": {input}"),
        signature: signed.map_err(|_| Refusal::Malformed)?,
        created_s: seconds(optional("created").ok_or(Refusal::Incomplete)?)?,
        expires_s: optional("expires").map(seconds).transpose()?,
    })
}
