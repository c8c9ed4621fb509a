//! Pairing, and the listener for phones. It is open only while a phone is paired or being paired.

use std::{net::SocketAddr, time::Duration};

use pagi_api::{
    ApiError,
    access::{Grant, Holder, PairPhone, Pairing, Phones},
};
use qrcode::{QrCode, render::svg};
use tokio::{
    net::TcpListener,
    sync::{Mutex, Notify},
    time::Instant,
};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::{
    Token,
    failure::Failure,
    rights::{Caller, Kind},
    routes::Api,
    server::serve_phones,
    sessions::CODE_LIFETIME,
    tls::{Endpoint, local_address},
};

/// The interval between attempts to bind: after a boot the network may come up later than the node.
const RETRY: Duration = Duration::from_secs(10);

/// The listener, while there is one.
#[derive(Default)]
pub(crate) struct PhoneListener {
    open: Mutex<Option<Open>>,
    offered: Notify,
}

struct Open {
    endpoint: Endpoint,
    offer: Option<Offer>,
    _closes: DropGuard,
}

/// A pairing code that waits for its phone.
struct Offer {
    code: Token,
    grant: Grant,
    until: Instant,
    maker_revoked: CancellationToken,
}

impl Offer {
    fn holds(&self) -> bool {
        Instant::now() < self.until && !self.maker_revoked.is_cancelled()
    }
}

async fn listen(api: &Api, mut endpoint: Endpoint) -> Result<Open, Failure> {
    let listener = TcpListener::bind(endpoint.address).await.map_err(|error| {
        let cause = format!("cannot listen for phones on {}: {error}", endpoint.address);
        Failure::from(ApiError::Conflict(cause))
            .next("remove the phones that were paired there, if any, and pair with another --address or --port")
    })?;
    endpoint.address = listener.local_addr().map_err(ApiError::internal)?;
    let closing = serve_phones(api, listener, endpoint.address, endpoint.acceptor()?);
    Ok(Open {
        endpoint,
        offer: None,
        _closes: closing.drop_guard(),
    })
}

/// Opens or closes the listener as needed, and returns when to check again.
async fn settle(api: &Api) -> Option<Instant> {
    let mut open = api.phones.open.lock().await;
    match (api.holders.endpoint(), &*open) {
        (Some(endpoint), None) => match listen(api, endpoint).await {
            Ok(opened) => *open = Some(opened),
            Err(failure) => {
                tracing::debug!(cause = failure.problem().detail, "phones must wait");
                return Some(Instant::now() + RETRY);
            }
        },
        (
            _,
            Some(Open {
                offer: Some(offer), ..
            }),
        ) if offer.holds() => return Some(offer.until),
        (None, _) => *open = None,
        (Some(_), Some(_)) => {}
    }
    None
}

/// Opens the listener if phones are paired, then manages it in the background.
pub(crate) async fn start(api: Api) {
    let mut again = settle(&api).await;
    if again.is_some() {
        tracing::warn!(
            "the address that phones were paired at is not available; the node keeps trying"
        );
    }
    let work = api.work.clone();
    work.spawn(work.closing_token().run_until_cancelled_owned(async move {
        loop {
            let offered = api.phones.offered.notified();
            match again {
                Some(at) => tokio::time::timeout_at(at, offered).await.unwrap_or(()),
                None => offered.await,
            }
            again = settle(&api).await;
        }
    }));
}

/// Creates a pairing code, which replaces any earlier one.
pub(crate) async fn offer(api: &Api, maker: Caller, wish: PairPhone) -> Result<Pairing, Failure> {
    let fits = |at: &Endpoint| {
        wish.address.is_none_or(|ip| ip == at.address.ip())
            && wish.port.is_none_or(|port| port == at.address.port())
    };
    let code = Token::random().map_err(ApiError::internal)?;
    let mut slot = api.phones.open.lock().await;
    let paired = api.holders.endpoint();
    if let Some(at) = paired.as_ref().filter(|at| !fits(at)) {
        let cause = ApiError::Conflict(format!("phones are paired at {}", at.address));
        return Err(Failure::from(cause)
            .next("leave out --address and --port, or remove those phones first"));
    }
    let open = match (slot.take().filter(|open| fits(&open.endpoint)), paired) {
        (Some(open), _) => open,
        (None, Some(endpoint)) => listen(api, endpoint).await?,
        (None, None) => listen(api, new_endpoint(&wish)?).await?,
    };
    let open = slot.insert(open);
    let url = format!("{}#login={}", open.endpoint.url(), code.expose());
    open.offer = Some(Offer {
        code,
        grant: wish.grant,
        until: Instant::now() + CODE_LIFETIME,
        maker_revoked: maker.revoked,
    });
    api.phones.offered.notify_one();
    let qr = QrCode::new(&url).map_err(ApiError::internal)?;
    Ok(Pairing {
        url,
        qr_svg: qr.render::<svg::Color>().build(),
        fingerprint: open.endpoint.fingerprint()?,
    })
}

fn new_endpoint(wish: &PairPhone) -> Result<Endpoint, Failure> {
    let ip = wish
        .address
        .or_else(local_address)
        .filter(|ip| !ip.is_unspecified());
    let ip = ip.ok_or_else(|| {
        Failure::from(ApiError::invalid(
            "no address of this machine on a local network is known",
        ))
        .next("name the one that the phone can reach: `pagi phone pair --address IP`")
    })?;
    Ok(Endpoint::new(SocketAddr::new(ip, wish.port.unwrap_or(0))).map_err(ApiError::internal)?)
}

/// Trades a pairing code for the phone's token.
pub(crate) async fn redeem(api: &Api, shown: &str) -> Result<Token, Failure> {
    let spent = || {
        ApiError::Unauthorized(
            "this code was used or is too old; `pagi phone pair` makes a new one".into(),
        )
    };
    let mut slot = api.phones.open.lock().await;
    let open = slot.as_mut().ok_or_else(spent)?;
    let offer = open
        .offer
        .take_if(|offer| offer.holds() && offer.code.matches(shown.as_bytes()));
    api.holders
        .add(offer.ok_or_else(spent)?.grant, Some(open.endpoint.clone()))
        .await
}

pub(crate) async fn remove(api: &Api, name: &str) -> Result<Holder, Failure> {
    let removed = api.holders.revoke(Kind::Phone, name).await?;
    settle(api).await;
    api.forget_token(name).await?;
    Ok(removed)
}

pub(crate) async fn list(api: &Api) -> Result<Phones, ApiError> {
    let open = api.phones.open.lock().await;
    let endpoint = open.as_ref().map(|open| &open.endpoint);
    Ok(Phones {
        phones: api.holders.list(Kind::Phone),
        url: endpoint.map(Endpoint::url),
        fingerprint: endpoint.map(Endpoint::fingerprint).transpose()?,
    })
}
