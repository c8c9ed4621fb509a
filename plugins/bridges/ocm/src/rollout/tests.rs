use super::*;
use crate::work::Nodes;

const TIMING: Timing = Timing {
    watch_ms: 10_000,
    timeout_ms: 30_000,
};

fn playbook(name: &str) -> Playbook {
    Playbook {
        cid: name.into(),
        toml: format!("name = '{name}'"),
    }
}

fn work(playbook: Playbook, health: Health) -> Work {
    Work {
        version: None,
        ours: true,
        playbook: Some(playbook),
        wanted: None,
        nodes: None,
        health,
    }
}

fn waiting() -> Health {
    Health::Waiting(String::new())
}

/// A hub in simulated time. Of its clusters, a third has no playbook and the others one of two.
struct World {
    rollout: Rollout,
    watch: Watch,
    works: Works,
    at_first: Works,
    now_ms: u64,
}

impl World {
    fn new(clusters: usize) -> Self {
        let names: Vec<String> = (0..clusters).map(|n| format!("c{n:02}")).collect();
        let had = [Some("a"), None, Some("b")].into_iter().cycle();
        let works: Works = (names.iter().zip(had))
            .filter_map(|(name, had)| Some((name.clone(), work(playbook(had?), Health::Healthy))))
            .collect();
        Self {
            rollout: Rollout::new("hub", playbook("new"), &names, &works, TIMING).unwrap(),
            watch: Watch::default(),
            at_first: works.clone(),
            works,
            now_ms: 0,
        }
    }

    /// One second, in which at most `arriving` writes arrive, and their clusters answer with `health`.
    fn second(&mut self, arriving: usize, health: &Health) {
        self.now_ms += 1000;
        let changes = self.rollout.step(&mut self.watch, &self.works, self.now_ms);
        for Change { cluster, playbook } in changes.into_iter().take(arriving) {
            match playbook {
                Some(playbook) => self.works.insert(cluster, work(playbook, health.clone())),
                None => self.works.remove(&cluster),
            };
        }
    }

    fn run(&mut self, seconds: usize, health: &Health) -> Stage {
        (0..seconds).for_each(|_| self.second(usize::MAX, health));
        self.rollout.stage
    }

    fn restart(&mut self) {
        let stored = serde_json::to_string(&self.rollout).unwrap();
        self.rollout = serde_json::from_str(&stored).unwrap();
        self.watch = Watch::default();
    }

    fn report(&mut self, cluster: &str, health: Health) {
        self.works.get_mut(cluster).unwrap().health = health;
    }

    fn updated(&self) -> usize {
        let new = Some(playbook("new"));
        self.works.values().filter(|w| w.playbook == new).count()
    }
}

#[test]
fn a_tenth_comes_first_and_the_rest_only_after_the_watch() {
    for (clusters, first) in [(1, 1), (2, 1), (10, 1), (11, 2), (40, 4)] {
        let mut world = World::new(clusters);
        assert_eq!(world.run(11, &Health::Healthy), Stage::Canary);
        assert_eq!(world.updated(), first);
        let next = if clusters == 1 {
            Stage::Done
        } else {
            Stage::All
        };
        assert_eq!(world.run(11, &Health::Healthy), next);
        assert_eq!(world.run(1, &Health::Healthy), Stage::Done);
        assert_eq!(world.updated(), clusters);
    }
}

#[test]
fn whenever_health_falls_each_cluster_gets_back_what_it_had() {
    for fall_at in 2..25 {
        for (health, restarts) in [(waiting(), true), (Health::Failed(String::new()), false)] {
            let mut world = World::new(20);
            // Writes are slow, so health also falls while a stage is half written.
            (0..fall_at).for_each(|_| world.second(3, &Health::Healthy));
            world.report("c00", health);
            for _ in 0..25 {
                if restarts {
                    world.restart();
                }
                world.second(1, &Health::Healthy);
            }
            assert_eq!(world.rollout.stage, Stage::RolledBack, "{fall_at}");
            assert_eq!(world.works, world.at_first, "{fall_at}");
        }
    }
}

#[test]
fn a_slow_cluster_has_until_the_timeout() {
    let mut silent = World::new(10);
    assert_eq!(silent.run(30, &waiting()), Stage::Canary);
    assert_eq!(silent.run(2, &Health::Healthy), Stage::RolledBack);
    assert_eq!(silent.works, silent.at_first);

    let mut slow = World::new(10);
    slow.run(30, &waiting());
    slow.report("c00", Health::Healthy);
    assert_eq!(slow.run(10, &Health::Healthy), Stage::Canary);
    assert_eq!(slow.run(1, &Health::Healthy), Stage::All);
}

#[test]
fn time_without_a_look_neither_passes_nor_fails_a_stage() {
    for health in [Health::Healthy, waiting()] {
        let mut world = World::new(10);
        world.run(3, &health);
        world.now_ms += 3_600_000;
        assert_eq!(world.run(1, &health), Stage::Canary);
    }
}

#[test]
fn a_change_by_somebody_else_is_never_overwritten() {
    for (cluster, theirs) in [("c00", "theirs"), ("c00", "a"), ("c05", "theirs")] {
        let mut world = World::new(10);
        world.run(3, &Health::Healthy);
        let theirs = work(playbook(theirs), Health::Healthy);
        world.works.insert(cluster.into(), theirs.clone());
        world.at_first.insert(cluster.into(), theirs);
        assert_eq!(world.run(20, &Health::Healthy), Stage::RolledBack);
        assert_eq!(world.works, world.at_first);
    }
}

#[test]
fn clusters_that_have_it_are_left_out_and_those_with_nodes_come_first() {
    let names = ["a", "b", "c"].map(String::from);
    let mut with_nodes = work(playbook("old"), Health::Healthy);
    with_nodes.nodes = Some(Nodes {
        replicas: 1,
        ready: 1,
    });
    let has_it = work(playbook("new"), Health::Healthy);
    let works = Works::from([("a".into(), has_it), ("c".into(), with_nodes)]);
    let to = |names| Rollout::new("hub", playbook("new"), names, &works, TIMING);
    let targets = to(&names).unwrap().targets;
    assert!(targets.iter().map(|one| &one.cluster).eq(["c", "b"]));
    assert_eq!(to(&names[..1]), None);
}
