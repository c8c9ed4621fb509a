//! Taking back what was merged.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_revert_is_one_revision_and_only_the_mos() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    let b = start(&bus, 2, &dir.path().join("b")).await;
    one_mo(&[&a, &b]).await;
    let (mo, other) = if a.is_mo() { (&a, &b) } else { (&b, &a) };
    let before = a.hive.playbook().state.document();
    let one = other
        .hive
        .publish(other.lesson(&["disk"], "system_monitor"))
        .await
        .unwrap();
    let two = other
        .hive
        .publish(other.lesson(&["sum"], "calculator"))
        .await
        .unwrap();
    same_head(&[&a, &b], &[one, two]).await;
    let revisions = a.hive.playbook().revisions;
    let no = other
        .hive
        .revert(vec![one], "why not".into())
        .await
        .unwrap_err();
    assert!(no.to_string().contains("not the MO"), "{no}");
    // Nor does an artifact that says so help.
    let delta = Delta {
        revert: vec![one],
        ..Delta::default()
    };
    let no = other
        .hive
        .publish(other.artifact("take it back", delta))
        .await
        .unwrap_err();
    assert!(no.to_string().contains("the revert gate"), "{no}");
    let undo = mo
        .hive
        .revert(vec![one, two], "they misled".into())
        .await
        .unwrap();
    same_head(&[&a, &b], &[one, two, undo]).await;
    for node in [&a, &b] {
        assert_eq!(node.hive.playbook().state.document(), before);
        assert_eq!(node.hive.playbook().revisions, revisions + 1);
    }
    let again = mo.hive.revert(vec![one], "twice".into()).await.unwrap_err();
    assert!(again.to_string().contains("novelty"), "{again}");
}

#[tokio::test(flavor = "multi_thread")]
async fn hundreds_of_artifacts_are_taken_back_in_one_revision() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    one_mo(&[&a]).await;
    let before = a.hive.playbook().state.document();
    let mut all = Vec::new();
    for n in 0..MAX_REVERTS + 10 {
        let delta = Delta {
            bullets: vec![Bullet::new("tools", format!("Lesson {n}."))],
            ..Delta::default()
        };
        let lesson = a.artifact("a lesson", delta);
        all.push(a.hive.publish(lesson).await.unwrap());
    }
    let merged = || {
        let state = a.hive.playbook().state;
        all.iter().all(|cid| state.applied(cid))
    };
    until("all are merged", merged).await;
    let revisions = a.hive.playbook().revisions;
    a.hive.revert(all, "they misled".into()).await.unwrap();
    until("all are taken back", || {
        a.hive.playbook().state.document() == before
    })
    .await;
    assert_eq!(a.hive.playbook().revisions, revisions + 1);
    assert!(a.hive.revert(Vec::new(), "none".into()).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revert_does_not_wait_for_the_task_suite() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    one_mo(&[&a]).await;
    let bad = a.hive.publish(a.lesson(&["sum"], "calculator"));
    let bad = bad.await.unwrap();
    until("merged", || a.hive.playbook().state.applied(&bad)).await;
    let before = bus.suites();
    bus.hold_suites(true);
    let next = a.hive.publish(a.lesson(&["disk"], "system_monitor"));
    let next = next.await.unwrap();
    until("a suite runs", || bus.suites() > before).await;
    a.hive.revert(vec![bad], "it misled".into()).await.unwrap();
    until("it is taken back", || {
        a.hive.playbook().state.is_reverted(&bad)
    })
    .await;
    assert!(!a.hive.playbook().state.applied(&next));
    bus.hold_suites(false);
    until("what was judged is merged after all", || {
        a.hive.playbook().state.applied(&next)
    })
    .await;
}
