//! What the web interface needs of a node. `scripts/interop/web.sh` tries the pages in a browser.

use serde_json::json;

use crate::node::Home;

#[tokio::test]
async fn a_login_works_once_and_every_file_of_the_page_is_served() {
    let home = Home::new();
    let node = home.start().await;
    let browser = node.stranger();
    for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../api/rest/web")).unwrap()
    {
        let path =
            format!("/ui/{}", file.unwrap().file_name().display()).replace("ui/index.html", "");
        assert!(
            browser
                .get(&path)
                .await
                .headers
                .contains_key("content-security-policy"),
            "{path}"
        );
    }
    assert_eq!(browser.post("/ui/logins", &json!({})).await.status, 401);
    let login = home.json(&["ui"]).await;
    let code = json!({"code": login["url"].as_str().unwrap().split('=').nth(1)});
    let session = browser.post("/ui/session", &code).await.ok();
    assert_eq!(browser.post("/ui/session", &code).await.status, 401);
    browser
        .with(
            "authorization",
            &format!("Bearer {}", session["token"].as_str().unwrap()),
        )
        .get("/settings")
        .await
        .ok();
}

#[tokio::test]
async fn a_note_can_be_forgotten_and_a_goal_stopped_or_timed_out() {
    let (home, silent) = (
        Home::new(),
        tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap(),
    );
    let url = format!("http://{}/v1", silent.local_addr().unwrap());
    let node = home
        .launch()
        .env("PAGI_LLM_URL", &url)
        .env("PAGI_LLM_MODEL", "m")
        .start()
        .await;
    let twin = node.twin().await;
    let note = node
        .tool(
            "remember",
            json!({"twin_id": twin, "content": "The boat is blue"}),
        )
        .await;
    node.post(&format!("/memory/{twin}/forget"), json!({"id": note["id"]}))
        .await;
    assert_eq!(
        node.tool("recall", json!({"twin_id": twin, "query": "boat"}))
            .await["memories"],
        json!([])
    );

    let path = format!("/interact/{twin}");
    let mut events = node.http.follow("POST", &path, r#"{"goal":"Think"}"#).await;
    let mut last = events.next().await.unwrap();
    node.post(&format!("{path}/stop"), json!({})).await;
    while let Some(event) = events.next().await {
        last = event;
    }
    for ended in [
        last.json(),
        node.post(&path, json!({"goal": "Think", "budget": {"seconds": 1}}))
            .await,
    ] {
        assert_eq!(ended["status"], "failed");
        assert!(
            ended["steps"]
                .as_array()
                .unwrap()
                .iter()
                .all(|step| step["kind"] != "answer"),
            "{ended}"
        );
    }
}
