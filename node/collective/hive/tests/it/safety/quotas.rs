//! How much one member may add to the history.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn what_a_branch_brings_is_counted_when_it_is_taken_in() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let nodes = start_all::<5>(&bus, dir.path()).await;
    let mut all: Vec<_> = nodes.iter().collect();
    one_mo(&all).await;
    // The larger part keeps the MO.
    all.sort_by_key(|node| !node.is_mo());
    let (left, right) = all.split_at(3);
    part(&bus, left, right).await;
    let author = right.iter().find(|node| node.is_mo()).unwrap();
    let other = left[0].hive.publish(left[0].lesson(&["sum"], "calculator"));
    let other = other.await.unwrap();
    same_head(left, &[other]).await;
    let mut lessons = publish_much(author).await;
    same_head(right, &lessons).await;
    lessons.push(other);
    let judged = bus.suites();
    bus.hold_suites(true);
    bus.heal();
    one_mo(&all).await;
    // An MO of the smaller part takes the head of the majority as it is, and has no branch to judge.
    let has_caught_up =
        |node: &&Node| node.is_mo() && node.status_of(&other) == Some(ArtifactStatus::Merged);
    until("the branch is judged", || {
        bus.suites() > judged || right.iter().any(has_caught_up)
    })
    .await;
    if bus.suites() == judged {
        bus.hold_suites(false);
        return same_head(&all, &lessons).await;
    }
    let judged = bus.suites();
    // Whoever is MO: the office may change hands once more after a partition.
    all.iter().for_each(|node| bus.set_full(&node.peer, true));
    bus.hold_suites(false);
    until("it is judged again, since it could not be stored", || {
        bus.suites() > judged
    })
    .await;
    all.iter().for_each(|node| bus.set_full(&node.peer, false));
    same_head(&all, &lessons).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_too_much_for_an_hour_is_kept_and_not_lost() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    let b = start(&bus, 2, &dir.path().join("b")).await;
    one_mo(&[&a, &b]).await;
    let (mo, other) = if a.is_mo() { (a, b) } else { (b, a) };
    let all = publish_much(&other).await;
    until("its author hears of it", || {
        all.iter().any(|one| is_put_off(&other, one))
    })
    .await;
    mo.die(&bus).await;
    until("the next MO has all of them", || {
        let state = other.hive.playbook().state;
        all.iter().all(|cid| state.applied(cid))
    })
    .await;
}

/// What a member announces: twelve artifacts of its twins, in all more than it may add in an hour. Each
/// counts `target` too, if there is one. Returns them, and how many of them it may add.
fn flood(
    bus: &Bus,
    at: &Node,
    twins: &[SigningIdentity],
    target: Option<&str>,
) -> (Vec<Cid>, usize) {
    let member = SigningIdentity::from_seed(&[66; 32]);
    twins.iter().for_each(|twin| introduce(bus, &member, twin));
    let (mut all, mut bytes_in_all) = (Vec::new(), 0);
    for n in 0..12 {
        let bullets = (0..16).map(|m| Bullet::new("s", format!("{n}.{m} {}", "読".repeat(590))));
        let counts = target.map(|target| Count {
            target: target.to_owned(),
            helpful: 1,
            harmful: 0,
        });
        let delta = Delta {
            bullets: bullets.collect(),
            counts: counts.into_iter().collect(),
            ..Delta::default()
        };
        let body = at.artifact("a lesson", delta).into_signed().body;
        let artifact = Verified::sign(&twins[n % twins.len()], body).unwrap();
        let (cid, bytes) = block::seal(&artifact).unwrap();
        bytes_in_all += bytes.len();
        bus.plant(&member.did().peer_id().unwrap(), bytes);
        let timestamp = now_ms();
        let offer = Coordination::ArtifactPublished { cid, timestamp };
        say(bus, &member, offer);
        all.push(cid);
    }
    let most = usize::try_from(BYTES_PER_HOUR).unwrap() * 12 / bytes_in_all;
    (all, most)
}

/// How many artifacts a node refused because their node had added enough.
fn over_budget(node: &Node) -> usize {
    let audit = node.store.audit_after(0, 5000).unwrap().into_iter();
    audit.filter(|one| one.detail["gate"] == "budget").count()
}

#[tokio::test(flavor = "multi_thread")]
async fn one_member_cannot_fill_the_history() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    one_mo(&[&a]).await;
    let twins = [71, 72].map(|n| SigningIdentity::from_seed(&[n; 32]));
    let (_, most) = flood(&bus, &a, &twins, None);
    until("all are merged or refused", || {
        a.hive.playbook().state.artifacts() + over_budget(&a) == 12
    })
    .await;
    assert_eq!(a.hive.playbook().state.artifacts(), most);
    let cid = a.hive.publish(a.lesson(&["disk"], "system_monitor"));
    let cid = cid.await.unwrap();
    until("another is heard", || a.hive.playbook().state.applied(&cid)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nor_with_what_waits_for_the_work_of_others() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    one_mo(&[&a]).await;
    let lesson = a.lesson(&["disk"], "system_monitor");
    let case = lesson.body().delta.cases[0].id.clone();
    let twin = SigningIdentity::from_seed(&[71; 32]);
    let (all, most) = flood(&bus, &a, &[twin], Some(&case));
    until("the rest is refused", || over_budget(&a) == 12 - most).await;
    assert_eq!(a.hive.playbook().state.artifacts(), 0);
    let cid = a.hive.publish(lesson).await.unwrap();
    let merged = || {
        let state = a.hive.playbook().state;
        all.iter().filter(|cid| state.applied(cid)).count()
    };
    until("what waited for the lesson is merged", || merged() == most).await;
    assert!(a.hive.playbook().state.applied(&cid));
}
