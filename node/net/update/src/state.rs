//! Which release is wanted and which build runs. Pure.

use std::{env::consts, path::PathBuf};

use pagi_api::updates::{RejectedUpdate, UpdatePolicy, UpdateStage, UpdateStatus};
use pagi_messages::{Did, Release, Signed, Verified};
use semver::Version;
use serde::{Deserialize, Serialize};

use crate::UpdateError;

pub(crate) const OWN_VERSION: &str = env!("CARGO_PKG_VERSION");
pub(crate) const MAX_PROGRAM_BYTES: u64 = 1 << 30;
/// Maximum automatic trials of a release that meets no peer. The peers may have been off.
const MAX_TRIALS_WITHOUT_PEER: u32 = 3;
const MAX_RELEASES: usize = 32;
const MAX_FIELD_BYTES: usize = 128;

pub(crate) fn own_platform() -> String {
    format!("{}-{}", consts::ARCH, consts::OS)
}

fn is_newer(version: &str, than: &str) -> bool {
    Version::parse(version).ok() > Version::parse(than).ok()
}

/// The hash becomes a file name, so its form matters.
fn is_well_formed(release: &Release) -> bool {
    Version::parse(&release.version).is_ok()
        && hex::decode(&release.sha256).is_ok_and(|hash| hash.len() == 32)
        && (1..=MAX_PROGRAM_BYTES).contains(&release.bytes)
        && [&release.version, &release.platform, &release.cid]
            .iter()
            .all(|field| field.len() <= MAX_FIELD_BYTES)
}

/// The result of checking an announced release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offer {
    /// The release is new and is stored.
    New,
    /// This release or a newer one is already known.
    Stale,
    /// Its publisher is not trusted here.
    Untrusted,
    /// Its signature or its form is wrong.
    Invalid,
}

/// A build that is fetched and not yet known to be healthy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Pending {
    pub(crate) release: Release,
    /// Whether the node had peers before the update. If so, the new build must find peers too: a build that cuts
    /// the node off from its swarm could never be replaced.
    pub(crate) had_peers: bool,
    pub(crate) starts: u32,
}

/// The program that the user starts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Installed {
    pub(crate) path: PathBuf,
    pub(crate) version: String,
}

/// The persistent state of updates. Older builds read it too, so fields may only be added.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct State {
    pub(crate) policy: UpdatePolicy,
    /// The newest release for each publisher and platform.
    pub(crate) releases: Vec<Signed<Release>>,
    pub(crate) installed: Option<Installed>,
    pub(crate) current: Option<Release>,
    pub(crate) previous: Option<Release>,
    pub(crate) pending: Option<Pending>,
    rejected: Option<RejectedUpdate>,
    /// Trials in a row in which the rejected release ran well and only met no peer.
    trials_without_peer: u32,
}

impl State {
    fn trusts(&self, did: &Did) -> bool {
        self.policy.publisher.as_deref() == Some(did.as_str())
    }

    fn version(&self) -> &str {
        match (&self.current, &self.installed) {
            (Some(release), _) => &release.version,
            (None, Some(installed)) => &installed.version,
            (None, None) => OWN_VERSION,
        }
    }

    pub(crate) fn set_policy(&mut self, policy: UpdatePolicy, me: &Did) {
        if policy.publisher != self.policy.publisher {
            self.releases.retain(|known| known.author == *me);
            self.rejected = None;
        }
        self.policy = policy;
    }

    pub(crate) fn hear(&mut self, release: Verified<Release>, me: &Did) -> Offer {
        let release = release.into_signed();
        if !is_well_formed(&release.body) {
            return Offer::Invalid;
        }
        if !self.trusts(&release.author) && release.author != *me {
            return Offer::Untrusted;
        }
        let has_room = self.releases.len() < MAX_RELEASES;
        match self.releases.iter_mut().find(|known| {
            known.author == release.author && known.body.platform == release.body.platform
        }) {
            Some(known) if release.body.serial > known.body.serial => *known = release,
            None if has_room => self.releases.push(release),
            _ => return Offer::Stale,
        }
        Offer::New
    }

    /// The trusted release for this platform, if it is newer than what runs.
    pub(crate) fn available(&self) -> Option<&Release> {
        self.releases
            .iter()
            .filter(|known| self.trusts(&known.author))
            .map(|known| &known.body)
            .find(|release| {
                release.platform == own_platform() && is_newer(&release.version, self.version())
            })
    }

    /// Whether the available release is to be applied without asking.
    pub(crate) fn is_due(&self) -> bool {
        self.policy.auto
            && self.available().is_some_and(|release| {
                self.rejected.as_ref().is_none_or(|rejected| {
                    is_newer(&release.version, &rejected.version)
                        || (1..MAX_TRIALS_WITHOUT_PEER).contains(&self.trials_without_peer)
                })
            })
    }

    /// Whether the available release met no peer when it was tried, so that another trial must wait for one.
    pub(crate) fn needs_peer(&self) -> bool {
        let tried = |release: &Release| self.is_rejected(&release.version);
        self.trials_without_peer > 0 && self.available().is_some_and(tried)
    }

    fn is_rejected(&self, version: &str) -> bool {
        let rejected = self.rejected.as_ref();
        rejected.is_some_and(|rejected| rejected.version == version)
    }

    /// A program that was installed by hand replaces the updates that are not newer.
    pub(crate) fn note_installed(&mut self, installed: Installed) {
        let is_old = |release: &mut Release| !is_newer(&release.version, &installed.version);
        self.current.take_if(is_old);
        self.previous.take_if(is_old);
        self.pending.take_if(|pending| is_old(&mut pending.release));
        self.installed = Some(installed);
    }

    /// Makes the pending build the current one; `false` if it was rolled back meanwhile.
    pub(crate) fn confirm(&mut self) -> bool {
        let Some(pending) = self.pending.take() else {
            return false;
        };
        self.previous = self.current.replace(pending.release);
        self.rejected = None;
        true
    }

    pub(crate) fn reject(&mut self, version: &str, stage: UpdateStage, reason: String) {
        self.pending = None;
        self.trials_without_peer = 0;
        self.rejected = Some(RejectedUpdate {
            version: version.to_owned(),
            stage,
            reason,
        });
    }

    /// Rejects a release whose only fault was that it met no peer.
    pub(crate) fn reject_without_peer(&mut self, version: &str, reason: String) {
        let earlier = if self.is_rejected(version) {
            self.trials_without_peer
        } else {
            0
        };
        self.reject(version, UpdateStage::Health, reason);
        self.trials_without_peer = earlier.saturating_add(1);
    }

    /// Drops the pending build, or else goes back to the previous one, and from there to the installed program.
    ///
    /// # Errors
    /// [`UpdateError::NothingToUndo`].
    pub fn roll_back(&mut self) -> Result<(), UpdateError> {
        let dropped = match self.pending.take() {
            Some(pending) => pending.release,
            None => std::mem::replace(&mut self.current, self.previous.take())
                .ok_or(UpdateError::NothingToUndo)?,
        };
        // Keep the rejection of a newer version, or that release would be applied again.
        if self
            .rejected
            .as_ref()
            .is_none_or(|rejected| !is_newer(&rejected.version, &dropped.version))
        {
            self.reject(
                &dropped.version,
                UpdateStage::User,
                "you rolled it back".into(),
            );
        }
        Ok(())
    }

    /// The state as the user sees it.
    #[must_use]
    pub fn status(&self) -> UpdateStatus {
        UpdateStatus {
            policy: self.policy.clone(),
            current: self.version().to_owned(),
            available: self.available().map(|release| release.version.clone()),
            pending: self
                .pending
                .as_ref()
                .map(|pending| pending.release.version.clone()),
            rejected: self.rejected.clone(),
            forgeries: 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use pagi_messages::SigningIdentity;

    use super::*;

    const ME: u8 = 0;
    const PUBLISHER: u8 = 1;
    const STRANGER: u8 = 2;

    fn key(who: u8) -> SigningIdentity {
        SigningIdentity::from_seed(&[who; 32])
    }

    fn release(version: &str) -> Release {
        Release {
            serial: Version::parse(version).map_or(0, |version| version.major * 10 + version.patch),
            version: version.into(),
            platform: own_platform(),
            cid: "cid".into(),
            sha256: "ab".repeat(32),
            bytes: 1,
        }
    }

    fn hear(state: &mut State, by: u8, release: Release) -> Offer {
        state.hear(Verified::sign(&key(by), release).unwrap(), key(ME).did())
    }

    /// A node that trusts the publisher and has applied these versions.
    fn after(versions: &[&str]) -> State {
        let mut state = State::default();
        state.set_policy(
            UpdatePolicy {
                publisher: Some(key(PUBLISHER).did().to_string()),
                auto: true,
            },
            key(ME).did(),
        );
        for version in versions {
            hear(&mut state, PUBLISHER, release(version));
            assert!(state.is_due());
            state.pending = Some(Pending {
                release: release(version),
                had_peers: false,
                starts: 1,
            });
            state.confirm();
        }
        state
    }

    #[test]
    fn only_a_newer_release_of_the_publisher_for_this_platform_is_available() {
        for (by, release, offer) in [
            (STRANGER, release("99.0.0"), Offer::Untrusted),
            (
                PUBLISHER,
                Release {
                    serial: 999,
                    ..release("9.0.0")
                },
                Offer::New,
            ),
            (ME, release("99.0.0"), Offer::New),
            (PUBLISHER, release("9.0.0"), Offer::Stale),
            (PUBLISHER, release("10.0.0-rc.1"), Offer::Stale),
            (PUBLISHER, release("newest"), Offer::Invalid),
            (
                PUBLISHER,
                Release {
                    platform: "other".into(),
                    ..release("99.0.0")
                },
                Offer::New,
            ),
            (
                PUBLISHER,
                Release {
                    sha256: "../keys".into(),
                    ..release("99.0.0")
                },
                Offer::Invalid,
            ),
        ] {
            let mut state = after(&["10.0.0"]);
            assert_eq!(hear(&mut state, by, release), offer);
            assert_eq!(state.available(), None);
        }
        assert_eq!(
            hear(&mut State::default(), PUBLISHER, release("9.0.0")),
            Offer::Untrusted
        );
    }

    #[test]
    fn what_was_rolled_back_does_not_return_by_itself() {
        let mut state = after(&["9.0.0", "10.0.0"]);
        for version in ["9.0.0", OWN_VERSION] {
            state.roll_back().unwrap();
            assert_eq!((state.version(), state.is_due()), (version, false));
        }
        assert!(matches!(state.roll_back(), Err(UpdateError::NothingToUndo)));
        hear(&mut state, PUBLISHER, release("10.0.1"));
        assert!(state.is_due());
    }

    #[test]
    fn the_newer_of_package_and_update_runs() {
        for (installed, runs) in [("9.5.0", "10.0.0"), ("11.0.0", "11.0.0")] {
            let mut state = after(&["9.0.0", "10.0.0"]);
            state.note_installed(Installed {
                path: "pagi".into(),
                version: installed.into(),
            });
            assert_eq!((state.version(), &state.previous), (runs, &None));
        }
    }

    #[test]
    fn a_release_that_only_met_no_peer_is_tried_again_a_few_times() {
        let mut state = after(&[]);
        hear(&mut state, PUBLISHER, release("1.0.0"));
        for trial in 1..=MAX_TRIALS_WITHOUT_PEER {
            assert!(state.is_due(), "trial {trial}");
            assert_eq!(state.needs_peer(), trial > 1);
            state.reject_without_peer("1.0.0", String::new());
        }
        assert!(!state.is_due());

        hear(&mut state, PUBLISHER, release("1.0.1"));
        assert!(state.is_due() && !state.needs_peer());
        state.reject_without_peer("1.0.1", String::new());
        assert!(state.is_due());
        state.reject("1.0.1", UpdateStage::Health, String::new());
        assert!(!state.is_due(), "any other fault is final");
    }
}
