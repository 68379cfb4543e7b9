//! Control parts of two versions: a cluster is upgraded one process at a time, and may be
//! downgraded until all of them have run the new version at once.
//!
//! The older version is the current code with a lower level of batches, which stops at higher ones
//! as a real older binary would.

use model::level;
use reactor::control;

use super::{World, note};

/// The level of the older version.
const OLDER: u32 = level::PREVIOUS;

/// The state of an upgrade.
#[derive(Debug, Default)]
pub(super) struct Versions {
    /// All control parts have run the new version, so there may be batches of its level.
    is_raised: bool,
}

impl World {
    /// The level of the control part that starts next.
    pub(super) fn version_of_next(&self) -> u32 {
        let may_be_older = self.profile.upgrades && self.hostile && !self.versions.is_raised;
        // The first control part sets the level of the cluster. A copy of the generator is used, so
        // that this does not change the other events of existing seeds.
        let is_founded = self.oracle.state.cluster().is_some();
        let is_older = may_be_older && (!is_founded || self.rng.clone().chance(500));
        if is_older { OLDER } else { level::HIGHEST }
    }

    /// Tells the leader which level all control parts support, if all are running.
    pub(super) fn compare_versions(&mut self, life: u64) {
        if !self.profile.upgrades {
            return;
        }
        let known = self.hosts.iter().map(|host| host.control.as_ref().map(|_| host.level));
        let Some(level) = known.collect::<Option<Vec<u32>>>().and_then(|all| all.into_iter().min())
        else {
            return;
        };
        self.versions.is_raised |= level == level::HIGHEST;
        note!(self, "life {life}: every control part knows level {level}");
        self.control(life, control::Event::KnownLevel(level));
    }
}
