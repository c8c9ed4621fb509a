//! A server behind Streamable HTTP, and the OAuth login that it may want (MCP, "Authorization").

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use pagi_plugin_host::Web;
use rmcp::transport::{
    StreamableHttpClientTransport,
    auth::{
        AuthClient, AuthError, AuthorizationManager, AuthorizationRequest, AuthorizationSession,
        CredentialStore, OAuthClientConfig, OAuthHttpClient, OAuthHttpClientFuture,
        OAuthHttpRedirectPolicy, OAuthHttpRequest, StoredCredentials,
    },
    streamable_http_client::StreamableHttpClientTransportConfig,
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
    time::timeout,
};

use crate::{Host, McpFault, Server, session::SessionClient};

const CALLBACK_PATH: &str = "/callback";
/// Timeout for an OAuth request that has none of its own.
const OAUTH_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_REQUEST_BYTES: u64 = 16 * 1024;
/// Timeout for reading a login callback request. Browsers open spare connections that send nothing.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// What is stored of a login. The SDK's own record lacks the client secret, which a refresh needs.
#[derive(Serialize, Deserialize)]
struct Saved {
    url: String,
    client_secret: Option<String>,
    /// The `WWW-Authenticate` header that triggered the login. Some servers name their metadata only there.
    challenge: Option<String>,
    credentials: StoredCredentials,
}

struct Vault {
    host: Arc<dyn Host>,
    server: String,
    url: String,
    client_secret: Option<String>,
    challenge: Option<String>,
}

impl Vault {
    fn of(server: &Server, url: &str) -> Self {
        Self {
            host: server.host.clone(),
            server: server.name().to_owned(),
            url: url.to_owned(),
            client_secret: None,
            challenge: None,
        }
    }

    /// The stored login, unless it was made when this server name had another URL.
    fn saved(&self) -> Option<Saved> {
        let saved: Saved = serde_json::from_value(self.host.login(&self.server)?).ok()?;
        (saved.url == self.url).then_some(saved)
    }

    async fn write(&self, saved: Option<Saved>) -> Result<(), AuthError> {
        let written = self.host.save_login(&self.server, json!(saved)).await;
        written.map_err(|error| AuthError::CredentialStoreError(error.to_string()))
    }
}

#[async_trait]
impl CredentialStore for Vault {
    async fn load(&self) -> Result<Option<StoredCredentials>, AuthError> {
        Ok(self.saved().map(|saved| saved.credentials))
    }

    async fn save(&self, credentials: StoredCredentials) -> Result<(), AuthError> {
        self.write(Some(Saved {
            url: self.url.clone(),
            client_secret: self.client_secret.clone(),
            challenge: self.challenge.clone(),
            credentials,
        }))
        .await
    }

    async fn clear(&self) -> Result<(), AuthError> {
        self.write(None).await
    }
}

impl From<AuthError> for McpFault {
    fn from(error: AuthError) -> Self {
        Self::Broken(format!("the login failed: {error}"))
    }
}

/// Sends the OAuth requests of a server under the egress rules.
struct Guarded(Web);

impl OAuthHttpClient for Guarded {
    fn execute(&self, asked: OAuthHttpRequest) -> OAuthHttpClientFuture<'_> {
        Box::pin(async move {
            let mut request = reqwest::Request::try_from(asked.request)?;
            *request.timeout_mut() = asked.timeout.or(Some(OAUTH_TIMEOUT));
            let response = match asked.redirect_policy {
                OAuthHttpRedirectPolicy::Follow => self.0.follow(request, None).await?,
                _ => self.0.send(request).await?,
            };
            let (status, headers) = (response.status(), response.headers().clone());
            let mut answer = http::Response::new(Web::body(response).await?);
            (*answer.status_mut(), *answer.headers_mut()) = (status, headers);
            Ok(answer)
        })
    }
}

async fn manager(server: &Server, url: &str) -> Result<AuthorizationManager, AuthError> {
    let client = Guarded(server.host.web().named_by(url).await);
    AuthorizationManager::new_with_oauth_http_client(url, Arc::new(client)).await
}

pub(crate) async fn transport(
    server: &Server,
    url: &str,
) -> Result<StreamableHttpClientTransport<AuthClient<SessionClient>>, McpFault> {
    // In a shared pool, connections would outlive a server that was removed.
    let client = SessionClient(server.host.web().own_client_for(url)?);
    let mut config = StreamableHttpClientTransportConfig::with_uri(url);
    for (name, value) in &server.launch().headers {
        config.custom_headers.insert(
            name.parse().map_err(McpFault::broken)?,
            value.parse().map_err(McpFault::broken)?,
        );
    }
    let mut manager = manager(server, url).await?;
    let mut vault = Vault::of(server, url);
    if let Some(saved) = vault.saved() {
        vault.client_secret.clone_from(&saved.client_secret);
        let found = manager
            .resolve_metadata_from_challenge(saved.challenge.as_deref())
            .await?;
        manager.set_metadata(found.metadata);
        vault.challenge = saved.challenge;
        manager.set_credential_store(vault);
        if manager.initialize_from_store().await?
            && let Some(secret) = saved.client_secret
        {
            manager.configure_client(
                OAuthClientConfig::new(saved.credentials.client_id, url).with_client_secret(secret),
            )?;
        }
    }
    Ok(StreamableHttpClientTransport::with_client(
        AuthClient::new(client, manager),
        config,
    ))
}

/// A login that waits for the browser to come back to a loopback port (RFC 8252, section 7.3).
pub(crate) struct Login {
    session: AuthorizationSession,
    listener: TcpListener,
}

impl Login {
    pub(crate) async fn begin(
        server: &Server,
        url: &str,
        challenge: Option<&str>,
    ) -> Result<Self, McpFault> {
        let listener = TcpListener::bind("127.0.0.1:0")
            .await
            .map_err(McpFault::broken)?;
        let redirect = format!(
            "http://{}{CALLBACK_PATH}",
            listener.local_addr().map_err(McpFault::broken)?
        );
        let mut manager = manager(server, url).await?;
        let found = manager.resolve_metadata_from_challenge(challenge).await?;
        manager.set_metadata(found.metadata);
        let mut vault = Vault::of(server, url);
        // A login for more scopes keeps those that were granted before.
        let mut scopes = manager.select_initial_scopes(&[]).await;
        scopes.extend(
            vault
                .saved()
                .into_iter()
                .flat_map(|saved| saved.credentials.granted_scopes),
        );
        scopes.sort();
        scopes.dedup();
        let mut request = AuthorizationRequest::new(&redirect).with_scopes(scopes.clone());
        (request.client_id, request.client_secret) = (
            server.launch().client_id.clone(),
            server.launch().client_secret.clone(),
        );
        if request.client_id.is_none() {
            let scopes: Vec<&str> = scopes.iter().map(String::as_str).collect();
            let client = manager.register_client("pagi", &redirect, &scopes).await?;
            (request.client_id, request.client_secret) =
                (Some(client.client_id), client.client_secret);
        }
        vault.client_secret.clone_from(&request.client_secret);
        vault.challenge = challenge.map(str::to_owned);
        manager.set_credential_store(vault);
        let session = AuthorizationSession::new(manager, request)
            .await
            .map_err(|(_, error)| error)?;
        Ok(Self { session, listener })
    }

    /// The page that the user opens.
    pub(crate) fn url(&self) -> String {
        self.session.get_authorization_url().to_owned()
    }

    /// Waits for the browser, and stores the tokens.
    pub(crate) async fn finish(self) -> Result<(), McpFault> {
        loop {
            let (mut stream, _) = self.listener.accept().await.map_err(McpFault::broken)?;
            let mut line = String::new();
            let mut request = BufReader::new((&mut stream).take(MAX_REQUEST_BYTES));
            let _ = timeout(REQUEST_TIMEOUT, request.read_line(&mut line)).await;
            let Some(query) = line
                .split(' ')
                .nth(1)
                .and_then(|target| target.strip_prefix(CALLBACK_PATH))
            else {
                continue;
            };
            let done = self
                .session
                .handle_callback_url(&format!("{}{query}", self.session.redirect_uri))
                .await;
            let page = if done.is_ok() {
                "pagi is logged in. You can close this page."
            } else {
                "The login failed. The terminal says why."
            };
            let response = format!(
                "HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\nconnection: close\r\n\r\n{page}"
            );
            let _ = stream.write_all(response.as_bytes()).await;
            return Ok(done.map(drop)?);
        }
    }
}
