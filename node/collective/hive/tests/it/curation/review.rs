//! What a person approves, rejects or stops.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_person_stops_what_is_being_merged() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    one_mo(&[&a]).await;
    let stranger = SigningIdentity::from_seed(&[66; 32]);
    let (theirs, bytes) = block::seal(&a.lesson(&["sum"], "calculator")).unwrap();
    bus.plant(&stranger.did().peer_id().unwrap(), bytes);
    let announce = || {
        let timestamp = now_ms();
        let cid = theirs;
        let offer = Coordination::ArtifactPublished { cid, timestamp };
        say(&bus, &stranger, offer);
    };
    bus.hold_suites(true);
    announce();
    until("it is being judged", || bus.suites() > 0).await;
    let no = Err("it misleads".to_owned());
    a.hive.review(theirs, no).await.unwrap();
    assert_eq!(a.status_of(&theirs), Some(ArtifactStatus::Rejected));
    bus.hold_suites(false);
    announce();
    let next = a.hive.publish(a.lesson(&["disk"], "system_monitor"));
    let next = next.await.unwrap();
    until("merged", || a.hive.playbook().state.applied(&next)).await;
    assert!(!a.hive.playbook().state.applied(&theirs));
    assert_eq!(bus.times_asked(&theirs), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_person_elsewhere_rejected_waits_for_a_person_when_its_author_is_mo() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    let b = start(&bus, 2, &dir.path().join("b")).await;
    one_mo(&[&a, &b]).await;
    let (mo, author) = if a.is_mo() { (&a, &b) } else { (&b, &a) };
    bus.hold_suites(true);
    let lesson = author.hive.publish(author.lesson(&["sum"], "calculator"));
    let lesson = lesson.await.unwrap();
    until("it is being judged", || bus.suites() > 0).await;
    let no = Err("it misleads".to_owned());
    mo.hive.review(lesson, no).await.unwrap();
    until("its author hears of it", || {
        author.status_of(&lesson) == Some(ArtifactStatus::Rejected)
    })
    .await;
    step_down(mo, || author.is_mo()).await;
    bus.hold_suites(false);
    until("it waits for a person there", || {
        author.status_of(&lesson) == Some(ArtifactStatus::Review)
    })
    .await;
    let elsewhere = ReviewCause::RejectedElsewhere("it misleads".into());
    assert_eq!(
        author.reason_of(&lesson),
        Some(ArtifactReason::Waits(elsewhere))
    );
    author.hive.review(lesson, Ok(())).await.unwrap();
    until("that person let it in", || {
        author.hive.playbook().state.applied(&lesson)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_ends_a_trial_and_the_next_begins() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    // The trial is to end by nothing else.
    let trying = canary::Config {
        min_swarm: 2,
        min_cohort: 1,
        window_ms: 3_600_000,
        ..canary::Config::default()
    };
    let join = async |n: u8| {
        let data = dir.path().join(n.to_string());
        start_as(&bus, n, &data, Review::Auto, Some(trying.clone())).await
    };
    let (a, b) = (join(1).await, join(2).await);
    one_mo(&[&a, &b]).await;
    let (mo, other) = if a.is_mo() { (&a, &b) } else { (&b, &a) };
    let is_tried = |cid: &Cid| {
        let both = [&a, &b].into_iter();
        both.map(|node| node.hive.playbook())
            .any(|playbook| playbook.in_force().applied(cid))
    };
    let bad = other.lesson(&["ship", "sail"], "calculator");
    let bad = other.hive.publish(bad).await.unwrap();
    until("it is tried", || is_tried(&bad)).await;
    let good = other.lesson(&["tree", "leaf"], "recall");
    let good = other.hive.publish(good).await.unwrap();
    let no = Err("it misleads".to_owned());
    mo.hive.review(bad, no).await.unwrap();
    until("another is tried instead", || {
        is_tried(&good) && !is_tried(&bad)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn under_manual_review_a_person_decides() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start_with(&bus, 1, &dir.path().join("a"), Review::Manual).await;
    one_mo(&[&a]).await;
    let mine = a
        .hive
        .publish(a.lesson(&["disk"], "system_monitor"))
        .await
        .unwrap();
    assert_eq!(a.status_of(&mine), Some(ArtifactStatus::Review));
    let stranger = SigningIdentity::from_seed(&[66; 32]);
    let lesson = a.lesson(&["sum"], "calculator");
    let (theirs, bytes) = block::seal(&lesson).unwrap();
    bus.plant(&stranger.did().peer_id().unwrap(), bytes);
    say(
        &bus,
        &stranger,
        Coordination::ArtifactPublished {
            cid: theirs,
            timestamp: now_ms(),
        },
    );
    until("it waits too", || {
        a.status_of(&theirs) == Some(ArtifactStatus::Review)
    })
    .await;
    assert_eq!(a.hive.playbook().revisions, 0);
    a.hive.review(theirs, Ok(())).await.unwrap();
    until("it is merged", || a.hive.playbook().state.applied(&theirs)).await;
    a.hive.review(mine, Err("not needed".into())).await.unwrap();
    assert_eq!(a.status_of(&mine), Some(ArtifactStatus::Rejected));
    let again = a.hive.review(mine, Ok(())).await.unwrap_err().to_string();
    assert!(again.contains("rejected"), "{again}");
    assert!(a.hive.review(cid_of(b"none"), Ok(())).await.is_err());
    assert!(!a.hive.playbook().state.applied(&mine));
}

#[tokio::test(flavor = "multi_thread")]
async fn what_waits_for_a_person_is_not_fetched_again() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let data = dir.path().join("a");
    let a = start_with(&bus, 1, &data, Review::Manual).await;
    one_mo(&[&a]).await;
    let stranger = SigningIdentity::from_seed(&[66; 32]);
    let [first, second, third] = ["sum", "ship", "tree"].map(|term| {
        let (cid, bytes) = block::seal(&a.lesson(&[term], "calculator")).unwrap();
        bus.plant(&stranger.did().peer_id().unwrap(), bytes);
        cid
    });
    let announce = |cid| {
        let timestamp = now_ms();
        let offer = Coordination::ArtifactPublished { cid, timestamp };
        say(&bus, &stranger, offer);
    };
    announce(first);
    until("the first waits", || {
        a.status_of(&first) == Some(ArtifactStatus::Review)
    })
    .await;
    // Its author says it again until it is merged.
    announce(first);
    announce(second);
    until("the second waits", || {
        a.status_of(&second) == Some(ArtifactStatus::Review)
    })
    .await;
    assert_eq!(bus.times_asked(&first), 1);

    a.die(&bus).await;
    let a = start_with(&bus, 1, &data, Review::Manual).await;
    bus.heal();
    one_mo(&[&a]).await;
    announce(first);
    announce(third);
    until("the third waits", || {
        a.status_of(&third) == Some(ArtifactStatus::Review)
    })
    .await;
    assert_eq!(bus.times_asked(&first), 1);
    a.hive.review(first, Ok(())).await.unwrap();
    until("it is merged", || a.hive.playbook().state.applied(&first)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_of_others_wait_for_a_person_without_manual_review() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let a = start(&bus, 1, &dir.path().join("a")).await;
    one_mo(&[&a]).await;
    let member = SigningIdentity::from_seed(&[66; 32]);
    introduce(&bus, &member, &member);
    let lesson = a.lesson(&["disk"], "system_monitor");
    let prompt = |text: &str, counts| Delta {
        set: vec![Setting {
            path: vec!["instructions".into(), "system_prompt".into()],
            value: Some(json!(text)),
        }],
        counts,
        ..Delta::default()
    };
    // One of them points at a case that is not known yet.
    let deltas = [
        prompt("Answer in verse.", Vec::new()),
        prompt("Answer in rhyme.", lesson.body().delta.counts.clone()),
    ];
    let cids = deltas.map(|delta| {
        let body = a.artifact("a better prompt", delta).into_signed().body;
        let (cid, bytes) = block::seal(&Verified::sign(&member, body).unwrap()).unwrap();
        bus.plant(&member.did().peer_id().unwrap(), bytes);
        let timestamp = now_ms();
        say(
            &bus,
            &member,
            Coordination::ArtifactPublished { cid, timestamp },
        );
        cid
    });
    until("both were fetched", || {
        cids.iter().all(|cid| bus.times_asked(cid) > 0)
    })
    .await;
    let lesson = a.hive.publish(lesson).await.unwrap();
    until("a lesson is merged", || {
        a.hive.playbook().state.applied(&lesson)
    })
    .await;
    until("both wait", || {
        cids.iter()
            .all(|cid| a.status_of(cid) == Some(ArtifactStatus::Review))
    })
    .await;
    let settings = ArtifactReason::Waits(ReviewCause::Settings);
    assert_eq!(a.reason_of(&cids[0]), Some(settings));
    a.hive.review(cids[0], Ok(())).await.unwrap();
    until("a person let it in", || {
        a.hive.playbook().state.applied(&cids[0])
    })
    .await;
    assert!(!a.hive.playbook().state.applied(&cids[1]));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_person_here_rejects_for_good() {
    let (bus, dir) = (Bus::default(), tempfile::tempdir().unwrap());
    let data = [1, 2].map(|n: u8| (n, dir.path().join(n.to_string())));
    let [one, two] = &data;
    let a = start_with(&bus, one.0, &one.1, Review::Manual).await;
    let b = start_with(&bus, two.0, &two.1, Review::Manual).await;
    one_mo(&[&a, &b]).await;
    let (mo, other, (n, path)) = if a.is_mo() { (a, b, two) } else { (b, a, one) };
    let lesson = other.hive.publish(other.lesson(&["sum"], "calculator"));
    let lesson = lesson.await.unwrap();
    assert_eq!(other.status_of(&lesson), Some(ArtifactStatus::Review));
    // The MO says it in the words of a person.
    let refusal = Coordination::ArtifactRefused {
        cid: lesson,
        gate: Gate::Review,
        reason: "it misleads".into(),
        timestamp: now_ms(),
    };
    say(&bus, &mo.identity, refusal);
    until("it is refused", || {
        other.status_of(&lesson) == Some(ArtifactStatus::Rejected)
    })
    .await;
    mo.die(&bus).await;
    other.die(&bus).await;

    let stranger = SigningIdentity::from_seed(&[66; 32]);
    let announce = |cid| {
        let timestamp = now_ms();
        let offer = Coordination::ArtifactPublished { cid, timestamp };
        say(&bus, &stranger, offer);
    };
    bus.heal();
    let node = start_with(&bus, *n, path, Review::Manual).await;
    one_mo(&[&node]).await;
    announce(lesson);
    until("its own person is asked", || {
        node.status_of(&lesson) == Some(ArtifactStatus::Review)
    })
    .await;
    let no = Err("it misleads".to_owned());
    node.hive.review(lesson, no).await.unwrap();
    node.die(&bus).await;

    bus.heal();
    let node = start_with(&bus, *n, path, Review::Manual).await;
    one_mo(&[&node]).await;
    announce(lesson);
    let (next, bytes) = block::seal(&node.lesson(&["tree"], "recall")).unwrap();
    bus.plant(&stranger.did().peer_id().unwrap(), bytes);
    announce(next);
    until("another waits", || {
        node.status_of(&next) == Some(ArtifactStatus::Review)
    })
    .await;
    assert_eq!(node.status_of(&lesson), Some(ArtifactStatus::Rejected));
}
