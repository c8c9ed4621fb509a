//! What other servers can ask for. It speaks plain HTTP; the user's web server in front of it adds TLS.

use std::{sync::Arc, time::Duration};

use axum::{
    Router,
    body::Bytes,
    extract::{DefaultBodyLimit, Path, Query, State},
    http::{HeaderMap, StatusCode, Uri, header},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use hyper::server::conn::http1;
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{net::TcpListener, sync::Semaphore};
use url::Url;

use crate::{
    documents::{ACTIVITY_JSON, with_context},
    inbox::{self, InboxError},
    records::{ACCOUNTS, Account, FOLLOWERS, NOTES, Note, Visibility, key},
    signature::{self, Request},
    site::{Actor, Site, now_s},
    store::{Order, Read, StoreError, under},
};

const MAX_CONNECTIONS: usize = 128;
const MAX_HEAD_BYTES: usize = 16 * 1024;
const MAX_BODY_BYTES: usize = 256 * 1024;
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
/// For a request and its answer together.
const TIMEOUT: Duration = Duration::from_secs(30);
const PAGE_NOTES: usize = 20;

/// A status with one line that says why.
struct Failure(StatusCode, String);

impl Failure {
    fn not_found() -> Self {
        Self(StatusCode::NOT_FOUND, "there is no such thing".to_owned())
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        tracing::warn!(%error, "a request was not answered");
        Self(
            StatusCode::SERVICE_UNAVAILABLE,
            "try again later".to_owned(),
        )
    }
}

impl From<InboxError> for Failure {
    fn from(error: InboxError) -> Self {
        let status = match error {
            InboxError::Refused(_) | InboxError::UnknownActor => StatusCode::UNAUTHORIZED,
            InboxError::Malformed => StatusCode::BAD_REQUEST,
            InboxError::Blocked => StatusCode::FORBIDDEN,
            InboxError::TooMuch => StatusCode::TOO_MANY_REQUESTS,
            InboxError::NoKey => StatusCode::SERVICE_UNAVAILABLE,
            InboxError::Store(error) => return error.into(),
        };
        Self(status, error.to_string())
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let more = match self.0 {
            StatusCode::UNAUTHORIZED => Some([(header::WWW_AUTHENTICATE, "Signature")]),
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => {
                Some([(header::RETRY_AFTER, "60")])
            }
            _ => None,
        };
        (self.0, more, self.1).into_response()
    }
}

type Answer = Result<Response, Failure>;

/// Serves for ever, one request on each connection.
pub async fn serve(site: Arc<Site>, listener: TcpListener) {
    let router = Router::new()
        .route("/.well-known/webfinger", get(webfinger))
        .route("/users/{name}", get(actor))
        .route("/users/{name}/inbox", post(receive))
        .route("/users/{name}/outbox", get(outbox))
        .route("/users/{name}/followers", get(followers))
        .route("/users/{name}/following", get(following))
        .route("/users/{name}/notes/{id}", get(note))
        .route("/users/{name}/notes/{id}/activity", get(note))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .with_state(site);
    let places = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    while let Ok(place) = places.clone().acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else {
            // Out of file descriptors, most likely.
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEAD_TIMEOUT)
            .max_buf_size(MAX_HEAD_BYTES)
            .keep_alive(false)
            .serve_connection(
                TokioIo::new(stream),
                TowerToHyperService::new(router.clone()),
            );
        tokio::spawn(async move {
            let _ = tokio::time::timeout(TIMEOUT, connection).await;
            drop(place);
        });
    }
}

fn document(document: &Value) -> Response {
    // A cache in front of us must not pass on what was meant for one follower, or is deleted.
    let headers = [
        (header::CONTENT_TYPE, ACTIVITY_JSON),
        (header::CACHE_CONTROL, "private, no-cache"),
    ];
    (headers, document.to_string()).into_response()
}

fn named<'a>(site: &'a Site, name: &str) -> Result<&'a Actor, Failure> {
    site.actor(name).ok_or_else(Failure::not_found)
}

fn account(site: &Site, name: &str) -> Result<Account, Failure> {
    let account = site.store.get(&ACCOUNTS, &named(site, name)?.name)?;
    account.ok_or_else(Failure::not_found)
}

/// The address that the sender used, whatever a web server in between made of the `Host` header.
fn public_url(site: &Site, uri: &Uri) -> Result<Url, Failure> {
    let target = uri.path_and_query().map_or("/", |target| target.as_str());
    let url = Url::parse(&format!("{}{target}", site.settings.origin.as_str()));
    url.map_err(|_| Failure::not_found())
}

#[derive(Deserialize)]
struct Finger {
    resource: String,
}

async fn webfinger(State(site): State<Arc<Site>>, Query(query): Query<Finger>) -> Answer {
    let (origin, mut actors) = (&site.settings.origin, site.actors.iter());
    let found = actors.find_map(|actor| origin.webfinger(&actor.name, &query.resource));
    let headers = [
        (header::CONTENT_TYPE, "application/jrd+json"),
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
    ];
    Ok((headers, found.ok_or_else(Failure::not_found)?.to_string()).into_response())
}

/// Needs no signature: two servers that each wanted one could never fetch each other's keys.
async fn actor(State(site): State<Arc<Site>>, Path(name): Path<String>) -> Answer {
    let account = account(&site, &name)?;
    Ok(document(&site.settings.origin.actor(&name, &account)))
}

async fn receive(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Answer {
    let request = Request {
        method: "POST",
        url: &public_url(&site, &uri)?,
        body: &body,
    };
    inbox::receive(&site, named(&site, &name)?, request, &headers).await?;
    Ok(StatusCode::ACCEPTED.into_response())
}

/// A collection that tells its size and not its members.
fn collection(site: &Site, name: &str, which: &str, size: usize) -> Answer {
    let actor = site.settings.origin.actor_url(&named(site, name)?.name);
    Ok(document(&with_context(
        json!({"id": format!("{actor}/{which}"), "type": "OrderedCollection", "totalItems": size}),
    )))
}

async fn followers(State(site): State<Arc<Site>>, Path(name): Path<String>) -> Answer {
    let size = site.store.count(&FOLLOWERS, &key(&name, ""))?;
    collection(&site, &name, "followers", size)
}

async fn following(State(site): State<Arc<Site>>, Path(name): Path<String>) -> Answer {
    collection(&site, &name, "following", 0)
}

#[derive(Deserialize)]
struct Page {
    /// The page holds the notes older than the one with this id.
    before: Option<uuid::Uuid>,
}

/// The public notes, newest first (ActivityPub, section 5.1).
async fn outbox(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    Query(page): Query<Page>,
) -> Answer {
    let (origin, account) = (&site.settings.origin, account(&site, &name)?);
    let id = format!("{}/outbox", origin.actor_url(&name));
    let Some(before) = page.before else {
        let first = format!("{id}?before={}", uuid::Uuid::max());
        return Ok(document(&with_context(
            json!({"id": id, "type": "OrderedCollection",
            "totalItems": account.public_notes, "first": first}),
        )));
    };
    let mut keys = under(&key(&name, ""));
    keys.end = key(&name, &before.to_string());
    let newest = (Order::Down, PAGE_NOTES);
    let notes = site.store.find(&NOTES, &keys, newest, Note::is_public)?;
    let items = notes.iter();
    let items = items.filter_map(|(_, note)| origin.change(&name, note, None));
    let mut page = json!({"id": format!("{id}?before={before}"), "type": "OrderedCollectionPage",
        "partOf": id, "orderedItems": Vec::from_iter(items)});
    if let Some((_, last)) = notes.get(PAGE_NOTES - 1) {
        page["next"] = json!(format!("{id}?before={}", last.id));
    }
    Ok(document(&with_context(page)))
}

/// Whether a follower of the account signed this GET.
fn is_from_follower(
    site: &Site,
    name: &str,
    uri: &Uri,
    headers: &HeaderMap,
) -> Result<bool, Failure> {
    let request = Request {
        method: "GET",
        url: &public_url(site, uri)?,
        body: &[],
    };
    let Ok(claim) = signature::read(request, headers, now_s()) else {
        return Ok(false);
    };
    // A key's id is its actor's with a fragment or one more segment.
    let cut = |at| claim.key_id.rsplit_once(at).map(|(actor, _)| actor);
    let actor = cut('#').or_else(|| cut('/')).unwrap_or_default();
    let follower = site.store.get(&FOLLOWERS, &key(name, actor))?;
    Ok(follower.is_some_and(|follower| follower.peer.signed(&claim)))
}

/// A note, or the activity that created it.
async fn note(
    State(site): State<Arc<Site>>,
    Path((name, id)): Path<(String, String)>,
    uri: Uri,
    headers: HeaderMap,
) -> Answer {
    let note = site
        .store
        .get(&NOTES, &key(&named(&site, &name)?.name, &id))?;
    let note = note.ok_or_else(Failure::not_found)?;
    if note.visibility != Visibility::Public && !is_from_follower(&site, &name, &uri, &headers)? {
        return Err(Failure::not_found());
    }
    let origin = &site.settings.origin;
    let activity = origin.change(&name, &note, None);
    let activity = activity.filter(|_| uri.path().ends_with("/activity"));
    let shown = activity.unwrap_or_else(|| origin.note(&name, &note));
    let status = match note.text {
        Some(_) => StatusCode::OK,
        None => StatusCode::GONE,
    };
    Ok((status, document(&with_context(shown))).into_response())
}
