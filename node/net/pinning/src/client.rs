//! The client of the IPFS Pinning Service API 1.0.

use std::{collections::BTreeSet, time::Duration};

use pagi_api::{
    ApiError,
    storage::{RemoteContent, RemotePin},
};
use pagi_egress::{Outbound, WebError};
use reqwest::{Method, Url};
use serde_json::{Value, json};

use crate::{nanoseconds, service::texts};

const TIMEOUT: Duration = Duration::from_secs(60);
const MAX_ANSWER_BYTES: usize = 16 * 1024 * 1024;
/// Maximum number of pins in one listing; `MAX_PAGES` limits its pages.
const MAX_PINS: usize = 100_000;
const MAX_PAGES: usize = 1000;
/// The largest page size that the specification allows, in pins.
const PAGE: usize = 1000;
/// Strings from a service are truncated to this many characters.
const MAX_TEXT: usize = 300;
/// Without this a service lists only what is pinned.
const ANY_STATUS: (&str, &str) = ("status", "queued,pinning,pinned,failed");

/// A client for one pinning service.
pub(crate) struct Client {
    pub(crate) web: Outbound,
    pub(crate) endpoint: String,
    pub(crate) token: String,
}

/// A service's base URL. A trailing `/pins` is removed, because users paste both forms.
pub(crate) fn endpoint(url: &str) -> Result<String, ApiError> {
    let plain = |url: &Url| url.query().is_none() && url.fragment().is_none();
    let url = Url::parse(url.trim()).ok().filter(plain).ok_or_else(|| {
        ApiError::invalid("the endpoint must be a URL without a query, such as https://HOST/psa")
    })?;
    let url = url.as_str().trim_end_matches('/');
    Ok(url.strip_suffix("/pins").unwrap_or(url).to_owned())
}

impl Client {
    /// Checks that the endpoint is a pinning service and accepts the token.
    pub(crate) async fn check(&self) -> Result<(), ApiError> {
        self.page(&[("limit", "1")]).await.map(drop)
    }

    /// Every pin, or those of one CID; the newest first.
    pub(crate) async fn list(&self, cid: Option<&str>) -> Result<Vec<RemotePin>, ApiError> {
        let mut listing = Listing::default();
        for _ in 0..MAX_PAGES {
            let (before, limit) = (listing.before.clone(), PAGE.to_string());
            let mut query = vec![ANY_STATUS, ("limit", &limit)];
            query.extend(cid.map(|cid| ("cid", cid)));
            query.extend(before.as_deref().map(|before| ("before", before)));
            let (count, page) = self.page(&query).await?;
            if listing.take(count, page)? {
                return Ok(listing.pins);
            }
        }
        Err(too_many())
    }

    /// Requests a pin. Returns it with the addresses at which the service wants to be dialled (`delegates`).
    pub(crate) async fn add(
        &self,
        what: &RemoteContent,
        origins: &[String],
    ) -> Result<(RemotePin, Vec<String>), ApiError> {
        let mut pin = json!({"cid": what.cid, "origins": origins});
        if let Some(name) = &what.name {
            pin["name"] = json!(name);
        }
        let status = self.call(Method::POST, None, &[], Some(pin)).await?;
        Ok((read_status(&status)?, texts(&status["delegates"])))
    }

    pub(crate) async fn remove(&self, request_id: &str) -> Result<(), ApiError> {
        let removed = self.call(Method::DELETE, Some(request_id), &[], None);
        removed.await.map(drop)
    }

    /// The number of matching pins, and the first page of them.
    async fn page(&self, query: &[(&str, &str)]) -> Result<(u64, Vec<RemotePin>), ApiError> {
        let page = self.call(Method::GET, None, query, None).await?;
        let count = page["count"].as_u64().ok_or_else(not_a_service)?;
        let results = page["results"].as_array().into_iter().flatten();
        Ok((count, results.map(read_status).collect::<Result<_, _>>()?))
    }

    async fn call(
        &self,
        method: Method,
        request_id: Option<&str>,
        query: &[(&str, &str)],
        body: Option<Value>,
    ) -> Result<Value, ApiError> {
        let mut url = Url::parse(&format!("{}/pins", self.endpoint)).map_err(ApiError::internal)?;
        if let Ok(mut path) = url.path_segments_mut() {
            path.extend(request_id);
        }
        for (key, value) in query {
            url.query_pairs_mut().append_pair(key, value);
        }
        let failed = |error| match error {
            WebError::Denied(why) => ApiError::Forbidden(why),
            error => ApiError::Upstream(format!("no answer from {}: {error}", self.endpoint)),
        };
        let request = self.web.request(method, url.as_str()).map_err(failed)?;
        let mut request = request.timeout(TIMEOUT).bearer_auth(&self.token);
        if let Some(body) = &body {
            request = request.json(body);
        }
        let answer = request.send().await.map_err(|error| failed(error.into()))?;
        let status = answer.status();
        let bytes = pagi_egress::read(answer, MAX_ANSWER_BYTES).await;
        let answer: Value = serde_json::from_slice(&bytes.map_err(failed)?).unwrap_or_default();
        if status.is_success() {
            return Ok(answer);
        }
        let error = &answer["error"];
        let why = text(&error["details"]).or_else(|| text(&error["reason"]));
        let why = why.map(|why| format!(": {why}")).unwrap_or_default();
        let cause = format!("{} answered {status}{why}", self.endpoint);
        Err(ApiError::Upstream(cause))
    }
}

/// The pages read so far. The API has no cursor: the next page is what was created `before` the oldest pin.
#[derive(Default)]
struct Listing {
    pins: Vec<RemotePin>,
    seen: BTreeSet<String>,
    before: Option<String>,
}

impl Listing {
    /// Adds a page, and returns whether it was the last. `count` is the number of pins left, including this page.
    fn take(&mut self, count: u64, page: Vec<RemotePin>) -> Result<bool, ApiError> {
        // Some services report only the page's size as `count`, so a full page is never the last.
        let last = page.is_empty() || (page.len() as u64 >= count && page.len() < PAGE);
        let oldest = page.iter().min_by_key(|pin| nanoseconds(&pin.created));
        self.before = oldest.map(|pin| pin.created.clone());
        let known = self.pins.len();
        let new = page.into_iter();
        self.pins
            .extend(new.filter(|pin| self.seen.insert(pin.request_id.clone())));
        match last {
            false if self.pins.len() == known => Err(ApiError::Upstream(
                "the service gives the same page again, so its pins cannot all be listed".into(),
            )),
            false if self.pins.len() >= MAX_PINS => Err(too_many()),
            last => Ok(last),
        }
    }
}

fn text(value: &Value) -> Option<String> {
    let printable = value.as_str()?.chars().filter(|char| !char.is_control());
    Some(printable.take(MAX_TEXT).collect()).filter(|text: &String| !text.is_empty())
}

/// Reads the specification's `PinStatus`.
fn read_status(status: &Value) -> Result<RemotePin, ApiError> {
    let needed = |value| text(value).ok_or_else(not_a_service);
    Ok(RemotePin {
        request_id: needed(&status["requestid"])?,
        cid: needed(&status["pin"]["cid"])?,
        name: text(&status["pin"]["name"]),
        status: needed(&status["status"])?,
        created: needed(&status["created"])?,
        details: text(&status["info"]["status_details"]),
    })
}

fn not_a_service() -> ApiError {
    ApiError::Upstream("the answer is not one of the IPFS Pinning Service API".into())
}

fn too_many() -> ApiError {
    let cause = format!("the service has more than {MAX_PINS} pins or {MAX_PAGES} pages");
    ApiError::Upstream(cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pin(second: u32) -> RemotePin {
        let created = format!("2026-01-01T00:00:{second:02}Z");
        let status = json!({"requestid": second.to_string(), "status": "pinned",
            "created": created, "pin": {"cid": "bafy"}});
        read_status(&status).unwrap()
    }

    #[test]
    fn the_next_page_is_before_the_oldest_pin_in_whatever_order_they_come() {
        let mut listing = Listing::default();
        assert!(!listing.take(4, vec![pin(8), pin(7), pin(9)]).unwrap());
        assert_eq!(listing.before, Some(pin(7).created));
        // Some services take `before` to include the time itself.
        assert!(listing.take(2, vec![pin(7), pin(6)]).unwrap());
        assert_eq!(listing.pins.len(), 4);
    }

    #[test]
    fn a_service_that_does_not_page_is_an_error_and_no_short_list() {
        let mut listing = Listing::default();
        assert!(!listing.take(9, vec![pin(8)]).unwrap());
        assert!(listing.take(9, vec![pin(8)]).is_err());
    }

    #[test]
    fn an_endpoint_is_the_same_with_and_without_pins() {
        for end in ["", "/", "/pins", "/pins/"] {
            let found = endpoint(&format!("https://example.org/psa{end}"));
            assert_eq!(found.unwrap(), "https://example.org/psa");
        }
        assert!(endpoint("example.org").is_err() && endpoint("https://a/?key=1").is_err());
    }
}
