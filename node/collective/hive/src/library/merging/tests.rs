use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use pagi_macros::dyn_async;
use pagi_playbook::{Bullet, Delta, Evidence, Genesis, evaluation::Suite};

use super::*;

/// What bad lessons say.
const BAD: &str = "guess";

/// A suite that no bad lesson passes. If it ever breaks, it cannot be run with any lesson either.
struct Strict {
    runs: AtomicUsize,
    breaks_after: usize,
}

#[dyn_async]
impl Evaluate for Strict {
    async fn evaluate(
        &self,
        _: Arc<State>,
        candidate: Arc<State>,
    ) -> Result<Report, EvaluateError> {
        let runs = self.runs.fetch_add(1, Relaxed);
        let learned = candidate.bullets().any(|(one, _)| one.text.contains(BAD));
        if runs >= self.breaks_after || (learned && self.breaks_after < usize::MAX) {
            return Err(EvaluateError("it took too long".into()));
        }
        let suite = Suite::parse("{\"goal\":\"sum\",\"tools\":[\"calculator\"]}");
        let suite = suite.map_err(|error| EvaluateError(error.to_string()))?;
        Ok(Report::new(&suite, &[true], &[!learned], 0.0))
    }
}

/// The `n`th lesson of a node.
fn lesson(home: u8, n: usize, word: &str) -> Picked {
    let identity = SigningIdentity::from_seed(&[home; 32]);
    let artifact = Artifact {
        twin_id: "t".into(),
        base: Cid::default(),
        critique: "a lesson".into(),
        delta: Delta {
            bullets: vec![Bullet::new("tips", format!("Lesson {home}.{n}: {word}."))],
            ..Delta::default()
        },
        evidence: Evidence::default(),
        timestamp: 1,
        nonce: String::new(),
    };
    let artifact = Verified::sign(&identity, artifact).unwrap();
    let (cid, bytes) = block::seal(&artifact).unwrap();
    Picked {
        cid,
        home: identity.did().clone(),
        artifact,
        bytes,
    }
}

/// So many bad lessons of one node, and then a good one of each of others.
fn job(bad: usize, others: u8) -> Job {
    let bad = (0..bad).map(|n| lesson(1, n, BAD));
    let good = (2..2 + others).map(|home| lesson(home, 0, "measure"));
    Job {
        office: Office {
            mo: SigningIdentity::from_seed(&[1; 32]).did().clone(),
            term: 1,
            certificate: Cid::default(),
            electorate: Vec::new(),
            voters: Vec::new(),
        },
        picked: bad.chain(good).collect(),
        trial: false,
    }
}

fn founded() -> Arc<State> {
    let genesis = Genesis::from_toml("lab", "version = \"1\"\n").unwrap();
    Arc::new(State::new(&genesis).unwrap())
}

fn strict(breaks_after: usize) -> Strict {
    Strict {
        runs: AtomicUsize::new(0),
        breaks_after,
    }
}

#[tokio::test]
async fn judging_ends_though_nothing_passes_and_gets_somewhere() {
    let (suite, job) = (strict(usize::MAX), job(MAX_MERGED, 0));
    let judged = job.judge(&suite, &founded(), Duration::MAX).await.unwrap();
    assert!(judged.kept.is_empty() && !judged.refused.is_empty());
    assert_eq!(suite.runs.load(Relaxed), MOST_SUITES);
}

#[tokio::test]
async fn one_nodes_bad_lessons_keep_nobody_elses_out() {
    let (suite, job) = (strict(usize::MAX), job(MERGED_OF_ONE, 5));
    let bad = &job.picked[0].home;
    // Nor do they where its first try took all the time there is for it.
    for (patience, refused) in [(Duration::MAX, true), (Duration::ZERO, false)] {
        let judged = job.judge(&suite, &founded(), patience).await.unwrap();
        assert_eq!(judged.kept.len(), 5);
        assert!(judged.kept.iter().all(|one| one.home != *bad));
        assert!(judged.report.is_some());
        assert_eq!(!judged.refused.is_empty(), refused);
        // What is left of them is taken one by one.
        assert_eq!(judged.unjudged, BTreeSet::from([bad.clone()]));
    }
}

#[tokio::test]
async fn a_suite_that_cannot_be_run_any_more_refuses_nothing() {
    // Without them it can be run at first, and not any more when one of them is judged alone.
    let (suite, job) = (strict(2), job(2, 0));
    let judged = job.judge(&suite, &founded(), Duration::MAX).await;
    assert!(matches!(judged, Err(HiveError::Evaluate(_))));
}
