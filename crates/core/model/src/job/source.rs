//! Where a run of a registered job comes from.

use crate::period::Period;

/// The version of the registered job that a run was made from, and the tick that it is for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Source {
    /// The version.
    pub version: u64,
    /// The name of the schedule that started it; empty if none did.
    pub schedule: String,
    /// The tick of that schedule, Unix milliseconds.
    pub tick_ms: u64,
    /// How far the zone of the schedule was ahead of UTC then, in seconds.
    pub offset_s: i32,
    /// The time that the tick covers.
    pub period: Period,
    /// The nodes that the run was aimed at; empty if it runs where its job says.
    pub nodes: Vec<String>,
}

impl crate::JobSpec {
    /// The period of its run; empty without one.
    pub fn period(&self) -> Period {
        self.source.as_ref().map(|source| source.period).unwrap_or_default()
    }
}
