//! HTTP clients that reach only what the egress rules allow.
//!
//! Every IP address is checked: one in the URL before anything is sent, one behind a host name when the name is
//! resolved. The connection uses the checked address, so DNS rebinding has no effect. There are no proxies and no
//! redirects.

use std::{error::Error, fmt, net::IpAddr, sync::Arc, time::Duration};

use pagi_policy::{Egress, Zone, check_address, check_url};
use reqwest::{
    Client, Method, RequestBuilder, Response,
    dns::{Addrs, Name, Resolve, Resolving},
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Checks an IP address before connecting to it; the error says why it is forbidden.
#[derive(Clone)]
pub struct AddressCheck(Arc<dyn Fn(IpAddr) -> Result<(), String> + Send + Sync>);

impl AddressCheck {
    /// Creates a check from a function.
    pub fn new(check: impl Fn(IpAddr) -> Result<(), String> + Send + Sync + 'static) -> Self {
        Self(Arc::new(check))
    }

    /// Creates a check that enforces `rules`.
    #[must_use]
    pub fn of(rules: Egress) -> Self {
        Self::new(move |address| check_address(address, &rules).map_err(|why| why.to_string()))
    }

    /// This check, and no address further inside than `zone`.
    #[must_use]
    pub fn up_to(self, zone: Zone) -> Self {
        Self::new(move |address| match Zone::of(address) {
            found if found <= zone => self.judge(address),
            Zone::Loopback => Err(format!(
                "{address} is this machine, and was named from outside"
            )),
            _ => Err(format!(
                "{address} is a private address, and was named from outside"
            )),
        })
    }

    /// Checks one address.
    ///
    /// # Errors
    /// Why it may not be reached.
    pub fn judge(&self, address: IpAddr) -> Result<(), String> {
        (self.0)(address)
    }
}

impl fmt::Debug for AddressCheck {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("AddressCheck(…)")
    }
}

/// All addresses that a host name resolves to are forbidden.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Forbidden(String);

impl Resolve for AddressCheck {
    fn resolve(&self, name: Name) -> Resolving {
        let check = self.clone();
        Box::pin(async move {
            let (mut allowed, mut refusal) = (Vec::new(), None);
            for address in tokio::net::lookup_host((name.as_str(), 0)).await? {
                match check.judge(address.ip()) {
                    Ok(()) => allowed.push(address),
                    Err(why) => refusal = Some(Forbidden(why)),
                }
            }
            match refusal {
                Some(refusal) if allowed.is_empty() => {
                    Err::<Addrs, Box<dyn Error + Send + Sync>>(refusal.into())
                }
                _ => Ok(Box::new(allowed.into_iter()) as Addrs),
            }
        })
    }
}

/// Why a request gave no answer.
#[derive(Clone, Debug, thiserror::Error)]
pub enum WebError {
    /// The rules forbid the address. Nothing was sent.
    #[error("{0}")]
    Denied(String),
    /// No connection was made. Nothing was sent.
    #[error("{0}")]
    Unreachable(String),
    /// The request was interrupted or timed out; the server may have acted on it.
    #[error("{0}")]
    Broken(String),
    /// The response is longer than the given limit, in bytes.
    #[error("the answer is longer than {0} bytes")]
    TooLarge(usize),
}

impl From<reqwest::Error> for WebError {
    fn from(error: reqwest::Error) -> Self {
        match refusal(&error) {
            Some(reason) => Self::Denied(reason.to_owned()),
            None if error.is_connect() => Self::Unreachable(causes(&error)),
            None => Self::Broken(causes(&error)),
        }
    }
}

fn chain(error: &reqwest::Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(Some(error as &dyn Error), |error| (*error).source())
}

/// Why the [`AddressCheck`] stopped a request, if it did.
#[must_use]
pub fn refusal(error: &reqwest::Error) -> Option<&str> {
    chain(error).find_map(|cause| Some(cause.downcast_ref::<Forbidden>()?.0.as_str()))
}

/// The causes of an error, on one line.
#[must_use]
pub fn causes(error: &reqwest::Error) -> String {
    let causes: Vec<String> = chain(error).skip(1).map(ToString::to_string).collect();
    if causes.is_empty() {
        return error.to_string();
    }
    causes.join(": ")
}

/// Installs `ring` as the crypto provider of rustls for this process, unless a provider is installed already.
pub fn choose_cryptography() {
    let _ = rustls::crypto::ring::default_provider().install_default();
}

/// A client that resolves host names only to addresses that `check` allows. The caller must check IP addresses
/// written in URLs.
///
/// # Errors
/// The `reqwest` error if the client cannot be built.
pub fn client(connect_timeout: Duration, check: Option<&AddressCheck>) -> reqwest::Result<Client> {
    choose_cryptography();
    let builder = || {
        let builder = Client::builder()
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .connect_timeout(connect_timeout)
            .user_agent(concat!("pagi/", env!("CARGO_PKG_VERSION")));
        match check {
            Some(check) => builder.dns_resolver(Arc::new(check.clone())),
            None => builder,
        }
    };
    builder().build().or_else(|error| {
        tracing::warn!(%error, "no TLS roots on this system, https will not work");
        builder().tls_certs_only(std::iter::empty()).build()
    })
}

/// An HTTP client that enforces the egress rules. It reads the system's certificates at its first request.
#[derive(Clone, Debug)]
pub struct Outbound {
    rules: Egress,
    check: AddressCheck,
    client: Arc<std::sync::OnceLock<Result<Client, WebError>>>,
}

impl Outbound {
    /// For addresses that the user named.
    #[must_use]
    pub fn new(rules: Egress) -> Self {
        Self {
            check: AddressCheck::of(rules.clone()),
            rules,
            client: Arc::default(),
        }
    }

    /// For addresses from untrusted sources: loopback and private networks are blocked.
    #[must_use]
    pub fn public_only(rules: Egress) -> Self {
        Self {
            check: AddressCheck::of(rules.clone()).up_to(Zone::Public),
            ..Self::new(rules)
        }
    }

    /// Begins a request. It has no time limit beyond connecting: set one.
    ///
    /// # Errors
    /// [`WebError::Denied`].
    pub fn request(&self, method: Method, url: &str) -> Result<RequestBuilder, WebError> {
        check_url(url, &self.rules).map_err(|why| WebError::Denied(why.to_string()))?;
        let url = url::Url::parse(url).map_err(|why| WebError::Denied(why.to_string()))?;
        match url.host() {
            Some(url::Host::Ipv4(address)) => self.check.judge(address.into()),
            Some(url::Host::Ipv6(address)) => self.check.judge(address.into()),
            _ => Ok(()),
        }
        .map_err(WebError::Denied)?;
        let made = || client(CONNECT_TIMEOUT, Some(&self.check)).map_err(WebError::from);
        let client = self.client.get_or_init(made).clone()?;
        Ok(client.request(method, url))
    }
}

/// The body of an answer. Reads no further than needed to know that it is too long.
///
/// # Errors
/// [`WebError::TooLarge`], [`WebError::Broken`].
pub async fn read(mut response: Response, max_bytes: usize) -> Result<Vec<u8>, WebError> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > max_bytes {
            return Err(WebError::TooLarge(max_bytes));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn strangers_cannot_name_this_machine_or_its_network() {
        let web = Outbound::public_only(Egress::default());
        for url in ["http://127.0.0.1:9", "http://[::1]:9", "http://10.0.0.1:9"] {
            assert!(matches!(
                web.request(Method::GET, url),
                Err(WebError::Denied(_))
            ));
        }
        let by_name = web.request(Method::GET, "http://localhost:9").unwrap();
        let error = WebError::from(by_name.send().await.unwrap_err());
        assert!(matches!(error, WebError::Denied(_)), "{error:?}");
    }
}
