//! The static files of the web interface, and its login. They contain no user data, so they need no token.

use axum::{
    Json,
    extract::State,
    http::header,
    routing::{MethodRouter, get, post},
};
use serde_json::{Value, json};

use crate::{extract::JsonObject, failure::Failure, routes::Api};

/// The Content Security Policy: the page runs only its own code, and no other page can frame it.
const POLICY: &str = "default-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

macro_rules! files {
    ($($name:literal)*) => { [$((concat!("/ui/", $name), include_bytes!(concat!("../web/", $name)).as_slice())),*] };
}

pub(crate) fn routes(for_phones: bool) -> impl Iterator<Item = (&'static str, MethodRouter<Api>)> {
    let files = files!("style.css" "icon.svg" "app.js" "api.js" "dom.js" "talk.js" "approvals.js" "schedules.js"
        "memory.js" "tools.js" "swarm.js" "playbook.js" "messages.js" "settings.js" "usage.js" "access.js"
        "offer.js" "joining.js" "app.webmanifest" "icon-192.png" "icon-512.png");
    let files = files
        .into_iter()
        .chain([("/", include_bytes!("../web/index.html").as_slice())]);
    files
        .map(|(path, bytes)| {
            let kind = match path.rsplit('.').next() {
                Some("css") => "text/css",
                Some("js") => "text/javascript",
                Some("png") => "image/png",
                Some("webmanifest") => "application/manifest+json",
                Some("svg") => "image/svg+xml",
                _ => "text/html; charset=utf-8",
            };
            (
                path,
                get((
                    [
                        (header::CONTENT_TYPE, kind),
                        (header::CONTENT_SECURITY_POLICY, POLICY),
                    ],
                    bytes,
                )),
            )
        })
        .chain([(
            "/ui/session",
            post(move |api, code| session(for_phones, api, code)),
        )])
}

#[derive(serde::Deserialize, serde::Serialize)]
struct Code {
    code: String,
}

async fn session(
    for_phones: bool,
    State(api): State<Api>,
    JsonObject(Code { code }): JsonObject<Code>,
) -> Result<Json<Value>, Failure> {
    let token = if for_phones {
        crate::phone::redeem(&api, &code).await?
    } else {
        api.sessions.redeem(&code, std::time::Instant::now())?
    };
    Ok(Json(json!({"token": token.expose()})))
}
