//! The MCP servers that a user added. Their tool lists are stored, so planning does not need a running server.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use pagi_api::{
    ApiError, Thing,
    approvals::Question,
    mcp::{AddMcpServer, Launch, McpServer},
};
use pagi_macros::dyn_async;
use pagi_mcp::{Described, Host, Server, tool};
use pagi_plugin_host::{ToolError, ToolHost, ToolSource, Web};
use pagi_store::{Batch, Store};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::{sync::Mutex, task::JoinSet};

use crate::Gateway;

/// Key prefix of the stored servers; the server's name follows.
const SERVERS: &str = "mcp/";
const LOGINS: &str = "mcp_logins/";

/// What servers need from other parts of the node.
#[dyn_async]
pub trait ServerNeeds: Send + Sync {
    /// Asks the user; `None` if they decline or do not answer.
    async fn ask(&self, server: &str, question: Question) -> Option<Value>;
    /// Stores a file and returns its CID.
    async fn store_file(&self, bytes: Vec<u8>) -> Result<String, ToolError>;
}

#[derive(Serialize, Deserialize)]
struct Stored {
    launch: Launch,
    tools: Vec<Described>,
}

struct Added {
    server: Arc<Server>,
    tools: Vec<Described>,
    refused: Vec<String>,
}

impl Added {
    fn view(&self) -> McpServer {
        let tools = self
            .tools
            .iter()
            .map(|tool| format!("{}__{}", self.server.name(), tool.name))
            .collect();
        McpServer {
            tools,
            refused: self.refused.clone(),
            ..self.server.view()
        }
    }
}

/// The MCP servers of this node.
pub struct McpServers {
    host: ToolHost,
    store: Store,
    data_dir: PathBuf,
    needs: Arc<dyn ServerNeeds>,
    servers: Mutex<BTreeMap<String, Added>>,
}

fn missing(name: &str) -> ApiError {
    ApiError::NotFound {
        what: Thing::McpServer,
        id: name.chars().take(64).collect(),
    }
}

async fn probe(server: &Arc<Server>) -> Result<Option<Vec<Described>>, ApiError> {
    server.probe().await.map_err(|fault| {
        ApiError::Upstream(format!(
            "the MCP server `{}` does not work: {fault}",
            server.name()
        ))
    })
}

fn check(AddMcpServer { name, launch }: &AddMcpServer) -> Result<(), ApiError> {
    let is_word = |word: &str| {
        !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
    };
    // `__` separates the server's name from the tool's, and rules rely on that.
    if name.len() > 24
        || !name.starts_with(char::is_alphabetic)
        || !name.split('_').all(is_word)
        || name == "skill"
    {
        return Err(ApiError::invalid(
            "a server's name is a letter and up to 23 letters, digits, `-` and single `_`, and is not `skill`",
        ));
    }
    if launch.command.is_empty() == launch.url.is_none() {
        return Err(ApiError::invalid("a server has either a command or a url"));
    }
    if launch
        .timeout_s
        .is_some_and(|seconds| !(1..=600).contains(&seconds))
    {
        return Err(ApiError::invalid("the timeout is 1 to 600 seconds"));
    }
    launch
        .write
        .iter()
        .try_for_each(|folder| crate::folders::real_folder(folder).map(drop))
}

impl McpServers {
    /// Loads the servers that were added earlier. None is started yet.
    pub async fn open(gateway: &Gateway, needs: Arc<dyn ServerNeeds>) -> Arc<Self> {
        let all = Arc::new(Self {
            host: gateway.host().clone(),
            store: gateway.store().clone(),
            data_dir: gateway.data_dir.clone(),
            needs,
            servers: Mutex::default(),
        });
        let stored = all
            .store
            .documents(SERVERS)
            .inspect_err(|error| tracing::warn!(%error, "the MCP servers cannot be read"));
        for (name, stored) in stored.unwrap_or_default() {
            let name = name.trim_start_matches(SERVERS);
            match serde_json::from_value::<Stored>(stored) {
                Ok(stored) => {
                    let added =
                        all.register(Server::new(name, stored.launch, all.clone()), stored.tools);
                    all.servers.lock().await.insert(name.to_owned(), added);
                }
                Err(error) => tracing::warn!(name, %error, "an MCP server cannot be read"),
            }
        }
        all
    }

    /// The servers.
    pub async fn list(&self) -> Vec<McpServer> {
        self.servers
            .lock()
            .await
            .values()
            .map(Added::view)
            .collect()
    }

    /// Starts a server and stores it with its tools. A server of the same name is replaced.
    ///
    /// # Errors
    /// [`ApiError::Invalid`], or [`ApiError::Upstream`] if the server does not start or respond. On error nothing
    /// changes.
    pub async fn add(self: &Arc<Self>, request: AddMcpServer) -> Result<McpServer, ApiError> {
        check(&request)?;
        let server = Server::new(&request.name, request.launch, self.clone());
        let tools = probe(&server).await?.unwrap_or_default();
        let mut servers = self.servers.lock().await;
        let added = self.save(server, tools).await?;
        let view = added.view();
        if let Some(before) = servers.insert(request.name, added) {
            before.server.end().await;
        }
        Ok(view)
    }

    /// Fetches a server's tools again, or starts a login if the server requires one.
    ///
    /// # Errors
    /// [`ApiError::NotFound`], [`ApiError::Upstream`].
    pub async fn test(&self, name: &str) -> Result<McpServer, ApiError> {
        let server = self
            .servers
            .lock()
            .await
            .get(name)
            .ok_or_else(|| missing(name))?
            .server
            .clone();
        let tools = probe(&server).await?;
        let mut servers = self.servers.lock().await;
        let added = servers
            .get_mut(name)
            .filter(|added| Arc::ptr_eq(&added.server, &server))
            .ok_or_else(|| missing(name))?;
        if let Some(tools) = tools {
            *added = self.save(server, tools).await?;
        }
        Ok(added.view())
    }

    /// Stops a server and deletes it with its tools, their grants and its login.
    ///
    /// # Errors
    /// [`ApiError::NotFound`].
    pub async fn remove(&self, name: &str) -> Result<McpServer, ApiError> {
        let mut servers = self.servers.lock().await;
        let view = servers.get(name).ok_or_else(|| missing(name))?.view();
        let batch = Batch::new()
            .document_gone(format!("{SERVERS}{name}"))
            .document_gone(format!("{LOGINS}{name}"));
        let batch = view.tools.iter().fold(batch, Batch::revoke);
        self.store.write(batch).await?;
        self.host.replace_source(
            &ToolSource::Server {
                name: name.to_owned(),
            },
            Vec::new(),
        );
        if let Some(added) = servers.remove(name) {
            added.server.end().await;
        }
        Ok(view)
    }

    /// Stops all servers when the node shuts down.
    pub async fn end(&self) {
        let servers = std::mem::take(&mut *self.servers.lock().await);
        let ending: JoinSet<()> = servers
            .into_values()
            .map(|added| async move { added.server.end().await })
            .collect();
        ending.join_all().await;
    }

    async fn save(&self, server: Arc<Server>, tools: Vec<Described>) -> Result<Added, ApiError> {
        let stored = Stored {
            launch: server.launch().clone(),
            tools,
        };
        self.store
            .write(Batch::new().document(format!("{SERVERS}{}", server.name()), json!(stored)))
            .await?;
        Ok(self.register(server, stored.tools))
    }

    fn register(&self, server: Arc<Server>, tools: Vec<Described>) -> Added {
        let source = ToolSource::Server {
            name: server.name().to_owned(),
        };
        let refused = self.host.replace_source(
            &source,
            tools.iter().map(|one| tool(&server, one.clone())).collect(),
        );
        Added {
            server,
            tools,
            refused: refused.iter().map(ToString::to_string).collect(),
        }
    }
}

#[dyn_async]
impl Host for McpServers {
    fn data_dir(&self) -> PathBuf {
        self.data_dir.clone()
    }

    fn secret_paths(&self) -> Vec<PathBuf> {
        self.host.config().secret_paths()
    }

    fn web(&self) -> &Web {
        self.host.web()
    }

    async fn ask(&self, server: &str, question: Question) -> Option<Value> {
        self.needs.ask(server, question).await
    }

    async fn store_file(&self, bytes: Vec<u8>) -> Result<String, ToolError> {
        self.needs.store_file(bytes).await
    }

    async fn tools_changed(&self, server: &Arc<Server>, tools: Vec<Described>) {
        let mut servers = self.servers.lock().await;
        if let Some(added) = servers.get_mut(server.name())
            && Arc::ptr_eq(&added.server, server)
            && added.tools != tools
        {
            match self.save(server.clone(), tools).await {
                Ok(changed) => *added = changed,
                Err(error) => {
                    tracing::warn!(%error, "the new tools of an MCP server were not stored")
                }
            }
        }
    }

    fn login(&self, server: &str) -> Option<Value> {
        self.store.document(&format!("{LOGINS}{server}")).ok()?
    }

    async fn save_login(&self, server: &str, login: Value) -> Result<(), ToolError> {
        let written = self
            .store
            .write(Batch::new().document(format!("{LOGINS}{server}"), login))
            .await;
        written
            .map(drop)
            .map_err(|error| ToolError::failed(error.to_string()))
    }
}
