//! For how long an attempt has had its room, as far as its outcome does not tell.

use std::ops::Range;

use crate::Outcome;

/// How the time for which an attempt has had its room differs from that of its process. The default
/// is no difference.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Occupancy {
    /// It has had its room from its placement on. One that was placed in advance has it from its start.
    pub is_since_placement: bool,
    /// When it gave its room back, Unix milliseconds, if not at the end of its process; otherwise 0.
    pub until_ms: u64,
    /// The CPUs that its parent or its children have had at the same time, in thousandths times
    /// milliseconds. Each loan is in the record of the side that has ended first.
    pub shared_cpu_ms: u64,
    /// Its limit of memory if `on_oom` has raised that and the outcome does not have it; otherwise 0.
    pub raised_memory_bytes: u64,
    /// The thousandths of GPUs that it has had beyond the request of its task.
    pub extra_gpu_milli: u64,
}

impl Occupancy {
    /// When the attempt has had its room, in Unix microseconds; `None` if never.
    pub fn time_us(&self, placed_ms: u64, outcome: &Outcome) -> Option<Range<u64>> {
        let placed_us = self.is_since_placement.then(|| placed_ms.saturating_mul(1000));
        let started_us = (outcome.started_us > 0).then_some(outcome.started_us);
        let from_us = placed_us.into_iter().chain(started_us).min()?;
        Some(from_us..outcome.ended_us.max(self.until_ms.saturating_mul(1000)).max(from_us))
    }
}
