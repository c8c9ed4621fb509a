//! Canary rollout: artifacts are tried on a cohort before they are merged. Pure.
//!
//! The MO opens a trial ([`Trial::open`]). Nodes whose hash for the trial is at most the trial's `bar` form the
//! cohort. They apply the artifacts on top of the playbook until the trial ends; the rest do not. Every node
//! sends a signed report of its goal outcomes before and during the trial. The MO compares how much the success
//! rate *changed* in the cohort and in the rest, so that a cohort with harder goals does not count against the
//! artifacts. It then decides [`Verdict::Promote`] or [`Verdict::Revert`]. Nothing has been merged at that
//! point, so reverting just drops the artifacts.
//!
//! Reports cannot be verified, so no single one decides. The cohort must do worse even with any one node left
//! out, on either side. An early verdict needs reports from three cohort nodes.
//!
//! A swarm of fewer than [`Config::min_swarm`] nodes runs no trial, because a cohort of one or two nodes proves
//! nothing. The gates and the task suite then decide alone.

use std::collections::{BTreeMap, BTreeSet};

use cid::Cid;
use pagi_messages::{
    Did,
    content::{ContentError, cid_of, to_dag_cbor},
};
use serde::{Deserialize, Serialize};

/// How trials are run. Times are milliseconds.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// The fraction of the swarm that tries artifacts, 0 to 1.
    pub share: f64,
    /// Minimum number of live nodes for a trial.
    pub min_swarm: usize,
    /// The smallest cohort.
    pub min_cohort: usize,
    /// Goals that must have ended in the cohort, and in the rest, for a comparison.
    pub min_outcomes: u32,
    /// How long a trial runs; where too few goals ended, up to twice as long.
    pub window_ms: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            share: 0.1,
            min_swarm: 30,
            min_cohort: 3,
            min_outcomes: 20,
            window_ms: 10 * 60_000,
        }
    }
}

/// Maximum number of goals counted per node, so that no single node dominates the cohort.
pub const MOST_OF_ONE: u32 = 20;
/// The trial ends at once if the cohort is this many standard errors worse than the rest.
const CLEARLY_WORSE: f64 = 3.0;
/// Standard errors by which the cohort must be worse for a revert once the window has passed. This is low
/// because the score leaves out the node whose report is most against the artifacts.
const WORSE: f64 = 1.0;
/// Minimum number of cohort nodes that must report before an early verdict (all, in a smaller cohort).
const FEWEST: usize = 3;

/// How goals ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcomes {
    /// Goals that were reached.
    pub reached: u32,
    /// Goals that were not.
    pub failed: u32,
}

impl Outcomes {
    /// The total number of goals.
    #[must_use]
    pub fn total(&self) -> u32 {
        self.reached.saturating_add(self.failed)
    }

    /// Counts one goal.
    pub fn count(&mut self, reached: bool) {
        let of = if reached {
            &mut self.reached
        } else {
            &mut self.failed
        };
        *of = of.saturating_add(1);
    }
}

/// What a trial is about, as the MO announces it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The trial's id.
    pub id: Cid,
    /// What is tried.
    pub artifacts: Vec<Cid>,
    /// The highest [`draw`] of the cohort.
    pub bar: u32,
    /// When it ends at the latest, milliseconds since the Unix epoch.
    pub until_ms: u64,
}

impl Offer {
    /// Whether `node` is in the cohort.
    #[must_use]
    pub fn is_cohort(&self, node: &Did) -> bool {
        draw(&self.id, node) <= self.bar
    }
}

/// A pseudo-random number for `node`, different in each trial: the first four bytes of a SHA-256 hash.
#[must_use]
pub fn draw(trial: &Cid, node: &Did) -> u32 {
    let hash = cid_of(&[trial.to_bytes().as_slice(), node.to_string().as_bytes()].concat());
    let mut first = [0; 4];
    for (to, from) in first.iter_mut().zip(hash.hash().digest()) {
        *to = *from;
    }
    u32::from_be_bytes(first)
}

/// A node's report on a trial.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Its goal outcomes before the trial.
    pub before: Outcomes,
    /// Its goal outcomes since the trial began.
    pub since: Outcomes,
}

/// One side of a trial.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Arm {
    /// Nodes that reported goals.
    pub nodes: u32,
    /// Success rate before the trial, if known.
    pub before: Option<f64>,
    /// Success rate since the trial began.
    pub since: Option<f64>,
    /// Goals counted since the trial began.
    pub goals: u32,
}

/// Both sides.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Comparison {
    /// The nodes that tried the artifacts.
    pub cohort: Arm,
    /// The other nodes.
    pub rest: Arm,
    /// By how many standard errors the cohort did worse, leaving out the node that contributes most to that.
    /// `None` if too few goals ended.
    pub worse: Option<f64>,
}

/// Where a trial stands.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Verdict {
    /// Ask again at this time, or when a report comes.
    Wait(u64),
    /// No harm was seen.
    Promote(Comparison),
    /// The cohort does worse.
    Revert(Comparison),
}

/// A trial, as its MO keeps it.
#[derive(Clone, Debug)]
pub struct Trial {
    config: Config,
    offer: Offer,
    /// How many nodes the cohort has.
    cohort: usize,
    half_ms: u64,
    live: BTreeSet<Did>,
    reports: BTreeMap<Did, Report>,
}

impl Trial {
    /// Opens a trial of `artifacts` among the `live` nodes. None where the swarm is too small for one.
    ///
    /// # Errors
    /// [`ContentError`] if the trial's id cannot be computed.
    pub fn open(
        config: &Config,
        mo: &Did,
        artifacts: Vec<Cid>,
        live: &BTreeSet<Did>,
        now_ms: u64,
    ) -> Result<Option<Self>, ContentError> {
        if live.len() < config.min_swarm || artifacts.is_empty() {
            return Ok(None);
        }
        let named: Vec<String> = artifacts.iter().map(ToString::to_string).collect();
        let id = cid_of(&to_dag_cbor(&("canary", mo, &named, now_ms))?);
        let wanted = (config.share * live.len() as f64).ceil() as usize;
        // Leave enough nodes outside the cohort to compare with.
        let size = wanted
            .max(config.min_cohort)
            .clamp(1, live.len().div_ceil(2));
        let mut lots: Vec<u32> = live.iter().map(|node| draw(&id, node)).collect();
        lots.sort_unstable();
        let Some(bar) = lots.get(size - 1).copied() else {
            return Ok(None);
        };
        let window = config.window_ms;
        Ok(Some(Self {
            config: config.clone(),
            offer: Offer {
                id,
                artifacts,
                bar,
                until_ms: now_ms.saturating_add(window.saturating_mul(2)),
            },
            cohort: size,
            half_ms: now_ms.saturating_add(window),
            live: live.clone(),
            reports: BTreeMap::new(),
        }))
    }

    /// The offer that is announced to the swarm.
    #[must_use]
    pub fn offer(&self) -> &Offer {
        &self.offer
    }

    /// Records a node's report, replacing its previous one. Ignores nodes that were not live when the trial
    /// began. Returns whether the report was recorded.
    pub fn report(&mut self, trial: &Cid, node: &Did, report: Report) -> bool {
        let known = *trial == self.offer.id && self.live.contains(node);
        if known {
            self.reports.insert(node.clone(), report);
        }
        known
    }

    /// Whether to go on, promote or revert.
    #[must_use]
    pub fn verdict(&self, now_ms: u64) -> Verdict {
        let comparison = self.compare();
        let ended = now_ms >= self.offer.until_ms;
        let spoken = comparison.cohort.nodes as usize;
        let heard = ended || spoken >= FEWEST.min(self.cohort);
        match comparison.worse.filter(|_| heard) {
            Some(worse) if worse >= CLEARLY_WORSE => Verdict::Revert(comparison),
            Some(worse) if now_ms >= self.half_ms && worse >= WORSE => Verdict::Revert(comparison),
            Some(_) if now_ms >= self.half_ms => Verdict::Promote(comparison),
            // Too few goals to compare. The artifacts already passed the gates and the suite.
            None if ended => Verdict::Promote(comparison),
            _ if now_ms < self.half_ms => Verdict::Wait(self.half_ms),
            _ => Verdict::Wait(self.offer.until_ms),
        }
    }

    /// Compares both sides using the reports so far.
    #[must_use]
    pub fn compare(&self) -> Comparison {
        let (mut cohort, mut rest) = (Sum::default(), Sum::default());
        let mut spoken = Vec::new();
        for (node, report) in &self.reports {
            let tries = self.offer.is_cohort(node);
            let side = if tries { &mut cohort } else { &mut rest };
            side.add(report);
            spoken.push((tries, report));
        }
        Comparison {
            cohort: cohort.arm(),
            rest: rest.arm(),
            worse: self.worse(&cohort, &rest, &spoken),
        }
    }

    /// By how many standard errors the cohort did worse: the minimum when any one report is left out. `spoken`
    /// pairs each report with whether its node is in the cohort.
    fn worse(&self, cohort: &Sum, rest: &Sum, spoken: &[(bool, &Report)]) -> Option<f64> {
        let least = f64::from(self.config.min_outcomes.max(1));
        if cohort.since.goals < least || rest.since.goals < least {
            return None;
        }
        let mut worse = cohort.worse_than(rest, least);
        for &(tries, report) in spoken.iter().filter(|(_, one)| one.since.total() > 0) {
            let (side, nodes) = match tries {
                true => (cohort, self.cohort),
                false => (rest, self.live.len().saturating_sub(self.cohort)),
            };
            if nodes == 1 {
                // This is the only node on its side.
                continue;
            }
            let others = side.without(report);
            // Without any one node, half of the required goals must remain.
            if others.since.goals * 2.0 < least {
                return None;
            }
            worse = worse.min(match tries {
                true => others.worse_than(rest, least),
                false => cohort.worse_than(&others, least),
            });
        }
        Some(worse)
    }
}

/// Goals of several nodes, each node's share capped.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    reached: f64,
    goals: f64,
}

impl Tally {
    /// The goals of one node.
    fn of(outcomes: Outcomes) -> Self {
        let goals = f64::from(outcomes.total().min(MOST_OF_ONE));
        let all = f64::from(outcomes.total().max(1));
        Self {
            reached: goals * f64::from(outcomes.reached) / all,
            goals,
        }
    }

    fn plus(self, other: Self) -> Self {
        Self {
            reached: self.reached + other.reached,
            goals: self.goals + other.goals,
        }
    }

    fn less(self, other: Self) -> Self {
        Self {
            reached: (self.reached - other.reached).max(0.0),
            goals: self.goals - other.goals,
        }
    }

    fn rate(&self) -> f64 {
        if self.goals > 0.0 {
            self.reached / self.goals
        } else {
            0.0
        }
    }

    /// Variance of the rate. One success and one failure are added, so that a streak never has zero variance.
    fn variance(&self) -> f64 {
        let p = (self.reached + 1.0) / (self.goals + 2.0);
        p * (1.0 - p) / self.goals.max(1.0)
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Sum {
    nodes: u32,
    before: Tally,
    since: Tally,
}

impl Sum {
    fn add(&mut self, report: &Report) {
        if report.since.total() > 0 {
            self.nodes = self.nodes.saturating_add(1);
            self.before = self.before.plus(Tally::of(report.before));
            self.since = self.since.plus(Tally::of(report.since));
        }
    }

    /// This sum without `report`, which must have been added before.
    fn without(&self, report: &Report) -> Self {
        Self {
            nodes: self.nodes.saturating_sub(1),
            before: self.before.less(Tally::of(report.before)),
            since: self.since.less(Tally::of(report.since)),
        }
    }

    /// By how many standard errors this side did worse than `rest`. If either side has fewer than half of
    /// `least` goals from before the trial, only the rates during the trial are compared.
    fn worse_than(&self, rest: &Self, least: f64) -> f64 {
        let past = self.before.goals.min(rest.before.goals) * 2.0 >= least;
        let change = |side: &Self| side.since.rate() - if past { side.before.rate() } else { 0.0 };
        let spread =
            |side: &Self| side.since.variance() + if past { side.before.variance() } else { 0.0 };
        let error = (spread(self) + spread(rest)).sqrt();
        (change(rest) - change(self)) / error.max(f64::MIN_POSITIVE)
    }

    fn arm(&self) -> Arm {
        let share = |tally: &Tally| (tally.goals > 0.0).then(|| tally.rate());
        Arm {
            nodes: self.nodes,
            before: share(&self.before),
            since: share(&self.since),
            goals: self.since.goals as u32,
        }
    }
}

#[cfg(test)]
mod tests {
    use pagi_messages::SigningIdentity;
    use proptest::prelude::*;

    use super::*;

    fn nodes(n: u8) -> BTreeSet<Did> {
        (0..n)
            .map(|n| SigningIdentity::from_seed(&[n; 32]).did().clone())
            .collect()
    }

    fn open(n: u8) -> Option<Trial> {
        let live = nodes(n);
        let mo = live.first().unwrap().clone();
        Trial::open(&Config::default(), &mo, vec![cid_of(b"a")], &live, 1000).unwrap()
    }

    fn outcomes(reached: u32, failed: u32) -> Outcomes {
        Outcomes { reached, failed }
    }

    fn say(trial: &mut Trial, cohort: Report, rest: Report) {
        let (offer, live) = (trial.offer.clone(), trial.live.clone());
        for node in &live {
            let one = if offer.is_cohort(node) { cohort } else { rest };
            assert!(trial.report(&offer.id, node, one));
        }
    }

    #[test]
    fn a_small_swarm_tries_nothing() {
        assert!(open(29).is_none());
        let trial = open(30).unwrap();
        let cohort = trial.live.iter().filter(|node| trial.offer.is_cohort(node));
        assert_eq!(cohort.count(), 3);
    }

    #[test]
    fn what_harms_is_reverted_and_what_does_not_is_promoted() {
        let usual = Report {
            before: outcomes(16, 4),
            since: outcomes(16, 4),
        };
        let harmed = Report {
            before: outcomes(16, 4),
            since: outcomes(4, 16),
        };
        let mut trial = open(30).unwrap();
        say(&mut trial, harmed, usual);
        // So much harm does not wait for the end.
        assert!(matches!(trial.verdict(1001), Verdict::Revert(_)));
        let mut trial = open(30).unwrap();
        say(&mut trial, usual, usual);
        let half = 1000 + Config::default().window_ms;
        assert_eq!(trial.verdict(1001), Verdict::Wait(half));
        assert!(matches!(trial.verdict(half), Verdict::Promote(_)));
    }

    #[test]
    fn one_node_of_the_cohort_decides_nothing() {
        let usual = Report {
            before: outcomes(16, 4),
            since: outcomes(16, 4),
        };
        let lie = Report {
            before: outcomes(20, 0),
            since: outcomes(0, 20),
        };
        let window = Config::default().window_ms;
        for n in [30, 60] {
            let mut trial = open(n).unwrap();
            let (offer, live) = (trial.offer.clone(), trial.live.clone());
            let liar = live.iter().find(|node| offer.is_cohort(node)).unwrap();
            // Nobody else of the cohort has had a goal yet.
            say(&mut trial, Report::default(), usual);
            trial.report(&offer.id, liar, lie);
            assert!(matches!(trial.verdict(1001), Verdict::Wait(_)));
            let end = 1000 + 2 * window;
            assert!(matches!(trial.verdict(end), Verdict::Promote(_)));
            say(&mut trial, usual, usual);
            trial.report(&offer.id, liar, lie);
            assert!(matches!(trial.verdict(1001), Verdict::Wait(_)));
            assert!(matches!(trial.verdict(1000 + window), Verdict::Promote(_)));
        }
    }

    #[test]
    fn nor_does_one_node_of_the_rest() {
        let usual = Report {
            before: outcomes(16, 4),
            since: outcomes(16, 4),
        };
        // It says that everybody but the cohort does better now.
        let lie = Report {
            before: outcomes(0, 20),
            since: outcomes(20, 0),
        };
        let mut trial = open(30).unwrap();
        let (offer, live) = (trial.offer.clone(), trial.live.clone());
        say(&mut trial, usual, Report::default());
        let rest = live.iter().filter(|node| !offer.is_cohort(node));
        for (node, report) in rest.zip([usual, usual, lie]) {
            trial.report(&offer.id, node, report);
        }
        let half = 1000 + Config::default().window_ms;
        assert!(matches!(trial.verdict(half), Verdict::Promote(_)));
    }

    #[test]
    fn what_two_of_a_small_cohort_say_is_enough_at_the_end() {
        let usual = Report {
            before: outcomes(16, 4),
            since: outcomes(16, 4),
        };
        let harmed = Report {
            since: outcomes(4, 16),
            ..usual
        };
        let mut trial = open(30).unwrap();
        let (offer, live) = (trial.offer.clone(), trial.live.clone());
        let silent = live.iter().find(|node| offer.is_cohort(node)).unwrap();
        say(&mut trial, harmed, usual);
        trial.report(&offer.id, silent, Report::default());
        let end = 1000 + 2 * Config::default().window_ms;
        assert_eq!(trial.verdict(end - 1), Verdict::Wait(end));
        assert!(matches!(trial.verdict(end), Verdict::Revert(_)));
    }

    #[test]
    fn harder_goals_are_no_harm() {
        // The cohort reaches little, but no less than before.
        let hard = Report {
            before: outcomes(4, 16),
            since: outcomes(4, 16),
        };
        let easy = Report {
            before: outcomes(19, 1),
            since: outcomes(19, 1),
        };
        let mut trial = open(40).unwrap();
        say(&mut trial, hard, easy);
        let half = 1000 + Config::default().window_ms;
        assert!(matches!(trial.verdict(half), Verdict::Promote(_)));
    }

    #[test]
    fn without_goals_a_trial_ends_at_last() {
        let trial = open(35).unwrap();
        let window = Config::default().window_ms;
        let end = 1000 + 2 * window;
        assert_eq!(trial.verdict(1000 + window), Verdict::Wait(end));
        let Verdict::Promote(comparison) = trial.verdict(end) else {
            panic!("not promoted")
        };
        assert_eq!(comparison.worse, None);
    }

    #[test]
    fn strangers_and_other_trials_have_no_say() {
        let mut trial = open(30).unwrap();
        let stranger = SigningIdentity::from_seed(&[200; 32]).did().clone();
        let report = Report::default();
        let id = trial.offer.id;
        assert!(!trial.report(&id, &stranger, report));
        let one = trial.live.first().unwrap().clone();
        assert!(!trial.report(&cid_of(b"other"), &one, report));
    }

    proptest! {
        #[test]
        fn the_cohort_is_as_large_as_it_should_be(n in 30u8..120, seed in any::<u64>()) {
            let live = nodes(n);
            let mo = live.first().unwrap().clone();
            let artifacts = vec![cid_of(&seed.to_be_bytes())];
            let trial = Trial::open(&Config::default(), &mo, artifacts, &live, seed).unwrap().unwrap();
            let cohort = live.iter().filter(|node| trial.offer.is_cohort(node)).count();
            prop_assert_eq!(cohort, usize::from(n).div_ceil(10).max(3));
        }

        #[test]
        fn one_node_cannot_speak_for_many(reached in 0u32..u32::MAX, failed in 0u32..u32::MAX) {
            let mut trial = open(30).unwrap();
            let (offer, live) = (trial.offer.clone(), trial.live.clone());
            let one = live.iter().find(|node| offer.is_cohort(node)).unwrap();
            let report = Report { before: Outcomes::default(), since: outcomes(reached, failed) };
            trial.report(&offer.id, one, report);
            prop_assert!(trial.compare().cohort.goals <= MOST_OF_ONE);
        }
    }
}
