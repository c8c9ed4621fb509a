//! Reading from the web under the egress rules.

use std::sync::{Arc, OnceLock};

use pagi_egress::WebError;
use pagi_policy::{Egress, Zone, check_url};
use reqwest::{Client, Method, Request, Response, StatusCode, header};
use url::Url;

use crate::{AddressCheck, HostConfig, ToolError, config::HttpLimits, error::excerpt, http};

const MAX_REDIRECTS: usize = 5;
const MAX_PAGE_BYTES: usize = 2 << 20;

/// An HTTP client that reaches only what the egress rules allow.
#[derive(Clone, Debug)]
pub struct Web {
    /// One for each [`Zone`], built on first use, because building it reads all system certificates.
    clients: Arc<[OnceLock<Result<Client, ToolError>>; 3]>,
    /// The innermost zone that may be reached.
    zone: Zone,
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
            clients: Arc::default(),
            zone: Zone::Loopback,
            egress: config.egress.clone(),
            limits: config.http.clone(),
            address_check: config.address_check.clone(),
        }
    }

    fn check(&self) -> AddressCheck {
        let anything = || AddressCheck::new(|_| Ok(()));
        let check = self.address_check.clone().unwrap_or_else(anything);
        check.up_to(self.zone)
    }

    pub(crate) fn client(&self) -> Result<Client, ToolError> {
        let made = || http::client(&self.limits, Some(&self.check()));
        self.clients[self.zone as usize].get_or_init(made).clone()
    }

    /// Checks what the text of `url` shows. The client checks the addresses behind a host name.
    fn check_url(&self, url: &str) -> Result<(), ToolError> {
        check_url(url, &self.egress).map_err(|refusal| ToolError::denied(refusal.to_string()))?;
        http::check_literal(&Url::parse(url).map_err(invalid)?, Some(&self.check()))
    }

    /// A client for `url`. It follows no redirects.
    ///
    /// # Errors
    /// [`ToolError::Denied`] if the rules forbid the address.
    pub fn client_for(&self, url: &str) -> Result<Client, ToolError> {
        self.check_url(url)?;
        self.client()
    }

    /// Like [`Web::client_for`], with a connection pool of its own that closes when the client is dropped.
    ///
    /// # Errors
    /// Those of [`Web::client_for`].
    pub fn own_client_for(&self, url: &str) -> Result<Client, ToolError> {
        self.check_url(url)?;
        http::client(&self.limits, Some(&self.check()))
    }

    /// For addresses that the server at `url` names: they may not lie further inside than that server.
    pub async fn named_by(&self, url: &str) -> Self {
        let zone = async {
            let url = Url::parse(url).ok()?;
            let host = format!("{}:0", url.host_str()?);
            let addresses = tokio::net::lookup_host(host).await.ok()?;
            addresses.map(|address| Zone::of(address.ip())).min()
        };
        self.up_to(zone.await.unwrap_or(Zone::Public))
    }

    fn up_to(&self, zone: Zone) -> Self {
        Self {
            zone: self.zone.min(zone),
            ..self.clone()
        }
    }

    /// Sends one request, and follows no redirect.
    ///
    /// # Errors
    /// [`ToolError::Denied`], [`ToolError::Unreachable`].
    pub async fn send(&self, request: Request) -> Result<Response, ToolError> {
        let url = request.url().clone();
        let sent = self.client_for(url.as_str())?.execute(request).await;
        sent.map_err(|error| failure(&url, &error))
    }

    /// Sends a request and follows its redirects (RFC 9110, section 15.4). Each is checked like the first address,
    /// also against `hosts` if given, and may not lead further inside than the server that sent it.
    ///
    /// # Errors
    /// Those of [`Web::send`].
    pub async fn follow(
        &self,
        mut request: Request,
        hosts: Option<&[String]>,
    ) -> Result<Response, ToolError> {
        let mut web = self.clone();
        for _ in 0..=MAX_REDIRECTS {
            let host = request.url().host_str().unwrap_or_default();
            if hosts.is_some_and(|hosts| !hosts.iter().any(|one| one.eq_ignore_ascii_case(host))) {
                return Err(ToolError::denied(format!(
                    "the host {host} was not granted"
                )));
            }
            let again = request.try_clone();
            let response = web.send(request).await?;
            let status = response.status();
            let Some(next) = text(&response, &header::LOCATION).filter(|_| status.is_redirection())
            else {
                return Ok(response);
            };
            let next = response.url().join(next).map_err(invalid)?;
            let server = response.remote_addr();
            web = web.up_to(server.map_or(Zone::Public, |server| Zone::of(server.ip())));
            // Headers and body may hold credentials, so only the same origin gets them again.
            let repeats = next.origin() == response.url().origin()
                && [
                    StatusCode::TEMPORARY_REDIRECT,
                    StatusCode::PERMANENT_REDIRECT,
                ]
                .contains(&status);
            request = again
                .filter(|_| repeats)
                .unwrap_or_else(|| Request::new(Method::GET, next.clone()));
            *request.url_mut() = next;
        }
        Err(ToolError::failed(format!(
            "the address redirects more than {MAX_REDIRECTS} times"
        )))
    }

    /// Gets a page, with the redirects of [`Web::follow`].
    ///
    /// # Errors
    /// [`ToolError::Denied`], [`ToolError::Unreachable`], [`ToolError::Http`], [`ToolError::ResponseTooLarge`].
    pub async fn get(&self, url: &str, hosts: Option<&[String]>) -> Result<Page, ToolError> {
        let request = Request::new(Method::GET, Url::parse(url).map_err(invalid)?);
        let response = self.follow(request, hosts).await?;
        let (url, status) = (response.url().to_string(), response.status());
        let media_type = text(&response, &header::CONTENT_TYPE)
            .unwrap_or_default()
            .to_owned();
        let body = Self::body(response).await?;
        if !status.is_success() {
            return Err(ToolError::Http {
                status: status.as_u16(),
                body_excerpt: excerpt(&body),
            });
        }
        Ok(Page {
            url,
            media_type,
            body,
        })
    }

    /// The body of a response, at most 2 MiB.
    ///
    /// # Errors
    /// [`ToolError::Unreachable`], [`ToolError::ResponseTooLarge`].
    pub async fn body(response: Response) -> Result<Vec<u8>, ToolError> {
        let url = response.url().to_string();
        let body = pagi_egress::read(response, MAX_PAGE_BYTES).await;
        body.map_err(|error| match error {
            WebError::TooLarge(max_bytes) => ToolError::ResponseTooLarge {
                max_bytes: max_bytes as u64,
            },
            error => ToolError::Unreachable {
                url,
                reason: error.to_string(),
            },
        })
    }
}

fn text<'a>(response: &'a Response, name: &header::HeaderName) -> Option<&'a str> {
    response.headers().get(name)?.to_str().ok()
}

fn invalid(error: url::ParseError) -> ToolError {
    ToolError::failed(format!("this is no web address: {error}"))
}

fn failure(url: &Url, error: &reqwest::Error) -> ToolError {
    match pagi_egress::refusal(error) {
        Some(reason) => ToolError::denied(reason),
        None => ToolError::Unreachable {
            url: url.to_string(),
            reason: pagi_egress::causes(error),
        },
    }
}
