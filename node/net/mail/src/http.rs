//! Delivery to a URL. The `[egress]` rules apply to the URL's host name and to every address it resolves to.

use pagi_didcomm::media_type;
use pagi_egress::{Outbound, WebError};
use pagi_messages::Did;
use pagi_policy::{Egress, check_url};
use reqwest::{Method, RequestBuilder, Response, StatusCode, header::CONTENT_TYPE};
use serde_json::Value;

use crate::{
    courier::{DELIVERY_TIME, settled},
    ports::DeliveryError,
};

/// Maximum size of a response body, in bytes.
const MAX_ANSWER: usize = 64 * 1024;

/// An HTTP client that obeys the egress rules.
pub struct Http {
    web: Outbound,
    egress: Egress,
}

impl Http {
    /// A client within `egress`.
    #[must_use]
    pub fn new(egress: Egress) -> Self {
        let web = Outbound::new(egress.clone());
        Self { web, egress }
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
        // A success without a receipt is trusted, because the user chose the address. If there is a receipt, it
        // must be the recipient's.
        let said: Value = serde_json::from_slice(&read(answer).await).unwrap_or_default();
        match said.get("proof").filter(|proof| !proof.is_null()) {
            None => Ok(()),
            Some(proof) => serde_json::from_value(proof.clone())
                .map_err(|_| DeliveryError::Later(format!("{url} gave no receipt")))
                .and_then(|receipt| settled(receipt, to, packed)),
        }
    }

    /// Posts a message to exactly this URL. Returns the response, or `None` if an earlier attempt already
    /// arrived.
    pub(crate) async fn post(
        &self,
        url: &str,
        packed: &str,
    ) -> Result<Option<Response>, DeliveryError> {
        let media_type = media_type(packed).map_err(|error| never(&error))?;
        let request = self
            .request(Method::POST, url)?
            .header(CONTENT_TYPE, media_type);
        let answer = send(url, request.body(packed.to_owned())).await?;
        if answer.status() == StatusCode::CONFLICT {
            return Ok(None);
        }
        successful(url, answer).map(Some)
    }

    /// The JSON document at a URL.
    pub(crate) async fn get_json(&self, url: &str) -> Result<Value, DeliveryError> {
        let answer = successful(url, send(url, self.request(Method::GET, url)?).await?)?;
        serde_json::from_slice(&read(answer).await)
            .map_err(|_| DeliveryError::Later(format!("{url} gave no JSON of at most 64 KiB")))
    }

    fn request(&self, method: Method, url: &str) -> Result<RequestBuilder, DeliveryError> {
        let request = self.web.request(method, url).map_err(|error| match error {
            WebError::Denied(_) => never(&error),
            _ => unreached(url, &error),
        })?;
        Ok(request.timeout(DELIVERY_TIME))
    }
}

async fn send(url: &str, request: RequestBuilder) -> Result<Response, DeliveryError> {
    let answer = request.send().await;
    answer.map_err(|error| unreached(url, &error.into()))
}

fn unreached(url: &str, error: &WebError) -> DeliveryError {
    DeliveryError::Later(format!("{url} cannot be reached: {error}"))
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

/// The response body; empty if it is longer than any receipt or DID document.
async fn read(answer: Response) -> Vec<u8> {
    let body = pagi_egress::read(answer, MAX_ANSWER).await;
    body.unwrap_or_default()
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
