//! A server cannot send this node further inside than it lies itself.

use std::process::Command;

use pagi_plugin_host::{HostConfig, ToolError, ToolHost};
use reqwest::{Method, Request};

use crate::server::{Reply, Server};

/// Addresses of the test's own network namespace, from the outside in.
const ZONES: [&str; 3] = ["203.0.113.5", "192.168.7.1", "127.0.0.1"];
const INSIDE: &str = "PAGI_TEST_IN_NAMESPACE";

/// Runs the test `name` again in a network namespace. Returns whether this is that run.
fn is_in_namespace(name: &str) -> bool {
    if std::env::var_os(INSIDE).is_some() {
        return true;
    }
    let [public, private, _] = ZONES;
    let setup =
        format!("ip link set lo up && ip addr add {public} dev lo && ip addr add {private} dev lo");
    let shell = |script: &str| {
        let mut unshare = Command::new("unshare");
        unshare.args(["-rn", "sh", "-c", script]);
        unshare
    };
    if !shell(&setup)
        .output()
        .is_ok_and(|tried| tried.status.success())
    {
        eprintln!("skipped, since no network namespace can be made");
        return false;
    }
    let mut again = shell(&format!("{setup} && exec \"$0\" --exact redirects::{name}"));
    let ran = again
        .arg(std::env::current_exe().unwrap())
        .env(INSIDE, "1")
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&ran.stdout);
    assert!(said.contains("ok. 1 passed"), "{said}");
    false
}

async fn page_at(address: &str) -> Server {
    Server::start_at(address, vec![Reply::Status(200, "{}".into())]).await
}

#[tokio::test]
async fn a_redirect_never_leads_further_inside() {
    if !is_in_namespace("a_redirect_never_leads_further_inside") {
        return;
    }
    let host = ToolHost::new(HostConfig::default()).unwrap();
    for (depth, from) in ZONES.into_iter().enumerate() {
        let targets = ZONES
            .into_iter()
            .enumerate()
            .map(|(depth, to)| (depth, to, to));
        for (target_depth, to, name) in targets.chain([(2, "127.0.0.1", "localhost")]) {
            let page = page_at(to).await;
            let location = page.url.replace(to, name);
            let head =
                format!("HTTP/1.1 302 Found\r\nlocation: {location}\r\ncontent-length: 0\r\n\r\n");
            let server = Server::start_at(from, vec![Reply::Raw(head.into())]).await;
            let got = host.web().get(&server.url, None).await;
            let is_inward = target_depth > depth;
            assert_eq!(page.count(), usize::from(!is_inward), "{from} to {name}");
            assert_eq!(
                matches!(got, Err(ToolError::Denied { .. })),
                is_inward,
                "{got:?}"
            );
        }
    }
}

#[tokio::test]
async fn a_public_server_cannot_name_this_machine_for_its_login() {
    let host = ToolHost::new(HostConfig::default()).unwrap();
    let page = page_at("127.0.0.1").await;
    for (server, requests) in [(ZONES[0], 0), (ZONES[1], 0), (ZONES[2], 2)] {
        let web = host.web().named_by(&format!("http://{server}/mcp")).await;
        for url in [page.url.clone(), page.url.replace("127.0.0.1", "localhost")] {
            let _ = web
                .send(Request::new(Method::GET, url.parse().unwrap()))
                .await;
        }
        assert_eq!(page.count(), requests, "{server}");
    }
}
