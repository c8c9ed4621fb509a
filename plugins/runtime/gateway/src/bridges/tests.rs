//! A bridge's life, with a shell script as its program.

use std::os::unix::fs::PermissionsExt;

use pagi_plugin_host::HostConfig;

use super::*;

/// Refuses the setting `bad`, answers calls with its process id, and ends at a call that says `die`.
const PROGRAM: &str = r#"#!/bin/sh
read -r start
case $start in *'"bad"'*) echo '{"started":{"Err":{"kind":"invalid","cause":"no","next":"mend it"}}}'; exit ;; esac
echo '{"started":{"Ok":{"version":"1","touches":[],"tools":[{"name":"ping","description":"","parameters":{},"read_only":false,"publishes":true,"examples":[]}]}}}'
while read -r line; do
  case $line in *die*) exit 1 ;; *cancel*) continue ;; esac
  id=${line#*'"id":'}
  echo "{\"answer\":{\"id\":${id%%,*},\"result\":{\"Ok\":$$}}}"
done
"#;

#[tokio::test]
async fn a_bridge_outlives_its_crash_bad_settings_and_a_restart_until_it_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    let program = dir.path().join("pagi-test");
    std::fs::write(&program, PROGRAM).unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o700)).unwrap();
    let (host, store) = (
        ToolHost::new(HostConfig::default()).unwrap(),
        Store::open(dir.path()).unwrap(),
    );
    let open = || Bridges::open(host.clone(), store.clone(), dir.path().to_owned()).unwrap();
    let call = async |parameters| host.execute("ping", &Caller::default(), parameters).await;

    let bridges = open();
    bridges
        .install_from("test", program.clone(), BTreeMap::new())
        .await
        .unwrap();
    let first = call(json!({})).await.unwrap();
    assert!(host.publishes("ping"));
    let lost = call(json!({"die": true})).await.unwrap_err();
    assert!(
        matches!(lost.cause(), ToolError::Unreachable { .. }),
        "{lost:?}"
    );
    assert!(host.unreachable("ping").is_some());
    let mut state = bridges.running.lock().await["test"].state.clone();
    let back = state.wait_for(|(_, fault)| fault.is_none());
    tokio::time::timeout(Duration::from_secs(60), back)
        .await
        .unwrap()
        .unwrap();
    assert_ne!(call(json!({})).await.unwrap(), first);

    let bad = BTreeMap::from([("bad".to_owned(), String::new())]);
    let refused = bridges.install_from("test", program, bad).await;
    let problem = refused.unwrap_err().problem();
    assert_eq!(problem.code, pagi_api::Code::Invalid);
    // The bridge's next step takes the place of the general one.
    assert_eq!((&*problem.detail, &*problem.next), ("no", "mend it"));
    call(json!({})).await.unwrap();

    bridges.end().await;
    let bridges = open();
    call(json!({})).await.unwrap();
    bridges.remove("test").await.unwrap().unwrap();
    assert!(host.get("ping").is_none() && open().list().await.is_empty());
}
