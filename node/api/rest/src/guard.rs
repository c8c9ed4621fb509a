//! Who may call: `Host`, `Origin` and the bearer token.
//!
//! A loopback port is open to every program of every user of the machine, and through the user's browser to every
//! web page. The token keeps the programs out, and a page cannot read it. But with DNS rebinding to 127.0.0.1 a
//! page would have the same origin as the API, so the `Host` must be a name of this node. A foreign `Origin` is
//! refused before the request is handled.
//!
//! A few routes need no token. Their callers are served one at a time, so that they cannot starve
//! the node's own work.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use axum::{
    extract::{Request, State},
    http::{HeaderMap, HeaderName, Method, Uri, header, uri::Authority},
    middleware::Next,
    response::{IntoResponse, Response},
};
use pagi_api::ApiError;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::{
    failure::Failure,
    holders::Holders,
    rights::{Caller, Kind},
    sessions::Sessions,
    token::Token,
};

/// The access rules of one kind of listener.
#[derive(Clone, Debug)]
pub struct Guard {
    admits: Admits,
    hosts: Hosts,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) holders: Arc<Holders>,
    /// The paths that need no token, each with a semaphore of one permit.
    open: BTreeMap<&'static str, Arc<Semaphore>>,
}

/// The credentials that a listener accepts.
#[derive(Clone, Debug)]
enum Admits {
    /// None is needed: a caller that shows no token is the owner. One that shows a token has that token's rights.
    Owner(Option<Token>),
    /// The owner's token, named tokens and logins.
    Tokens(Token),
    /// Paired phones alone.
    Phones,
}

/// The host names and addresses of this node.
#[derive(Clone, Debug, Default)]
struct Hosts {
    names: Vec<String>,
    addrs: Vec<IpAddr>,
    any_addr: bool,
}

impl Guard {
    /// For a unix socket, which serves only the node's own user: no token, any `Host`.
    #[must_use]
    pub fn owner() -> Self {
        Self {
            admits: Admits::Owner(None),
            holders: Arc::default(),
            hosts: Hosts::default(),
            open: BTreeMap::new(),
            sessions: Arc::default(),
        }
    }

    /// Like [`Guard::owner`], and a caller may show a token; `token` is the owner's.
    pub(crate) fn socket(token: Token) -> Self {
        Self {
            admits: Admits::Owner(Some(token)),
            ..Self::owner()
        }
    }

    /// For TCP: the token, and a `Host` that is loopback, one of `bound` or one of `extra_hosts`.
    #[must_use]
    pub fn token(token: Token, bound: &[SocketAddr], extra_hosts: &[String]) -> Self {
        let addrs: Vec<IpAddr> = bound.iter().map(|addr| addr.ip().to_canonical()).collect();
        Self {
            admits: Admits::Tokens(token),
            holders: Arc::default(),
            hosts: Hosts {
                names: extra_hosts
                    .iter()
                    .map(|name| name.to_ascii_lowercase())
                    .collect(),
                any_addr: addrs.iter().any(IpAddr::is_unspecified),
                addrs,
            },
            open: BTreeMap::new(),
            sessions: Arc::default(),
        }
    }

    /// For the listener of phones at `bound`.
    pub(crate) fn phones(bound: SocketAddr) -> Self {
        let mut guard = Self::owner();
        guard.admits = Admits::Phones;
        guard.hosts.addrs.push(bound.ip().to_canonical());
        guard
    }

    pub(crate) const fn is_for_phones(&self) -> bool {
        matches!(self.admits, Admits::Phones)
    }

    const fn wants_token(&self) -> bool {
        !matches!(self.admits, Admits::Owner(_))
    }

    /// The same guard, with no token required on these paths.
    pub(crate) fn with_open_paths(mut self, open: Vec<&'static str>) -> Self {
        let place = |path| (path, Arc::new(Semaphore::new(1)));
        self.open = open.into_iter().map(place).collect();
        self
    }

    /// Waits for the permit of a path that needs no token. Returns `None` for other paths, and for methods other
    /// than `GET`: sending a body may be slow, and must not block other callers.
    async fn turn(&self, method: &Method, path: &str) -> Option<SemaphorePermit<'_>> {
        let place = self.open.get(path).filter(|_| self.wants_token())?;
        // Otherwise pipelined requests on one connection would all be answered without yielding.
        tokio::task::yield_now().await;
        if method != Method::GET {
            return None;
        }
        place.acquire().await.ok()
    }

    /// Whether a request with this target and these headers may pass, and who sends it; `None` on an open path.
    fn check(&self, uri: &Uri, headers: &HeaderMap) -> Result<Option<Caller>, Failure> {
        let host = host_of(uri, headers)?;
        if self.wants_token() {
            let host = host
                .as_ref()
                .ok_or_else(|| ApiError::Malformed("the request has no Host header".to_owned()))?;
            if !self.hosts.knows(host) {
                return Err(Failure::misdirected(format!(
                    "this node does not go by the name `{}`; use 127.0.0.1 or localhost, or make the \
                     name its `domain` in config.toml",
                    shortened(host.host())
                )));
            }
        }
        if let Some(origin) = only(headers, &header::ORIGIN)? {
            let same = host.is_some_and(|host| self.hosts.same_origin(origin, &host));
            if !same {
                return Err(ApiError::Forbidden(format!(
                    "pages of the origin `{}` may not use the control API",
                    shortened(origin)
                ))
                .into());
            }
        }
        let caller = match &self.admits {
            _ if self.open.contains_key(uri.path()) => return Ok(None),
            Admits::Owner(_) if !headers.contains_key(header::AUTHORIZATION) => Ok(Caller::owner()),
            Admits::Owner(None) => Ok(Caller::owner()),
            Admits::Owner(Some(own)) | Admits::Tokens(own) => {
                let secret = bearer(headers)?;
                own.matches(secret.as_bytes())
                    .then(Caller::owner)
                    .or_else(|| self.sessions.caller(secret))
                    .or_else(|| self.holders.caller(Kind::Token, secret))
                    .ok_or("the token is not this node's; `pagi token` prints the right one")
            }
            Admits::Phones => self
                .holders
                .caller(Kind::Phone, bearer(headers)?)
                .ok_or("this phone is not paired; `pagi phone pair` pairs it"),
        };
        Ok(Some(
            caller.map_err(|why| ApiError::Unauthorized(why.into()))?,
        ))
    }
}

impl Hosts {
    /// Whether `host`, with any port, names this node.
    fn knows(&self, host: &Authority) -> bool {
        if host.as_str().contains('@') {
            return false;
        }
        let name = host.host().to_ascii_lowercase();
        if name == "localhost" || self.names.contains(&name) {
            return true;
        }
        let bare = name
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'))
            .unwrap_or(&name);
        bare.parse::<IpAddr>().is_ok_and(|addr| {
            let addr = addr.to_canonical();
            // On a wildcard bind any IP literal is accepted: DNS rebinding always uses a name.
            addr.is_loopback() || self.any_addr || self.addrs.contains(&addr)
        })
    }

    /// Whether `origin` is this very server under one of its names.
    fn same_origin(&self, origin: &str, host: &Authority) -> bool {
        let Ok(origin) = origin.parse::<Uri>() else {
            return false;
        };
        let web = matches!(origin.scheme_str(), Some("http" | "https"));
        let bare = matches!(origin.path(), "" | "/") && origin.query().is_none();
        origin.authority().is_some_and(|authority| {
            web && bare && self.knows(authority) && authority.port_u16() == host.port_u16()
        })
    }
}

/// The host the request is for. If both the request target and the `Host` header name one, they must agree.
fn host_of(uri: &Uri, headers: &HeaderMap) -> Result<Option<Authority>, Failure> {
    let header = match only(headers, &header::HOST)? {
        Some(host) => Some(host.parse::<Authority>().map_err(|_| {
            ApiError::Malformed("the Host header is not a host and port".to_owned())
        })?),
        None => None,
    };
    match (uri.authority(), header) {
        (Some(target), Some(header)) if *target != header => {
            Err(ApiError::Malformed("the Host header and the target differ".to_owned()).into())
        }
        (Some(target), _) => Ok(Some(target.clone())),
        (None, header) => Ok(header),
    }
}

fn bearer(headers: &HeaderMap) -> Result<&str, Failure> {
    let unauthorized = |detail: &str| Err(ApiError::Unauthorized(detail.to_owned()).into());
    let Some(shown) = only(headers, &header::AUTHORIZATION)? else {
        return unauthorized("send `Authorization: Bearer TOKEN`; `pagi token` prints the token");
    };
    let bearer = shown
        .split_once(' ')
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))
        .map(|(_, secret)| secret.trim());
    match bearer {
        Some(secret) => Ok(secret),
        None => unauthorized("the Authorization header is not `Bearer TOKEN`"),
    }
}

/// The value of a header that may occur at most once.
fn only<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<Option<&'a str>, Failure> {
    let mut values = headers.get_all(name).iter();
    let first = values.next();
    if values.next().is_some() {
        return Err(ApiError::Malformed(format!("there are several {name} headers")).into());
    }
    first
        .map(|value| value.to_str())
        .transpose()
        .map_err(|_| ApiError::Malformed(format!("the {name} header is not plain text")).into())
}

fn shortened(text: &str) -> String {
    text.chars().take(100).collect()
}

/// The middleware.
pub(crate) async fn guard(
    State(guard): State<Arc<Guard>>,
    mut request: Request,
    next: Next,
) -> Response {
    match guard.check(request.uri(), request.headers()) {
        Ok(caller) => {
            if let Some(caller) = caller {
                request.extensions_mut().insert(caller);
            }
            let _turn = guard.turn(request.method(), request.uri().path()).await;
            next.run(request).await
        }
        Err(failure) => {
            tracing::debug!(problem = %failure.problem().detail, "refused a request");
            failure.into_response()
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;
    use proptest::prelude::*;

    use super::*;

    const SECRET: &str = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";

    fn tcp() -> Guard {
        let bound = [
            "10.1.2.3:8006".parse().unwrap(),
            "[fd00::1]:8006".parse().unwrap(),
        ];
        Guard::token(
            Token::parse(SECRET).unwrap(),
            &bound,
            &["Node.Example".to_owned()],
        )
        .with_open_paths(vec!["/healthz"])
    }

    fn status(guard: &Guard, target: &str, headers: &[(&'static str, &str)]) -> u16 {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        }
        match guard.check(&target.parse().unwrap(), &map) {
            Ok(_) => 200,
            Err(failure) => failure.problem().status,
        }
    }

    #[test]
    fn only_names_of_the_node_are_hosts() {
        let open = |host: &str| status(&tcp(), "/healthz", &[("host", host)]);
        for good in [
            "localhost",
            "LocalHost:1",
            "127.0.0.1",
            "127.0.0.1:65535",
            "127.9.9.9:80",
            "[::1]",
            "[::1]:8006",
            "[0:0:0:0:0:0:0:1]:8006",
            "10.1.2.3:99",
            "[fd00::1]",
            "node.example:443",
            "[::ffff:127.0.0.1]:8006",
        ] {
            assert_eq!(open(good), 200, "{good}");
        }
        for foreign in [
            "evil.example",
            "localhost.evil.example",
            "localhost.",
            "127.0.0.1.evil.example",
            "10.1.2.4",
            "0.0.0.0",
            "[::]",
            "[::2]:8006",
            "x@localhost",
            "localhost@evil.example",
            "2130706433",
            "node.example.org",
        ] {
            assert_eq!(open(foreign), 421, "{foreign}");
        }
        for bad in ["", "a b", "http://localhost/", "local/host", "[::1"] {
            assert_eq!(open(bad), 400, "{bad}");
        }
        assert_eq!(status(&tcp(), "/healthz", &[]), 400);
        assert_eq!(
            status(
                &tcp(),
                "/healthz",
                &[("host", "localhost"), ("host", "evil.example")]
            ),
            400
        );
        assert_eq!(
            status(
                &tcp(),
                "http://evil.example/healthz",
                &[("host", "localhost")]
            ),
            400
        );
        assert_eq!(status(&tcp(), "http://evil.example/healthz", &[]), 421);
    }

    #[test]
    fn bound_to_every_address_any_literal_is_a_host_but_no_name() {
        let guard = Guard::token(
            Token::parse(SECRET).unwrap(),
            &["0.0.0.0:8006".parse().unwrap()],
            &[],
        )
        .with_open_paths(vec!["/healthz"]);
        assert_eq!(
            status(&guard, "/healthz", &[("host", "192.168.1.5:8006")]),
            200
        );
        assert_eq!(
            status(&guard, "/healthz", &[("host", "evil.example:8006")]),
            421
        );
    }

    #[test]
    fn only_the_nodes_own_origin_passes() {
        let with = |host: &str, origin: &str| {
            status(&tcp(), "/healthz", &[("host", host), ("origin", origin)])
        };
        assert_eq!(with("localhost:8006", "http://localhost:8006"), 200);
        assert_eq!(with("127.0.0.1:8006", "http://localhost:8006"), 200);
        assert_eq!(with("node.example", "https://node.example"), 200);
        for foreign in [
            "null",
            "",
            "http://evil.example",
            "http://localhost:3000",
            "http://localhost",
            "https://evil.example:8006",
            "file://",
            "http://localhost:8006/x",
            "http://x@localhost:8006",
            "chrome-extension://abc",
            "ftp://localhost:8006",
        ] {
            assert_eq!(with("localhost:8006", foreign), 403, "{foreign}");
        }
    }

    #[test]
    fn a_socket_wants_no_token_but_no_page_either() {
        let owner = Guard::owner();
        assert_eq!(status(&owner, "/twins", &[]), 200);
        assert_eq!(status(&owner, "/twins", &[("host", "anything")]), 200);
        let page = [("host", "evil.example"), ("origin", "http://evil.example")];
        assert_eq!(status(&owner, "/twins", &page), 403);
    }

    #[test]
    fn the_token_opens_what_is_not_open() {
        let with = |path: &str, shown: &str| {
            status(
                &tcp(),
                path,
                &[("host", "localhost"), ("authorization", shown)],
            )
        };
        assert_eq!(with("/twins", &format!("Bearer {SECRET}")), 200);
        assert_eq!(with("/twins", &format!("bearer  {SECRET}")), 200);
        for wrong in [
            "",
            "Bearer",
            "Bearer ",
            SECRET,
            &format!("Basic {SECRET}"),
            &format!("Bearer {SECRET}0"),
            &format!("Bearer {}", &SECRET[1..]),
            &format!("Bearer {}", SECRET.to_uppercase()),
            &format!("Bearer {SECRET} {SECRET}"),
        ] {
            assert_eq!(with("/twins", wrong), 401, "{wrong}");
        }
        assert_eq!(status(&tcp(), "/twins", &[("host", "localhost")]), 401);
        for nearly_open in [
            "/healthz/",
            "/HEALTHZ",
            "/healthz/x",
            "//healthz",
            "/healthz%2f",
        ] {
            assert_eq!(status(&tcp(), nearly_open, &[("host", "localhost")]), 401);
        }
        assert_eq!(
            status(&tcp(), "/healthz?x=1", &[("host", "localhost")]),
            200
        );
    }

    proptest! {
        #[test]
        fn no_name_but_ours_ever_passes(host in "[a-z0-9.:@\\[\\]-]{1,40}") {
            let passed = status(&tcp(), "/healthz", &[("host", &host)]) == 200;
            let ours = ["localhost", "127.", "[", "10.1.2.3", "node.example"];
            prop_assert!(!passed || ours.iter().any(|name| host.starts_with(name)), "{}", host);
        }
    }
}
