//! Where a run of a registered job comes from.

use crate::instant::Moment;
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
    /// What it has received from its cause, if an alert has started it.
    pub received: Handover,
}

/// The day and the parameters that a run passes on, including those that it has received and does not use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Handover {
    /// The moment from which relative dates count, if a tick or a date has settled it.
    pub moment: Option<Moment>,
    /// The parameters by their names in lower case, each with the value of the nearest run.
    pub params: Vec<(String, String)>,
}

impl crate::JobSpec {
    /// The period of its run; empty without one.
    pub fn period(&self) -> Period {
        self.source.as_ref().map(|source| source.period).unwrap_or_default()
    }
}
