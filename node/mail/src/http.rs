//! Delivery to a URL. What may be posted to is ruled by `[egress]`, for the name in a URL and for every
//! address that it stands for.

use std::sync::Arc;

use pagi_didcomm::media_type;
use pagi_messages::Did;
use pagi_policy::{Egress, check_address, check_url};
use pagi_twin::ports::DeliveryError;
use reqwest::{
    RequestBuilder, Response, StatusCode,
    dns::{Addrs, Name, Resolve, Resolving},
    header::CONTENT_TYPE,
};
use serde_json::Value;

use crate::courier::{DELIVERY_TIME, settled};

/// Longest answer that is looked at, bytes.
const MAX_ANSWER: usize = 64 * 1024;

/// An HTTP client that keeps to the rules.
pub struct Http {
    client: reqwest::Client,
    egress: Egress,
}

impl Http {
    /// A client within `egress`.
    ///
    /// # Errors
    /// [`reqwest::Error`] where none can be made.
    pub fn new(egress: Egress) -> reqwest::Result<Self> {
        let builder = || {
            reqwest::Client::builder()
                .no_proxy()
                .redirect(reqwest::redirect::Policy::none())
                .timeout(DELIVERY_TIME)
                .dns_resolver(Arc::new(Resolver(egress.clone())))
                .user_agent(concat!("pagi/", env!("CARGO_PKG_VERSION")))
        };
        // Without TLS roots on the system http still works.
        let client = builder()
            .build()
            .or_else(|_| builder().tls_certs_only(std::iter::empty()).build())?;
        Ok(Self { client, egress })
    }

    /// Whether messages may be posted to `url`, judged by its text alone.
    ///
    /// # Errors
    /// Why not.
    pub fn check(&self, url: &str) -> Result<(), String> {
        check_url(url, &self.egress).map_err(|refusal| refusal.to_string())
    }

    /// Posts a message for `to` to a URL.
    ///
    /// # Errors
    /// [`DeliveryError`].
    pub async fn deliver(&self, to: &Did, url: &str, packed: &str) -> Result<(), DeliveryError> {
        let Some(answer) = self.post(&receiving(url), packed).await? else {
            return Ok(());
        };
        // Another program's word is taken, for the user named the address; a receipt that is
        // there must be the recipient's.
        let said: Value = serde_json::from_slice(&read(answer).await).unwrap_or_default();
        match said.get("proof").filter(|proof| !proof.is_null()) {
            None => Ok(()),
            Some(proof) => serde_json::from_value(proof.clone())
                .map_err(|_| DeliveryError::Later(format!("{url} gave no receipt")))
                .and_then(|receipt| settled(receipt, to, packed)),
        }
    }

    /// Posts a message to exactly this URL. Gives the answer, or `None` where an earlier try arrived.
    pub(crate) async fn post(
        &self,
        url: &str,
        packed: &str,
    ) -> Result<Option<Response>, DeliveryError> {
        let media_type = media_type(packed).map_err(|error| never(&error))?;
        let request = self.client.post(url).header(CONTENT_TYPE, media_type);
        let answer = self.send(url, request.body(packed.to_owned())).await?;
        if answer.status() == StatusCode::CONFLICT {
            return Ok(None);
        }
        successful(url, answer).map(Some)
    }

    /// The JSON document at a URL.
    pub(crate) async fn get_json(&self, url: &str) -> Result<Value, DeliveryError> {
        let answer = successful(url, self.send(url, self.client.get(url)).await?)?;
        serde_json::from_slice(&read(answer).await)
            .map_err(|_| DeliveryError::Later(format!("{url} gave no JSON of at most 64 KiB")))
    }

    async fn send(&self, url: &str, request: RequestBuilder) -> Result<Response, DeliveryError> {
        check_url(url, &self.egress).map_err(|refusal| never(&refusal))?;
        request.send().await.map_err(|error| {
            DeliveryError::Later(format!("{url} cannot be reached: {}", causes(&error)))
        })
    }
}

/// The answer, where its status is one of success.
fn successful(url: &str, answer: Response) -> Result<Response, DeliveryError> {
    let status = answer.status();
    if status.is_success() {
        return Ok(answer);
    }
    let text = format!("{url} answers {status}");
    let passing = status.is_server_error()
        || status == StatusCode::TOO_MANY_REQUESTS
        || status == StatusCode::REQUEST_TIMEOUT;
    Err(if passing {
        DeliveryError::Later(text)
    } else {
        DeliveryError::Never(text)
    })
}

/// An answer's body, and nothing of one that is longer than a receipt or a DID document can be.
async fn read(mut answer: reqwest::Response) -> Vec<u8> {
    let mut body = Vec::new();
    while let Ok(Some(chunk)) = answer.chunk().await {
        if body.len() + chunk.len() > MAX_ANSWER {
            return Vec::new();
        }
        body.extend_from_slice(&chunk);
    }
    body
}

/// Resolves names to addresses that may be reached, and to no others.
struct Resolver(Egress);

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let egress = self.0.clone();
        Box::pin(async move {
            let (mut allowed, mut refusal) = (Vec::new(), None);
            for address in tokio::net::lookup_host((name.as_str(), 0)).await? {
                match check_address(address.ip(), &egress) {
                    Ok(()) => allowed.push(address),
                    Err(refused) => refusal = Some(refused),
                }
            }
            match refusal {
                Some(refusal) if allowed.is_empty() => {
                    Err::<Addrs, Box<dyn std::error::Error + Send + Sync>>(refusal.into())
                }
                _ => Ok(Box::new(allowed.into_iter()) as Addrs),
            }
        })
    }
}

/// Where a message for `url` is posted: a bare address means its `/receive`.
fn receiving(url: &str) -> String {
    let url = url.trim();
    let after_scheme = url.split_once("://").map_or(url, |(_, rest)| rest);
    match after_scheme.split_once('/') {
        None => format!("{url}/receive"),
        Some((_, "")) => format!("{url}receive"),
        Some(_) => url.to_owned(),
    }
}

fn never(error: &dyn std::fmt::Display) -> DeliveryError {
    DeliveryError::Never(error.to_string())
}

/// The deepest causes say what happened; the outer layers only that something did.
fn causes(error: &reqwest::Error) -> String {
    let mut cause = std::error::Error::source(error);
    let mut text = error.to_string();
    while let Some(inner) = cause {
        text = inner.to_string();
        cause = inner.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_address_means_its_receive() {
        for (url, wanted) in [
            ("http://127.0.0.1:8006", "http://127.0.0.1:8006/receive"),
            ("http://127.0.0.1:8006/", "http://127.0.0.1:8006/receive"),
            ("https://a.example/receive", "https://a.example/receive"),
            (
                "https://a.example/didcomm?x=1",
                "https://a.example/didcomm?x=1",
            ),
        ] {
            assert_eq!(receiving(url), wanted);
        }
    }
}
