//! draft-cavage-http-signatures-12.

use std::time::UNIX_EPOCH;

use axum::http::HeaderMap;
use base64::{Engine, engine::general_purpose::STANDARD};

use super::{Claim, Refusal, Request, check_body, header, is_modest, parameter, seconds, sha256};
use crate::keys::{KeyError, Signer};

fn request_target(request: Request<'_>) -> String {
    format!("{} {}", request.method.to_lowercase(), request.target())
}

pub(super) fn sign(
    request: Request<'_>,
    signer: &Signer,
    date: &str,
) -> Result<Vec<(&'static str, String)>, KeyError> {
    let (target, host) = (request_target(request), request.authority());
    let mut base = format!("(request-target): {target}\nhost: {host}\ndate: {date}");
    let mut covered = "(request-target) host date".to_owned();
    let mut headers = Vec::new();
    if request.has_body() {
        // snac refuses the algorithm's name in small letters.
        let digest = format!("SHA-256={}", sha256(request.body));
        base.push_str(&format!("\ndigest: {digest}"));
        covered.push_str(" digest");
        headers.push(("digest", digest));
    }
    let (key_id, signature) = (&signer.key_id, signer.sign(&base)?);
    headers.push((
        "signature",
        format!(
            r#"keyId="{key_id}",algorithm="rsa-sha256",headers="{covered}",signature="{signature}""#
        ),
    ));
    Ok(headers)
}

/// Builds the signed text again (section 2.3).
pub(super) fn read(
    request: Request<'_>,
    headers: &HeaderMap,
    signature: &str,
) -> Result<Claim, Refusal> {
    let optional = |name| parameter(signature, ',', name);
    let required = |name| optional(name).ok_or(Refusal::Malformed);
    let covered = optional("headers").unwrap_or_default().to_lowercase();
    let covered: Vec<&str> = covered.split_whitespace().collect();
    if !is_modest(&covered) {
        return Err(Refusal::Malformed);
    }
    if !covered.contains(&"(request-target)") || !covered.contains(&"host") {
        return Err(Refusal::Incomplete);
    }
    let created_s = if covered.contains(&"(created)") {
        seconds(required("created")?)?
    } else if covered.contains(&"date") {
        let date = httpdate::parse_http_date(&header(headers, "date")?).ok();
        let since = date.and_then(|date| date.duration_since(UNIX_EPOCH).ok());
        since.ok_or(Refusal::Malformed)?.as_secs()
    } else {
        return Err(Refusal::Incomplete);
    };
    check_body(request, headers, &covered)?;
    let line = |name: &&str| {
        let value = match *name {
            "(request-target)" => request_target(request),
            "(created)" => required("created")?.to_owned(),
            "(expires)" => required("expires")?.to_owned(),
            "host" => request.authority().to_owned(),
            name => header(headers, name)?,
        };
        Ok(format!("{name}: {value}"))
    };
    let lines: Result<Vec<_>, Refusal> = covered.iter().map(line).collect();
    let signed = STANDARD.decode(required("signature")?);
    Ok(Claim {
        key_id: required("keyId")?.to_owned(),
        algorithm: optional("algorithm").map(str::to_lowercase),
        base: lines?.join("\n"),
        signature: signed.map_err(|_| Refusal::Malformed)?,
        created_s,
        expires_s: optional("expires").map(seconds).transpose()?,
    })
}
