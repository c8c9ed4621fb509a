//! Reading from the web under the egress rules.

use std::sync::{Arc, OnceLock};

use pagi_policy::{Egress, check_url};
use reqwest::{Client, header};
use url::Url;

use crate::{AddressCheck, HostConfig, ToolError, config::HttpLimits, error::excerpt, http};

const MAX_REDIRECTS: usize = 5;
const MAX_PAGE_BYTES: usize = 2 << 20;

/// An HTTP client that reaches only what the egress rules allow.
#[derive(Clone, Debug)]
pub struct Web {
    /// Built on first use, because building it reads all system certificates.
    client: Arc<OnceLock<Result<Client, ToolError>>>,
    egress: Egress,
    limits: HttpLimits,
    address_check: Option<AddressCheck>,
}

/// The response to a GET request.
#[derive(Debug)]
pub struct Page {
    /// The address after all redirects.
    pub url: String,
    /// Its `Content-Type`, or empty.
    pub media_type: String,
    /// At most 2 MiB.
    pub body: Vec<u8>,
}

impl Web {
    pub(crate) fn new(config: &HostConfig) -> Self {
        Self {
            client: Arc::default(),
            egress: config.egress.clone(),
            limits: config.http.clone(),
            address_check: config.address_check.clone(),
        }
    }

    pub(crate) fn client(&self) -> Result<Client, ToolError> {
        let made = || http::client(&self.limits, self.address_check.as_ref());
        self.client.get_or_init(made).clone()
    }

    /// A client for `url`. It follows no redirects.
    ///
    /// # Errors
    /// [`ToolError::Denied`] if the rules forbid the address.
    pub fn client_for(&self, url: &str) -> Result<Client, ToolError> {
        check_url(url, &self.egress).map_err(|refusal| ToolError::denied(refusal.to_string()))?;
        self.client()
    }

    /// Like [`Web::client_for`], with a connection pool of its own that closes when the client is dropped.
    ///
    /// # Errors
    /// Those of [`Web::client_for`].
    pub fn own_client_for(&self, url: &str) -> Result<Client, ToolError> {
        check_url(url, &self.egress).map_err(|refusal| ToolError::denied(refusal.to_string()))?;
        http::client(&self.limits, self.address_check.as_ref())
    }

    /// Gets a page. Every redirect is checked like the first address, also against `hosts` if given.
    ///
    /// # Errors
    /// [`ToolError::Denied`], [`ToolError::Unreachable`], [`ToolError::Http`], [`ToolError::ResponseTooLarge`].
    pub async fn get(&self, url: &str, hosts: Option<&[String]>) -> Result<Page, ToolError> {
        let invalid = |error| ToolError::failed(format!("this is no web address: {error}"));
        let mut url = Url::parse(url).map_err(invalid)?;
        for _ in 0..=MAX_REDIRECTS {
            let host = url.host_str().unwrap_or_default();
            if hosts.is_some_and(|hosts| !hosts.iter().any(|one| one.eq_ignore_ascii_case(host))) {
                return Err(ToolError::denied(format!(
                    "the host {host} was not granted"
                )));
            }
            let lost = |error| ToolError::Unreachable {
                url: url.to_string(),
                reason: pagi_egress::causes(&error),
            };
            let mut response = self
                .client_for(url.as_str())?
                .get(url.clone())
                .send()
                .await
                .map_err(lost)?;
            let header = |name| Some(response.headers().get(name)?.to_str().ok()?.to_owned());
            let (status, media_type) = (
                response.status(),
                header(header::CONTENT_TYPE).unwrap_or_default(),
            );
            if let Some(next) = header(header::LOCATION).filter(|_| status.is_redirection()) {
                url = url.join(&next).map_err(invalid)?;
                continue;
            }
            let mut body = Vec::new();
            while let Some(chunk) = response.chunk().await.map_err(lost)? {
                body.extend_from_slice(&chunk);
                if body.len() > MAX_PAGE_BYTES {
                    return Err(ToolError::ResponseTooLarge {
                        max_bytes: MAX_PAGE_BYTES as u64,
                    });
                }
            }
            if !status.is_success() {
                return Err(ToolError::Http {
                    status: status.as_u16(),
                    body_excerpt: excerpt(&body),
                });
            }
            return Ok(Page {
                url: url.into(),
                media_type,
                body,
            });
        }
        Err(ToolError::failed(format!(
            "the address redirects more than {MAX_REDIRECTS} times"
        )))
    }
}
