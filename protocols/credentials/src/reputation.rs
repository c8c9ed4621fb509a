//! How much to trust each member. Pure: computes standings from vouches, roots and the time.
//!
//! Trust starts at the node's own roots and flows outwards along vouches. A ring is the set of members at the
//! same distance from the roots. Trust flows only from a nearer ring to a farther one, never within a ring
//! and never back. A member's trust is divided among those it vouches for and shrinks with each step. So:
//!
//! - a member that is not reachable from the roots has no standing, however many vouch for it;
//! - all members that one member brought in together hold no more trust than it passed on, however they vouch
//!   for each other: a closed clique cannot raise its own standing, and a thousand fake identities are worth
//!   one;
//! - nobody gets a higher standing than their best voucher could give them alone: several members fooled by
//!   one fake identity do not raise it above themselves;
//! - a vouch loses weight with age, and has none once it expires.

use std::collections::BTreeMap;

use pagi_messages::Did;
use serde::{Deserialize, Serialize};

/// How trust flows.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Flow {
    /// The fraction of trust that remains after one step, 0 to 1.
    pub passed_on: f64,
    /// The age at which a vouch has half its weight, in seconds.
    pub half_life_s: u64,
    /// Maximum number of steps from the roots over which trust is passed on.
    pub max_rings: usize,
}

impl Default for Flow {
    /// 0.8 per step, a half-life of 90 days, six rings.
    fn default() -> Self {
        Self {
            passed_on: 0.8,
            half_life_s: 90 * 24 * 3600,
            max_rings: 6,
        }
    }
}

/// One member's rating of another, from a verified credential.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Vouch {
    /// The member that gives the rating.
    pub issuer: Did,
    /// The member that is rated.
    pub subject: Did,
    /// The rating, clamped to -1 to 1. A negative score is a warning about the subject.
    pub score: f64,
    /// When it was given, seconds since 1970.
    pub issued_s: u64,
    /// When it ends, seconds since 1970.
    pub until_s: Option<u64>,
}

/// One issuer's contribution to a standing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Share {
    /// Who vouches.
    pub issuer: Did,
    /// The issuer's own standing.
    pub issuer_standing: f64,
    /// The score it gave.
    pub score: f64,
    /// The vouch's age factor, from 1 (new) to 0 (expired).
    pub freshness: f64,
    /// What the vouch adds to the standing, before the standing is capped; negative for a warning.
    pub adds: f64,
}

/// How much a member is trusted, and why.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Standing {
    /// From 0 (a stranger) to 1 (a root).
    pub standing: f64,
    /// Steps from the roots; `None` if the member is not reachable from them.
    pub ring: Option<usize>,
    /// The contributions that make up the standing.
    pub shares: Vec<Share>,
    /// The number of vouches ignored because their issuers are not trusted, or are no nearer to the roots.
    pub ignored: usize,
}

impl Vouch {
    /// The vouch's age factor at `now_s`, from 1 (new) to 0 (expired).
    fn freshness(&self, flow: &Flow, now_s: u64) -> f64 {
        if self.until_s.is_some_and(|until| until < now_s) {
            return 0.0;
        }
        let age = now_s.saturating_sub(self.issued_s) as f64;
        0.5_f64.powf(age / flow.half_life_s.max(1) as f64)
    }

    fn weight(&self, flow: &Flow, now_s: u64) -> f64 {
        if !self.score.is_finite() {
            return 0.0;
        }
        self.score.clamp(-1.0, 1.0) * self.freshness(flow, now_s)
    }
}

/// The standing of every member named in a vouch, at `now_s` (seconds since 1970), as seen from `roots`. Only
/// an issuer's newest vouch for a subject counts, and self-vouches are ignored.
#[must_use]
pub fn standings(
    roots: &[Did],
    vouches: &[Vouch],
    flow: &Flow,
    now_s: u64,
) -> BTreeMap<Did, Standing> {
    let newest = newest_vouches(vouches);
    let mut by_issuer: BTreeMap<&Did, Vec<(&Vouch, f64)>> = BTreeMap::new();
    let mut named: BTreeMap<Did, Standing> = BTreeMap::new();
    for &vouch in &newest {
        named.entry(vouch.subject.clone()).or_default();
        let weight = vouch.weight(flow, now_s);
        if weight != 0.0 {
            by_issuer
                .entry(&vouch.issuer)
                .or_default()
                .push((vouch, weight));
        }
    }
    for root in roots {
        named.insert(
            root.clone(),
            Standing {
                standing: 1.0,
                ring: Some(0),
                ..Standing::default()
            },
        );
    }

    // Process ring by ring: a ring's standings are final before it passes trust on.
    let mut ring: Vec<Did> = roots.to_vec();
    ring.sort();
    ring.dedup();
    for step in 1..=flow.max_rings {
        let mut shares = Vec::new();
        for issuer in &ring {
            let given = by_issuer.get(issuer).map_or(&[][..], Vec::as_slice);
            shares.extend(passed_on_by(issuer, given, &named, step, flow, now_s));
        }
        ring = form_ring(&mut named, shares, step, flow);
    }
    for vouch in newest {
        if let Some(one) = named.get_mut(&vouch.subject)
            && !one.shares.iter().any(|share| share.issuer == vouch.issuer)
        {
            one.ignored += 1;
        }
    }
    named
}

/// The newest vouch of each issuer for each other subject, ordered by issuer and subject.
fn newest_vouches(vouches: &[Vouch]) -> Vec<&Vouch> {
    let mut newest: BTreeMap<(&Did, &Did), &Vouch> = BTreeMap::new();
    for vouch in vouches.iter().filter(|vouch| vouch.issuer != vouch.subject) {
        let place = newest
            .entry((&vouch.issuer, &vouch.subject))
            .or_insert(vouch);
        let newness = |vouch: &Vouch| (vouch.issued_s, vouch.score.to_bits());
        if newness(vouch) > newness(place) {
            *place = vouch;
        }
    }
    newest.into_values().collect()
}

/// What `issuer` passes on to ring `step` by the vouches it has `given`, each with its weight.
fn passed_on_by(
    issuer: &Did,
    given: &[(&Vouch, f64)],
    named: &BTreeMap<Did, Standing>,
    step: usize,
    flow: &Flow,
    now_s: u64,
) -> Vec<(Did, Share)> {
    let held = named.get(issuer).map_or(0.0, |one| one.standing);
    let outward = |vouch: &Vouch| {
        named
            .get(&vouch.subject)
            .is_some_and(|one| one.ring.is_none_or(|ring| ring >= step))
    };
    // If an issuer's weights sum to more than 1 they are normalised, so that it passes on no more than it has.
    let total: f64 = given
        .iter()
        .filter(|(vouch, _)| outward(vouch))
        .map(|(_, weight)| weight.abs())
        .sum();
    let mut shares = Vec::new();
    for (vouch, weight) in given.iter().filter(|(vouch, _)| outward(vouch)) {
        let adds = held * flow.passed_on * weight / total.max(1.0);
        shares.push((
            vouch.subject.clone(),
            Share {
                issuer: issuer.clone(),
                issuer_standing: held,
                score: vouch.score,
                freshness: vouch.freshness(flow, now_s),
                adds,
            },
        ));
    }
    shares
}

/// Hands out `shares` and sets the standing of those whom they bring into ring `step`; returns that ring.
fn form_ring(
    named: &mut BTreeMap<Did, Standing>,
    shares: Vec<(Did, Share)>,
    step: usize,
    flow: &Flow,
) -> Vec<Did> {
    let mut next: Vec<Did> = Vec::new();
    let mut warned: Vec<(Did, Share)> = Vec::new();
    for (subject, share) in shares {
        if share.adds < 0.0 {
            warned.push((subject, share));
            continue;
        }
        // Skip zero shares: one would pin the subject to this ring, so vouches from farther rings would not count.
        if let Some(one) = named.get_mut(&subject).filter(|_| share.adds > 0.0) {
            if one.ring.is_none() {
                one.ring = Some(step);
                next.push(subject);
            }
            one.shares.push(share);
        }
    }
    // A warning only lowers the standing of members of this ring; it never adds a member to the ring.
    for (subject, share) in warned {
        if let Some(one) = named.get_mut(&subject)
            && one.ring == Some(step)
        {
            one.shares.push(share);
        }
    }
    for did in &next {
        if let Some(one) = named.get_mut(did) {
            let sum: f64 = one.shares.iter().map(|share| share.adds).sum();
            let best = one.shares.iter().filter(|share| share.adds > 0.0);
            let best = best.map(|share| share.issuer_standing).fold(0.0, f64::max);
            one.standing = sum.clamp(0.0, best * flow.passed_on);
        }
    }
    next.sort();
    next
}

#[cfg(test)]
mod tests {
    use pagi_messages::SigningIdentity;
    use proptest::prelude::*;

    use super::*;

    const NOW: u64 = 1_800_000_000;

    fn did(n: u16) -> Did {
        let mut seed = [0; 32];
        seed[..2].copy_from_slice(&n.to_be_bytes());
        SigningIdentity::from_seed(&seed).did().clone()
    }

    fn vouch(issuer: u16, subject: u16, score: f64) -> Vouch {
        Vouch {
            issuer: did(issuer),
            subject: did(subject),
            score,
            issued_s: NOW,
            until_s: None,
        }
    }

    fn of(roots: &[u16], vouches: &[Vouch]) -> BTreeMap<Did, Standing> {
        let roots: Vec<Did> = roots.iter().map(|n| did(*n)).collect();
        standings(&roots, vouches, &Flow::default(), NOW)
    }

    #[test]
    fn a_member_without_standing_keeps_nobody_down() {
        let others = [
            // 1 is vouched for and warned of alike.
            vouch(0, 1, 0.5),
            vouch(9, 1, -1.0),
            vouch(0, 2, 0.5),
            vouch(2, 3, 1.0),
            vouch(3, 4, 1.0),
        ];
        let alone = of(&[0, 9], &others);
        assert!(alone[&did(1)].standing == 0.0 && alone[&did(4)].standing > 0.0);
        for score in [-1.0, 1.0] {
            let seen = of(&[0, 9], &[&others[..], &[vouch(1, 4, score)]].concat());
            assert_eq!(seen[&did(4)].standing, alone[&did(4)].standing);
        }
    }

    #[test]
    fn trust_flows_outwards_and_is_explained() {
        let seen = of(
            &[0],
            &[
                vouch(0, 1, 1.0),
                vouch(1, 2, 0.5),
                vouch(2, 1, 1.0),
                vouch(9, 2, 1.0),
                vouch(2, 2, 1.0),
            ],
        );
        let (one, two) = (&seen[&did(1)], &seen[&did(2)]);
        assert!((one.standing - 0.8).abs() < 1e-9 && one.ring == Some(1));
        assert!((two.standing - 0.32).abs() < 1e-9 && two.ring == Some(2));
        // From farther out nothing flows back, and a stranger's word is none.
        assert_eq!((one.shares.len(), one.ignored), (1, 1));
        assert_eq!((two.shares[0].issuer.clone(), two.ignored), (did(1), 1));
        assert_eq!(seen[&did(0)].standing, 1.0);
        assert!(!seen.contains_key(&did(9)));
    }

    #[test]
    fn vouches_age_end_are_replaced_and_warn() {
        let old = Vouch {
            issued_s: NOW - Flow::default().half_life_s,
            ..vouch(0, 1, 1.0)
        };
        assert!((of(&[0], std::slice::from_ref(&old))[&did(1)].standing - 0.4).abs() < 1e-9);
        let over = Vouch {
            until_s: Some(NOW - 1),
            ..vouch(0, 1, 1.0)
        };
        assert_eq!(of(&[0], &[over])[&did(1)].standing, 0.0);
        // The newer word of one issuer counts alone.
        let seen = of(&[0], &[old, vouch(0, 1, 0.0)]);
        assert_eq!(seen[&did(1)].standing, 0.0);
        // A warning takes from what others gave, and brings nobody in.
        let seen = of(
            &[0, 5],
            &[vouch(0, 1, 0.5), vouch(5, 1, -1.0), vouch(5, 2, -1.0)],
        );
        assert_eq!(seen[&did(1)].standing, 0.0);
        assert_eq!((seen[&did(2)].standing, seen[&did(2)].ring), (0.0, None));
        let odd = of(&[0], &[vouch(0, 1, f64::NAN), vouch(0, 2, 1e300)]);
        assert_eq!((odd[&did(1)].standing, odd[&did(2)].standing), (0.0, 0.8));
    }

    #[test]
    fn a_thousand_who_vouch_for_each_other_are_worth_what_one_brought_in() {
        let mut vouches: Vec<Vouch> = (1..=20).map(|n| vouch(0, n, 0.9)).collect();
        for n in 100u16..1_100 {
            for step in [1, 7, 31] {
                vouches.push(vouch(n, 100 + (n - 100 + step) % 1_000, 1.0));
            }
        }
        let fakes = |seen: &BTreeMap<Did, Standing>| -> (f64, f64) {
            let each = (100..1_100).map(|n| seen[&did(n)].standing);
            (each.clone().fold(0.0, f64::max), each.sum())
        };
        let honest = |seen: &BTreeMap<Did, Standing>| {
            (1..=20)
                .map(|n| seen[&did(n)].standing)
                .fold(f64::MAX, f64::min)
        };
        let seen = of(&[0], &vouches);
        assert_eq!(fakes(&seen), (0.0, 0.0));
        assert!(honest(&seen) > 0.03);
        // One honest member is taken in by one of them, and by fifty.
        for attacks in [1u16, 50] {
            let mut taken_in = vouches.clone();
            taken_in.extend((0..attacks).map(|n| vouch(1, 100 + n * 20, 0.9)));
            let seen = of(&[0], &taken_in);
            let (best, sum) = fakes(&seen);
            assert!(best < honest(&seen), "{best} {}", honest(&seen));
            // Five rings of 0.8 each of what the one holds.
            assert!(sum < 4.0 * seen[&did(1)].standing, "{sum}");
        }
        // Several are taken in by the same one.
        for fooled in [2u16, 20] {
            let mut taken_in = vouches.clone();
            taken_in.extend((1..=fooled).map(|n| vouch(n, 100, 1.0)));
            let seen = of(&[0], &taken_in);
            let (best, _) = fakes(&seen);
            assert!(best < honest(&seen), "{fooled}: {best} {}", honest(&seen));
        }
    }

    proptest! {
        #[test]
        fn a_clique_is_bounded_by_its_sponsor_whatever_it_says(
            inside in proptest::collection::vec((10u16..30, 10u16..30, 0.0f64..1.0), 0..200),
            score in 0.1f64..1.0,
        ) {
            let mut vouches = vec![vouch(0, 1, 1.0), vouch(1, 10, score)];
            vouches.extend(inside.iter().map(|(a, b, score)| vouch(*a, *b, *score)));
            let seen = of(&[0], &vouches);
            let bound = 0.8 * seen[&did(1)].standing * score + 1e-9;
            for n in 10..30 {
                if let Some(one) = seen.get(&did(n)) {
                    prop_assert!(one.standing <= bound, "{n}: {} > {bound}", one.standing);
                }
            }
            let mut turned = vouches.clone();
            turned.reverse();
            let again = of(&[0], &turned);
            for (did, one) in &seen {
                prop_assert!((one.standing - again[did].standing).abs() < 1e-9);
            }
        }
    }
}
