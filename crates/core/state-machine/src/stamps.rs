//! Takes the time of each batch, and notes what the leader says about its clock.

use model::level;
use proto::record::Header;

use crate::cluster_time::{ClusterTime, TimeFault};
use crate::state::State;

impl State {
    /// What is known about the cluster's time.
    pub fn cluster_time(&self) -> &ClusterTime {
        &self.cluster_time
    }

    /// When the next timer fires, Unix milliseconds.
    pub fn next_timer_ms(&self) -> Option<u64> {
        let timer_ms = self.timers.next_timer_ms(self.cluster_time.keeps_expired_until_ms);
        let alert_ms = self.jobs.next_held_alert().map(|(at_ms, _)| *at_ms);
        timer_ms.into_iter().chain(self.track_records.next_change_ms()).chain(alert_ms).min()
    }

    /// Whether what has expired is kept, because the time may be wrong.
    pub(crate) fn keeps_expired(&self) -> bool {
        self.time_ms < self.cluster_time.keeps_expired_until_ms
    }

    /// Takes the time of a batch.
    pub(crate) fn advance_time(&mut self, header: &Header) {
        let clock = if header.level >= level::CLOCKS { header.clock } else { None };
        let Some(clock) = clock else {
            self.time_ms = self.time_ms.max(header.time_ms);
            return;
        };
        // A batch that was stamped before a shift back would undo it, and fire all timers.
        if clock.shifts != self.cluster_time.shifts {
            return;
        }

        self.time_ms = self.time_ms.max(header.time_ms);
        let time = &mut self.cluster_time;
        time.clock_ahead_ms = clock.ahead_ms;
        time.is_clock_unset = clock.is_unset;
        if clock.has_leapt {
            time.leapt_to_ms = self.time_ms;
        }
        if clock.has_leapt || matches!(time.fault(), Some(TimeFault::Ahead { .. })) {
            time.keep_expired_from(self.time_ms);
        }
    }

    /// Begins to keep track of the time, when the cluster reaches [`level::CLOCKS`]. Earlier leaps
    /// were not recorded, so there may just have been one.
    pub(crate) fn begin_cluster_time(&mut self) {
        let schedules = self.jobs.iter().flat_map(|(_, job)| &job.schedules);
        let until_ms = schedules.map(|schedule| schedule.until_ms).max().unwrap_or(0);

        self.cluster_time.leapt_to_ms = self.time_ms;
        self.cluster_time.ticked_until_ms = until_ms;
        self.cluster_time.legacy_ticks_until_ms = until_ms;
    }
}
