//! Lessons spread, survive partitions, dead MOs and restarts.

use pagi_messages::{ArtifactStatus, EventType};
use pagi_store::EventFilter;

use crate::bus::{Bus, Node, one_mo, same_head, start, start_all, step_down, until};

/// Takes the MO out of `nodes`.
async fn take_mo(nodes: &mut Vec<Node>) -> Node {
    loop {
        one_mo(&nodes.iter().collect::<Vec<_>>()).await;
        // It may have changed again since.
        if let Some(at) = nodes.iter().position(Node::is_mo) {
            return nodes.remove(at);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lesson_of_one_node_is_adopted_by_all() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let [a, b, c] = start_all(&bus, dir.path()).await;
    one_mo(&[&a, &b, &c]).await;
    let genesis = a.hive.playbook().head;
    let author = [&a, &b, &c].into_iter().find(|node| !node.is_mo()).unwrap();
    let cid = author
        .hive
        .publish(author.lesson(&["disk", "full"], "system_monitor"))
        .await
        .unwrap();
    same_head(&[&a, &b, &c], &[cid]).await;
    for node in [&a, &b, &c] {
        assert_ne!(node.hive.playbook().head, genesis);
        assert_eq!(node.status_of(&cid), Some(ArtifactStatus::Merged));
        assert_eq!(node.hive.playbook().state.cases().count(), 1);
        let checked = node.hive.verify().await.unwrap();
        assert_eq!((checked.revisions, checked.artifacts), (1, 1));
        let filter = EventFilter {
            event_type: Some(EventType::PlaybookUpdated),
            ..EventFilter::default()
        };
        assert_eq!(node.store.events_after(0, 10, &filter).unwrap().len(), 1);
    }
    let log = b.hive.log(10).await.unwrap();
    let mo = [&a, &b, &c].into_iter().find(|node| node.is_mo()).unwrap();
    assert_eq!(log[0].1.author(), mo.identity.did());
}

#[tokio::test(flavor = "multi_thread")]
async fn votes_go_by_gossip_to_a_candidate_that_cannot_be_reached() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let mut nodes = Vec::new();
    for n in 1..=3 {
        let node = start(&bus, n, &dir.path().join(n.to_string())).await;
        bus.set_remote(&node.peer);
        nodes.push(node);
    }
    one_mo(&nodes.iter().collect::<Vec<_>>()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_halves_that_learned_apart_converge_and_lose_nothing() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    bus.set_fickle();
    let nodes = start_all::<4>(&bus, dir.path()).await;
    let all: Vec<_> = nodes.iter().collect();
    one_mo(&all).await;
    bus.split(all[2], 1);
    bus.split(all[3], 1);
    for (one, others) in [(0, [2, 3]), (1, [2, 3]), (2, [0, 1]), (3, [0, 1])] {
        for other in others {
            all[one].hive.peer_gone(&all[other].peer).await;
        }
    }
    one_mo(&[all[0], all[1]]).await;
    one_mo(&[all[2], all[3]]).await;
    let left = all[0]
        .hive
        .publish(all[0].lesson(&["disk"], "system_monitor"))
        .await
        .unwrap();
    let right = all[3]
        .hive
        .publish(all[3].lesson(&["sum"], "calculator"))
        .await
        .unwrap();
    same_head(&[all[0], all[1]], &[left]).await;
    same_head(&[all[2], all[3]], &[right]).await;
    bus.heal();
    one_mo(&all).await;
    same_head(&all, &[left, right]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_mo_is_replaced_and_its_pending_work_is_done() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    bus.set_fickle();
    let mut nodes = Vec::from(start_all::<3>(&bus, dir.path()).await);
    take_mo(&mut nodes).await.die(&bus).await;
    // Nobody is MO at this moment: the lesson waits for the next one.
    let lesson = nodes[0].lesson(&["disk"], "system_monitor");
    let cid = nodes[0].hive.publish(lesson).await.unwrap();
    one_mo(&[&nodes[0], &nodes[1]]).await;
    same_head(&[&nodes[0], &nodes[1]], &[cid]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_lesson_of_a_dead_mo_reaches_an_mo_that_never_heard_it() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    bus.set_fickle();
    let mut nodes = Vec::from(start_all::<3>(&bus, dir.path()).await);
    one_mo(&nodes.iter().collect::<Vec<_>>()).await;
    let lesson = nodes[0].lesson(&["disk"], "system_monitor");
    let first = nodes[0].hive.publish(lesson).await.unwrap();
    same_head(&nodes.iter().collect::<Vec<_>>(), &[first]).await;
    let mo = take_mo(&mut nodes).await;
    let [heard, apart] = &nodes[..] else {
        unreachable!("three were started")
    };
    bus.split(apart, 1);
    for other in [&mo, heard] {
        apart.hive.peer_gone(&other.peer).await;
        other.hive.peer_gone(&apart.peer).await;
    }
    until("it is MO by itself", || apart.is_mo()).await;
    let lesson = mo.lesson(&["sum"], "calculator");
    let last = mo.hive.publish(lesson).await.unwrap();
    same_head(&[&mo, heard], &[first, last]).await;
    mo.die(&bus).await;
    // Healing would bring the dead one's blocks back, too.
    bus.split(apart, 0);
    heard.hive.peer_listens();
    apart.hive.peer_listens();
    one_mo(&[heard, apart]).await;
    same_head(&[heard, apart], &[first, last]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_node_has_its_playbook_and_catches_up() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    bus.set_fickle();
    let a = start(&bus, 1, &dir.path().join("a")).await;
    let b = start(&bus, 2, &dir.path().join("b")).await;
    one_mo(&[&a, &b]).await;
    let first = a
        .hive
        .publish(a.lesson(&["disk"], "system_monitor"))
        .await
        .unwrap();
    same_head(&[&a, &b], &[first]).await;
    b.die(&bus).await;
    until("a is MO alone", || a.is_mo()).await;
    let second = a
        .hive
        .publish(a.lesson(&["sum"], "calculator"))
        .await
        .unwrap();
    until("the second lesson is merged", || {
        a.hive.playbook().state.applied(&second)
    })
    .await;

    let b = start(&bus, 2, &dir.path().join("b")).await;
    assert!(
        b.hive.playbook().state.applied(&first),
        "what was adopted survives the restart"
    );
    bus.heal();
    same_head(&[&a, &b], &[first, second]).await;
    one_mo(&[&a, &b]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lone_node_learns_by_itself_and_the_same_lesson_twice_adds_nothing() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, dir.path()).await;
    one_mo(&[&a]).await;
    let mut lesson = a.lesson(&["disk"], "system_monitor").into_signed().body;
    let cid = a
        .hive
        .publish(pagi_messages::Verified::sign(&a.twin, lesson.clone()).unwrap());
    let cid = cid.await.unwrap();
    until("it is merged", || a.hive.playbook().state.applied(&cid)).await;
    lesson.delta.counts.clear();
    lesson.nonce = "another".into();
    let again = a
        .hive
        .publish(pagi_messages::Verified::sign(&a.twin, lesson).unwrap())
        .await;
    assert!(again.unwrap_err().to_string().contains("novelty"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_merge_outlasts_the_term_it_was_begun_in() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    one_mo(&[&a]).await;
    let term = a.hive.office().unwrap().term;
    bus.hold_suites(true);
    let lesson = a.lesson(&["disk"], "system_monitor");
    let cid = a.hive.publish(lesson).await.unwrap();
    until("the suite is run", || bus.suites() == 1).await;
    // Its office of one no longer speaks for the swarm.
    let b = start(&bus, 2, &dir.path().join("b")).await;
    one_mo(&[&a, &b]).await;
    if b.is_mo() {
        step_down(&b, || a.is_mo()).await;
    }
    assert!(a.hive.office().unwrap().term > term);
    // The other may have begun to judge it, too, while it had the office.
    let judged = bus.suites();
    bus.hold_suites(false);
    same_head(&[&a, &b], &[cid]).await;
    assert_eq!(bus.suites(), judged, "what was judged is not judged again");
    let log = a.hive.log(10).await.unwrap();
    assert!(log.len() == 1 && log[0].1.body().term > term);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revert_can_be_taken_back() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    one_mo(&[&a]).await;
    let is_reverted = |cid| a.hive.playbook().state.is_reverted(cid);
    let lesson = a.hive.publish(a.lesson(&["disk"], "system_monitor"));
    let lesson = lesson.await.unwrap();
    until("merged", || a.hive.playbook().state.applied(&lesson)).await;
    let undo = a.hive.revert(vec![lesson], "it misled".into());
    let undo = undo.await.unwrap();
    until("taken back", || is_reverted(&lesson)).await;
    assert_eq!(a.hive.playbook().state.cases().count(), 0);
    let again = a.hive.publish(a.lesson(&["disk"], "system_monitor"));
    let again = again.await.unwrap_err().to_string();
    let way = format!("pagi playbook revert {undo}");
    assert!(again.contains(&way), "{again}");
    let redo = a.hive.revert(vec![undo], "it did not".into());
    redo.await.unwrap();
    until("back again", || !is_reverted(&lesson)).await;
    assert_eq!(a.hive.playbook().state.cases().count(), 1);
}
