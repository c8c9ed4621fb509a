#!/usr/bin/env bash
# rmcp 3.16.0 as a Streamable HTTP server, PyPI mcp 2.4.0 as its client, revision 2025-11-25: every clean end of a
# session is reported as a failure.
#
# Both are official SDKs, so one would expect them to part quietly. Seen: rmcp answers the DELETE that ends a session
# with 202, and the client logs "Session termination failed: 202". Users take that for a fault of the server.
set -euo pipefail
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf "$dir"' EXIT
cd "$dir"
mkdir src
cat >Cargo.toml <<'TOML'
[package]
name = "finding"
version = "0.0.0"
edition = "2021"

[dependencies]
axum = { version = "0.8", default-features = false, features = ["http1", "tokio"] }
rmcp = { version = "=3.16.0", default-features = false, features = ["transport-streamable-http-server"] }
tokio = { version = "1", features = ["macros", "net", "rt"] }
TOML
cat >src/main.rs <<'RUST'
use rmcp::transport::streamable_http_server::{session::local::LocalSessionManager, StreamableHttpService};

struct Empty;
impl rmcp::ServerHandler for Empty {}

#[tokio::main(flavor = "current_thread")]
async fn main() -> std::io::Result<()> {
    let service = StreamableHttpService::new(|| Ok(Empty), LocalSessionManager::default().into(), Default::default());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    println!("http://{}/", listener.local_addr()?);
    axum::serve(listener, axum::Router::new().fallback_service(service)).await
}
RUST
cargo build --quiet --target-dir target
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check mcp==2.4.0
mkfifo address
target/debug/finding >address &
read -r url <address
venv/bin/python - "$url" <<'PY' 2>&1 | tee seen
import asyncio, sys
from mcp import Client

async def main():
    async with Client(sys.argv[1], mode="legacy"):
        print("connected", flush=True)

asyncio.run(main())
PY
grep -q "Session termination failed: 202" seen || { echo "CHANGED: the session ends without that warning" >&2; exit 1; }
