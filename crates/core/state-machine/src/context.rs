//! State shared by the commands of one batch.

use std::collections::{BTreeMap, BTreeSet};

use model::job::graph::condition::Edition;
use model::{JobId, NodeId, RunId, ScheduleId, TaskPosition, level};
use proto::peer::DroppedTicks;

use crate::change::Change;
use crate::event::Event;
use crate::track_records::Subject;

/// The position and time of the batch being applied, and the events it has produced so far.
#[derive(Default)]
pub(crate) struct Context {
    /// The batch's journal index.
    pub(crate) index: u64,
    /// The level of the binary that built the batch: rules introduced at a later level do not apply
    /// to it.
    pub(crate) level: u32,
    /// The time of the state, including this batch.
    pub(crate) now_ms: u64,
    pub(crate) events: Vec<Event>,
    /// How many of the events the schedules have been told about.
    pub(crate) settled: usize,
    /// The graphs in which something has happened that is still to be followed up.
    pub(crate) unsettled: BTreeSet<RunId>,
    /// The jobs that others wait for, and whose ticks have changed.
    pub(crate) changed_upstream: BTreeSet<JobId>,
    /// The ticks that have left a backfill without a run, until the jobs downstream have learned of it. For each job,
    /// position of a schedule and time, it says whether an earlier result of the tick releases its waiters.
    pub(crate) dropped_ticks: BTreeMap<JobId, BTreeMap<(usize, u64), bool>>,
    pub(crate) backfill_cancel: Option<BackfillCancel>,
    /// The tasks whose track record has to be reviewed at the end of the batch.
    pub(crate) unreviewed: BTreeSet<Subject>,
    /// The nodes on which something has happened that may end the wait for a reboot.
    pub(crate) reboots_to_review: BTreeSet<NodeId>,
    /// The tasks that have begun to wait for an approval, of which nobody has been told yet.
    pub(crate) asking: Vec<(RunId, TaskPosition)>,
}

/// The cancel of a backfill, while it takes its owner's ticks downstream.
pub(crate) struct BackfillCancel {
    pub(crate) owner: String,
    /// For the ledger.
    pub(crate) why_downstream: String,
    pub(crate) downstream: BTreeMap<ScheduleId, DroppedTicks>,
}

/// What conditions mean in a batch of this level.
pub(crate) fn edition_at(level: u32) -> Edition {
    if level >= level::SAFE_DEFAULTS {
        Edition::Current
    } else if level >= level::EMPTY_ORDER {
        Edition::Untyped
    } else {
        Edition::OrderedEmpty
    }
}

impl Context {
    /// What conditions mean in this batch.
    pub(crate) fn edition(&self) -> Edition {
        edition_at(self.level)
    }

    /// Adds a change to the audit log.
    pub(crate) fn record_change(&mut self, change: Change) {
        self.events.push(Event::Changed(Box::new(change)));
    }
}
