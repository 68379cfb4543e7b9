//! The cluster's time, and what the state remembers about the clocks that it comes from.
//!
//! The leader stamps each batch, and says how far its wall clock is from the stamp. So every node
//! can tell that the cluster's time is wrong, without trusting its own clock.
//! `docs/adr/0011-time-and-timers.md` has the rules.

mod fault;
mod shift;

use proto::record::SnapshotTime;

pub use fault::TimeFault;
pub(crate) use shift::Shift;

/// Two times roughly agree if they differ by no more than this, in milliseconds.
pub const AGREEMENT_MS: u64 = 60_000;
/// A step forward of more than this is a leap, in milliseconds: an outage, or a wrong clock.
pub const LEAP_MS: u64 = 3_600_000;
/// How long nothing is deleted for its age after a leap, in milliseconds.
pub const KEEP_MS: u64 = 6 * 3_600_000;

/// What is known about the cluster's time. All of it is zero before [`model::level::CLOCKS`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClusterTime {
    /// How often the time has been shifted.
    pub shifts: u32,
    /// How far the leader's wall clock was ahead of the last stamp, in milliseconds; 0 if they
    /// roughly agreed.
    pub clock_ahead_ms: i64,
    /// Whether the leader's wall clock was certainly wrong then.
    pub is_clock_unset: bool,
    /// The stamp after the last leap, Unix milliseconds. Timers were not shifted for it.
    pub(crate) leapt_to_ms: u64,
    /// Until when expired credentials and idempotency keys are kept, Unix milliseconds.
    pub keeps_expired_until_ms: u64,
    /// The latest wall clock time up to which a schedule has advanced since the last rewind.
    pub ticked_until_ms: u64,
    /// How far schedules had advanced before [`model::level::CLOCKS`]. Only the ledger knows which of those
    /// ticks were missed. 0 once that has been looked up.
    pub legacy_ticks_until_ms: u64,
}

impl ClusterTime {
    /// What is wrong with the cluster's time, if anything.
    pub fn fault(&self) -> Option<TimeFault> {
        let by_ms = self.clock_ahead_ms.unsigned_abs();
        match self.clock_ahead_ms {
            _ if self.is_clock_unset => Some(TimeFault::ClockUnset),
            0 => None,
            ..0 => Some(TimeFault::Ahead { by_ms }),
            1.. => Some(TimeFault::Behind { by_ms }),
        }
    }

    /// The cluster's time when the leader's wall clock shows `wall_ms`.
    pub fn time_at(&self, wall_ms: u64) -> u64 {
        wall_ms.saturating_add_signed(self.clock_ahead_ms.saturating_neg())
    }

    /// The leader's wall clock at the cluster's time `time_ms`.
    pub(crate) fn to_wall_ms(self, time_ms: u64) -> u64 {
        if self.is_clock_unset {
            time_ms
        } else {
            time_ms.saturating_add_signed(self.clock_ahead_ms)
        }
    }

    pub(crate) fn keep_expired_from(&mut self, now_ms: u64) {
        self.keeps_expired_until_ms = now_ms.saturating_add(KEEP_MS);
    }

    /// `None` if there is nothing to store, as in the snapshots of earlier levels.
    pub(crate) fn to_message(self) -> Option<SnapshotTime> {
        (self != ClusterTime::default()).then_some(SnapshotTime {
            shifts: self.shifts,
            clock_ahead_ms: self.clock_ahead_ms,
            is_clock_unset: self.is_clock_unset,
            leapt_to_ms: self.leapt_to_ms,
            keeps_expired_until_ms: self.keeps_expired_until_ms,
            ticked_until_ms: self.ticked_until_ms,
            legacy_ticks_until_ms: self.legacy_ticks_until_ms,
        })
    }

    pub(crate) fn from_message(time: SnapshotTime) -> ClusterTime {
        ClusterTime {
            shifts: time.shifts,
            clock_ahead_ms: time.clock_ahead_ms,
            is_clock_unset: time.is_clock_unset,
            leapt_to_ms: time.leapt_to_ms,
            keeps_expired_until_ms: time.keeps_expired_until_ms,
            ticked_until_ms: time.ticked_until_ms,
            legacy_ticks_until_ms: time.legacy_ticks_until_ms,
        }
    }
}
