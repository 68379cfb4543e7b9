//! Facts: what history stores about runs, elements and changes.
//!
//! History stores facts and finds them again. It must never interpret them.

use std::sync::Arc;

use crate::audit::Change;

use model::{
    Cause, Fence, NodeId, Outcome, RangeSet, Retention, RunId, TaskPosition, TaskState, TickRecord,
};

/// Something that has ended, or a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    /// An attempt that ended.
    Attempt(AttemptFact),
    /// Elements that ended without a last attempt.
    Elements {
        /// The run.
        run: RunId,
        /// The position of the task in its job.
        task: TaskPosition,
        /// Their ordinals.
        ordinals: RangeSet,
        /// How they ended.
        end: ElementsEnd,
    },
    /// A run that ended.
    Run(Box<RunFact>),
    /// A change, for the audit.
    Change(Box<Change>),
    /// What became of a tick, for the ledger.
    Tick(Box<TickRecord>),
}

/// An attempt that has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttemptFact {
    /// The run.
    pub run: RunId,
    /// The position of the task in its job.
    pub task: TaskPosition,
    /// The element's ordinal in its task.
    pub ordinal: u32,
    /// The attempt's number, from 1.
    pub number: u32,
    /// Its fence.
    pub fence: Fence,
    /// The node it ran on.
    pub node: NodeId,
    /// When it was placed, Unix milliseconds.
    pub placed_ms: u64,
    /// How it ended.
    pub outcome: Outcome,
    /// For how long it has had its room.
    pub occupancy: model::Occupancy,
    /// Who or what ended it; `None` if it ended by itself.
    pub because: Option<Arc<Cause>>,
    /// The element's final state; `None` if another attempt followed.
    pub state: Option<TaskState>,
}

/// The end of elements without a last attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElementsEnd {
    /// Their final state.
    pub state: TaskState,
    /// Who or what ended them.
    pub because: Arc<Cause>,
    /// When they ended, Unix milliseconds.
    pub ended_ms: u64,
}

/// A run that has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunFact {
    /// The data for lists and filters.
    pub head: RunHead,
    /// The submitted job, as the caller encoded it.
    pub job: Vec<u8>,
}

/// The data of an ended run that lists show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunHead {
    /// Its number.
    pub run: RunId,
    /// When it was submitted, Unix milliseconds.
    pub submitted_ms: u64,
    /// When its first attempt started, Unix microseconds; 0 if none did.
    pub started_us: u64,
    /// When it ended, Unix milliseconds.
    pub ended_ms: u64,
    /// The rest, which is often the same for all runs of a job and is then stored once.
    pub profile: Arc<Profile>,
}

/// Properties of a run that other runs of the same job usually share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Profile {
    /// The namespace of the job.
    pub namespace: String,
    /// The owner of the job.
    pub owner: String,
    /// The job's name; empty if it has none.
    pub name: String,
    /// The job's labels.
    pub labels: Vec<(String, String)>,
    /// The beginning of the first task's command.
    pub command: String,
    /// The state of the run as a whole.
    pub state: TaskState,
    /// The exit code of `run` and `wait`.
    pub exit_code: i32,
    /// A description of the result.
    pub summary: String,
    /// Who cancelled the whole run.
    pub canceled: Option<Cause>,
    /// The number of its elements.
    pub elements: u64,
    /// For each task, the number of elements by final state.
    pub counts: Vec<Vec<(TaskState, u64)>>,
    /// The run that this one repeats in part, and whose results it took over for the rest; 0 if
    /// none.
    pub rerun_of: u64,
    /// How long the run is kept, if its job says so.
    pub retention: Option<Retention>,
}

/// A set of final states.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateSet(u16);

impl StateSet {
    /// All states, and also attempts that were followed by another one.
    pub const ANY: StateSet = StateSet(u16::MAX);

    /// All final states.
    pub const FINAL: StateSet = StateSet(u16::MAX >> 1);

    /// The final states that count as a failure.
    pub const UNSUCCESSFUL: StateSet = StateSet::of(TaskState::UNSUCCESSFUL);

    /// All final states but `succeeded`.
    pub const NOT_SUCCEEDED: StateSet =
        StateSet(Self::UNSUCCESSFUL.0 | StateSet::of(&[TaskState::Skipped]).0);

    const fn of(states: &[TaskState]) -> StateSet {
        let mut bits = 0;
        let mut at = 0;
        while at < states.len() {
            bits |= 1 << crate::codes::state_code(states[at]);
            at += 1;
        }
        StateSet(bits)
    }

    pub(crate) fn from_bits(bits: u16) -> StateSet {
        StateSet(bits)
    }

    pub(crate) fn bits(self) -> u16 {
        self.0
    }

    /// Adds a state; `None` stands for an attempt that was followed by another one.
    #[must_use]
    pub fn with(self, state: Option<TaskState>) -> StateSet {
        let bit = match state {
            None => 15,
            Some(state) => crate::codes::state_code(state).min(14),
        };
        StateSet(self.0 | 1 << bit)
    }

    /// Whether the set contains `state`.
    pub fn contains(self, state: Option<TaskState>) -> bool {
        self.overlaps(StateSet(0).with(state))
    }

    /// Whether the sets have a state in common.
    pub fn overlaps(self, other: StateSet) -> bool {
        self.0 & other.0 != 0
    }

    /// Whether the set is empty.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }
}

impl FromIterator<TaskState> for StateSet {
    fn from_iter<I: IntoIterator<Item = TaskState>>(states: I) -> StateSet {
        states.into_iter().fold(StateSet(0), |states, state| states.with(Some(state)))
    }
}
