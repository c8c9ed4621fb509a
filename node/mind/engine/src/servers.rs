//! Model servers that run on this machine.

use std::time::Duration;

use serde::Serialize;
use serde_json::Value;

/// How long a server on this machine may take to answer.
const PATIENCE: Duration = Duration::from_secs(2);
/// Common model servers and their default ports.
const USUAL: [(&str, u16); 5] = [
    ("Ollama", 11434),
    ("LM Studio", 1234),
    ("llama.cpp or LocalAI", 8080),
    ("vLLM", 8000),
    ("Jan", 1337),
];

/// A server that was found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Server {
    /// The program that usually listens there.
    pub program: &'static str,
    /// The base of its API, as `inference.url` takes it.
    pub url: String,
    /// The models it offers.
    pub models: Vec<String>,
}

/// Probes the default ports on this machine for model servers. Ports used by other programs are skipped.
pub async fn servers_here() -> Vec<Server> {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let client = reqwest::Client::builder()
        .no_proxy()
        // Plain http, which must work on a system without TLS roots.
        .tls_certs_only([])
        .timeout(PATIENCE)
        .build();
    let Ok(client) = client else {
        return Vec::new();
    };
    let mut looks = tokio::task::JoinSet::new();
    for (program, port) in USUAL {
        let client = client.clone();
        looks.spawn(async move {
            let url = format!("http://127.0.0.1:{port}/v1");
            let answer = client.get(format!("{url}/models")).send().await.ok()?;
            let models = names(&answer.json::<Value>().await.ok()?)?;
            Some(Server {
                program,
                url,
                models,
            })
        });
    }
    let mut found: Vec<Server> = looks.join_all().await.into_iter().flatten().collect();
    found.sort_by(|a, b| a.program.cmp(b.program));
    found
}

/// The models in an answer of `/v1/models`.
fn names(answer: &Value) -> Option<Vec<String>> {
    let models = answer.get("data")?.as_array()?.iter();
    let names = models.filter_map(|model| model.get("id")?.as_str());
    Some(names.map(str::to_owned).collect())
}
