//! The members this node believes alive, and their rank.

use std::{collections::BTreeSet, sync::Arc};

use pagi_messages::Did;

use crate::roster::{Place, Ranking, Roster};

/// The live view: this node, the members its driver reports, and the MO it follows. Members whose lease
/// expired are excluded until they show activity again.
#[derive(Clone, Debug)]
pub struct View {
    me: Did,
    /// Whether this node's own reputation was reported.
    rated: bool,
    /// This node and the reported members. May be shared, so it is copied on write.
    roster: Arc<Roster>,
    /// Roster members whose lease expired.
    silent: BTreeSet<Did>,
    followed: Option<Did>,
    /// Whether the followed MO counts as live although it is silent or not in the roster.
    guest: bool,
}

impl View {
    /// A view that contains only `me`. Until its own reputation is reported, a node ranks itself with the
    /// highest reputation it knows.
    #[must_use]
    pub fn new(me: Did) -> Self {
        Self {
            roster: Arc::new(Roster::from_iter([(me.clone(), 0)])),
            silent: BTreeSet::new(),
            followed: None,
            guest: false,
            rated: false,
            me,
        }
    }

    /// Notes that `did` is alive. True where it was not in the view before.
    pub fn seen(&mut self, did: Did, reputation: u32) -> bool {
        self.rated |= did == self.me;
        let known = self.roster.reputation(&did);
        let news = self.silent.remove(&did) || known.is_none();
        if known != Some(reputation) {
            Arc::make_mut(&mut self.roster).insert(did, reputation);
        }
        self.look_for_guest();
        news
    }

    /// Removes `did` from the view. This node itself is never removed.
    pub fn lost(&mut self, did: &Did) {
        if *did != self.me && self.roster.contains(did) {
            Arc::make_mut(&mut self.roster).remove(did);
            self.silent.remove(did);
            self.look_for_guest();
        }
    }

    /// Replaces the live members with those of `roster`, plus this node.
    pub(crate) fn replace(&mut self, mut roster: Arc<Roster>) {
        if roster.contains(&self.me) {
            self.rated = true;
        } else {
            let mine = self.roster.reputation(&self.me).unwrap_or(0);
            Arc::make_mut(&mut roster).insert(self.me.clone(), mine);
        }
        self.roster = roster;
        self.silent.clear();
        self.look_for_guest();
    }

    /// Whether `roster` has members that are not in the view.
    pub(crate) fn lacks_any(&self, roster: &Arc<Roster>) -> bool {
        let same = Arc::ptr_eq(&self.roster, roster) && self.silent.is_empty();
        !same && roster.dids().any(|did| !self.is_listed(did))
    }

    /// Notes that something `did` signed arrived just now.
    pub(crate) fn heard(&mut self, did: &Did) {
        if self.silent.remove(did) {
            self.look_for_guest();
        }
    }

    /// Excludes `did` until it is reported alive or a message from it arrives.
    pub(crate) fn fell_silent(&mut self, did: &Did) {
        if *did != self.me && self.roster.contains(did) {
            self.silent.insert(did.clone());
            self.look_for_guest();
        }
    }

    /// The MO this node follows counts as alive, whether it was reported or not.
    pub(crate) fn follow(&mut self, mo: Option<&Did>) {
        self.followed = mo.filter(|mo| **mo != self.me).cloned();
        self.look_for_guest();
    }

    fn look_for_guest(&mut self) {
        self.guest = self.followed.as_ref().is_some_and(|mo| !self.is_listed(mo));
    }

    /// Whether `did` was reported and has not fallen silent.
    fn is_listed(&self, did: &Did) -> bool {
        !self.silent.contains(did) && self.roster.contains(did)
    }

    /// Whether `did` is in the live view.
    #[must_use]
    pub fn contains(&self, did: &Did) -> bool {
        self.followed.as_ref() == Some(did) || self.is_listed(did)
    }

    /// How many are in the live view, this node included; at least 1.
    #[must_use]
    pub fn len(&self) -> usize {
        self.roster.len() - self.silent.len() + usize::from(self.guest)
    }

    /// Never true: this node is always in its own view.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        false
    }

    /// How many of `dids` are in the live view.
    pub fn count<'a>(&self, dids: impl Iterator<Item = &'a Did>) -> usize {
        dids.filter(|did| self.contains(did)).count()
    }

    /// The live view in ascending order of DID.
    #[must_use]
    pub fn live(&self) -> Vec<Did> {
        let listed = self.roster.dids().filter(|did| !self.silent.contains(*did));
        let guest = self.followed.iter().filter(|_| self.guest);
        let mut live: Vec<Did> = listed.chain(guest).cloned().collect();
        live.sort_unstable();
        live
    }

    /// The live view by rank for `term`, best first: members with at least `min_reputation` before the
    /// others, then higher reputation, then the lower SHA-256 of term and DID. The hash breaks ties
    /// differently in every term.
    #[must_use]
    pub fn ranked(&self, term: u64, min_reputation: u32) -> Vec<Did> {
        self.best(term, usize::MAX, min_reputation)
    }

    /// The electorate for `term`: the best `max` by rank, in ascending order of DID.
    #[must_use]
    pub fn electorate(&self, term: u64, max: usize, min_reputation: u32) -> Vec<Did> {
        let mut electorate = self.best(term, max, min_reputation);
        electorate.sort_unstable();
        electorate
    }

    fn best(&self, term: u64, max: usize, min_reputation: u32) -> Vec<Did> {
        let ranking = self.roster.ranking(term, min_reputation);
        let apart = [Some(self.my_place(&ranking)), self.guest_place(&ranking)];
        let listed = ranking
            .places
            .iter()
            .filter(|place| place.did != self.me && !self.silent.contains(&place.did));
        let mut best: Vec<&Place> = listed.take(max).chain(apart.iter().flatten()).collect();
        best.sort_unstable();
        best.truncate(max);
        best.into_iter().map(|place| place.did.clone()).collect()
    }

    /// This node's place by rank for `term`; 0 is best.
    #[must_use]
    pub fn my_rank(&self, term: u64, min_reputation: u32) -> usize {
        let ranking = self.roster.ranking(term, min_reputation);
        let mine = self.my_place(&ranking);
        let before = ranking.places.partition_point(|place| *place < mine);
        let is_before = |did: &Did| {
            let reputation = self.roster.reputation(did).unwrap_or(0);
            ranking.place(did, reputation) < mine
        };
        let silent = self.silent.iter().filter(|did| is_before(did)).count();
        let guest = self.guest_place(&ranking).is_some_and(|guest| guest < mine);
        before.saturating_sub(silent) + usize::from(guest)
    }

    fn my_place(&self, ranking: &Ranking) -> Place {
        let reported = self.roster.reputation(&self.me).filter(|_| self.rated);
        ranking.place(&self.me, reported.unwrap_or(ranking.best))
    }

    fn guest_place(&self, ranking: &Ranking) -> Option<Place> {
        let guest = self.followed.as_ref().filter(|_| self.guest)?;
        let reputation = self.roster.reputation(guest).unwrap_or(0);
        Some(ranking.place(guest, reputation))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::certificate::{is_electorate, tests::identities};

    fn dids(n: usize) -> Vec<Did> {
        identities(n)
            .iter()
            .map(|identity| identity.did().clone())
            .collect()
    }

    #[test]
    fn every_member_with_the_same_view_ranks_alike_and_terms_shuffle() {
        let all = dids(20);
        let views: Vec<View> = all
            .iter()
            .map(|me| {
                let mut view = View::new(me.clone());
                for did in &all {
                    view.seen(did.clone(), 5);
                }
                view
            })
            .collect();
        for view in &views {
            assert_eq!(view.ranked(3, 0), views[0].ranked(3, 0));
        }
        assert_ne!(views[0].ranked(3, 0), views[0].ranked(4, 0));
        let electorate = views[0].electorate(3, 7, 0);
        assert!(electorate.len() == 7 && is_electorate(&electorate));
    }

    #[test]
    fn reputation_and_eligibility_come_before_the_hash() {
        let all = dids(4);
        let mut view = View::new(all[0].clone());
        for (did, reputation) in all.iter().zip([1, 50, 9, 20]) {
            view.seen(did.clone(), reputation);
        }
        let order: Vec<_> = [1, 3, 2, 0].iter().map(|i| all[*i].clone()).collect();
        assert_eq!(view.ranked(1, 10), order);
        assert_eq!(view.my_rank(1, 10), 3);
    }

    /// The rule in its plainest form: sort everybody alive.
    fn ranked_plainly(view: &View, term: u64, min_reputation: u32) -> Vec<Did> {
        let ranking = view.roster.ranking(term, min_reputation);
        let mut live = view.live();
        live.sort_by_key(|did| {
            let reputation = if *did == view.me && !view.rated {
                ranking.best
            } else {
                view.roster.reputation(did).unwrap_or(0)
            };
            ranking.place(did, reputation)
        });
        live
    }

    #[derive(Clone, Debug)]
    enum Change {
        Seen(usize, u32),
        Lost(usize),
        Heard(usize),
        Silent(usize),
        Follow(Option<usize>),
        Replace(Vec<(usize, u32)>),
    }

    fn change() -> impl Strategy<Value = Change> {
        let (who, reputation) = (0..6_usize, 0..4_u32);
        prop_oneof![
            (who.clone(), reputation.clone()).prop_map(|(who, much)| Change::Seen(who, much)),
            who.clone().prop_map(Change::Lost),
            who.clone().prop_map(Change::Heard),
            who.clone().prop_map(Change::Silent),
            proptest::option::of(who.clone()).prop_map(Change::Follow),
            proptest::collection::vec((who, reputation), 0..6).prop_map(Change::Replace),
        ]
    }

    proptest! {
        /// Ranks, electorates and numbers are those of the plain rule, and a whole roster does what
        /// its members one by one do.
        #[test]
        fn shortcuts_give_what_the_plain_rule_gives(
            changes in proptest::collection::vec(change(), 1..12),
            max in 1..7_usize,
        ) {
            let all = dids(6);
            let mut view = View::new(all[0].clone());
            let mut single = view.clone();
            for change in changes {
                match change {
                    Change::Replace(members) => {
                        let members: BTreeMap<Did, u32> = members
                            .into_iter()
                            .map(|(who, reputation)| (all[who].clone(), reputation))
                            .collect();
                        view.replace(Arc::new(members.clone().into_iter().collect()));
                        all.iter().filter(|did| !members.contains_key(did)).for_each(|did| single.lost(did));
                        for (did, reputation) in members {
                            single.seen(did, reputation);
                        }
                    }
                    change => for view in [&mut view, &mut single] {
                        match &change {
                            Change::Seen(who, reputation) => {
                                let news = !view.is_listed(&all[*who]);
                                prop_assert_eq!(view.seen(all[*who].clone(), *reputation), news);
                            }
                            Change::Lost(who) => view.lost(&all[*who]),
                            Change::Heard(who) => view.heard(&all[*who]),
                            Change::Silent(who) => view.fell_silent(&all[*who]),
                            Change::Follow(who) => view.follow(who.map(|who| &all[who])),
                            Change::Replace(_) => {}
                        }
                    }
                }
                let plain = ranked_plainly(&view, 3, 2);
                prop_assert_eq!(&view.ranked(3, 2), &plain);
                prop_assert_eq!(&single.ranked(3, 2), &plain);
                prop_assert_eq!(view.len(), plain.len());
                prop_assert_eq!(plain.iter().position(|did| *did == all[0]), Some(view.my_rank(3, 2)));
                let mut electorate = plain[..max.min(plain.len())].to_vec();
                electorate.sort();
                prop_assert_eq!(view.electorate(3, max, 2), electorate);
                prop_assert_eq!(view.count(all.iter()), plain.len());
            }
        }
    }

    #[test]
    fn a_node_of_unreported_reputation_ranks_itself_with_the_best() {
        let all = dids(6);
        let mut view = View::new(all[0].clone());
        all[1..].iter().for_each(|did| {
            view.seen(did.clone(), 7);
        });
        assert!((1..50).any(|term| view.my_rank(term, 0) == 0));
        view.seen(all[0].clone(), 1);
        assert_eq!(view.my_rank(1, 0), 5);
    }

    #[test]
    fn the_silent_are_left_out_until_heard_and_the_followed_counts_once() {
        let all = dids(3);
        let mut view = View::new(all[0].clone());
        assert!(view.seen(all[1].clone(), 0));
        assert!(!view.seen(all[1].clone(), 0));
        view.follow(Some(&all[2]));
        assert_eq!((view.len(), view.live().len()), (3, 3));
        view.seen(all[2].clone(), 0);
        assert_eq!((view.len(), view.live().len()), (3, 3));
        view.follow(None);
        view.fell_silent(&all[2]);
        assert!(!view.contains(&all[2]));
        assert_eq!((view.len(), view.live().len()), (2, 2));
        view.heard(&all[2]);
        assert!(view.contains(&all[2]));
        view.fell_silent(&all[2]);
        assert!(
            view.seen(all[2].clone(), 0),
            "a member that comes back is news"
        );
        view.lost(&all[2]);
        view.lost(&all[0]);
        assert_eq!(view.live(), {
            let mut left = vec![all[0].clone(), all[1].clone()];
            left.sort();
            left
        });
    }
}
