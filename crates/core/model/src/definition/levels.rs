//! The level that a registered job needs. What the previous release understands needs none.

use super::JobDefinition;
use crate::job::alerts::AlertKind;
use crate::level;

impl JobDefinition {
    /// The level that every control node has to support to register it.
    pub fn level(&self) -> u32 {
        if self.skips_default_receivers {
            return level::JOB_HEALTH;
        }
        if self.former_id().is_some() {
            return level::RENAMES;
        }
        if self.schedules.iter().any(|schedule| schedule.period.is_some()) {
            return level::PERIODS;
        }
        if self.alerts().any(|(_, alert)| alert.on == AlertKind::Printed) {
            return level::SAFE_DEFAULTS;
        }
        self.job.level()
    }
}
