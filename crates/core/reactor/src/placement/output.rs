//! The planner's result: commands for the state machine, and explanations for users.

use std::collections::BTreeMap;

use model::quota::Shortage;
use model::{NodeId, RunId, TimeBasis};
use proto::record::{Place, PlaceGang, Preempt, RejectUnplaceable, Reserve, command::Kind};
use state_machine::Shape;
use state_machine::queue::QueuedTask;

/// The commands that the leader should commit, and the explanations for tasks that wait.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// The elements to place, in one command per node. Elements that must be committed before a
    /// gang on the same node are in separate commands at the front.
    pub places: Vec<Place>,
    /// The gangs to place.
    pub gangs: Vec<PlaceGang>,
    /// For each gang, the number of `places` to commit between the previous gang and this gang.
    pub places_before_gangs: Vec<usize>,
    /// The attempts to stop for tasks with a higher priority.
    pub preempted: Vec<Preempt>,
    /// The reservations that are new or have changed.
    pub reserve: Vec<Reserve>,
    /// The expected starts of the tasks with a reservation, in the order of their turns.
    pub expected: Vec<Expected>,
    /// The obstacles of the first waiting task of each shape. Empty unless the input asks for
    /// explanations.
    pub obstacles: BTreeMap<Shape, Vec<Obstacle>>,
    /// When the leader should plan again even if the state has not changed, in Unix milliseconds.
    pub replan_at_ms: Option<u64>,
    /// Elements with `when_full: fail` that fit on no node.
    pub rejected: Vec<RejectUnplaceable>,
    /// The last node chosen by the `round_robin` policy.
    pub turn: Option<NodeId>,
}

/// When and where a waiting task is expected to start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expected {
    /// The waiting task.
    pub task: QueuedTask,
    /// The task's node, or one node for each member of a gang.
    pub nodes: Vec<NodeId>,
    /// The expected start time, in Unix milliseconds.
    pub at_ms: u64,
    /// Whether timeouts free enough capacity by the start time, and no task that is queued now
    /// could take that capacity first.
    pub is_next: bool,
    /// Whether the start time is guaranteed, unless a task with a higher priority arrives.
    pub is_certain: bool,
    /// Whether the task really has a reservation. If not, the start was computed only to answer a
    /// query.
    pub is_reserved: bool,
    /// The last run that must end before the task starts, and the basis of that run's end time.
    pub waits_for: Option<(TimeBasis, RunId)>,
    /// The runs that the task is going to preempt.
    pub preempts: Vec<RunId>,
    /// Whether other tasks may currently overtake on a guessed run time, without a timeout.
    pub takes_guesses: bool,
}

/// A reason why a task cannot start, other than a lack of capacity on a single node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The task would exceed its owner's quota.
    Quota {
        /// The resource whose quota would be exceeded, with the amounts.
        shortage: Shortage,
        /// If enough quota is unused, the task ahead in the queue that has claimed it.
        claimed_by: Option<QueuedTask>,
    },
    /// The task cannot acquire one of its locks.
    Lock {
        /// The name of the lock.
        name: String,
        /// If enough of the lock is free, the task ahead in the queue that has claimed it.
        claimed_by: Option<QueuedTask>,
    },
    /// The task would fit, but the capacity is reserved for another task.
    Reserved {
        /// The task that has the reservation.
        task: QueuedTask,
        /// The reserved nodes on which the waiting task would fit.
        nodes: Vec<NodeId>,
    },
    /// The task is a gang, and not all of its members fit.
    Gang {
        /// The number of members that fit now.
        now: u64,
        /// The number of members that would fit with all nodes idle and all pools at their maximum.
        ever: u64,
    },
}

impl Plan {
    /// Whether the plan has no command to commit.
    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
            && self.gangs.is_empty()
            && self.rejected.is_empty()
            && self.preempted.is_empty()
            && self.reserve.is_empty()
    }

    /// Returns the plan's commands in the order in which they must be committed.
    pub fn commands(self) -> impl Iterator<Item = Kind> {
        let mut places = self.places.into_iter().map(Kind::Place);
        let mut counts = self.places_before_gangs.into_iter();

        let mut up_to_last_gang = Vec::new();
        for gang in self.gangs {
            up_to_last_gang.extend(places.by_ref().take(counts.next().unwrap_or(0)));
            up_to_last_gang.push(Kind::PlaceGang(gang));
        }

        up_to_last_gang
            .into_iter()
            .chain(places)
            .chain(self.rejected.into_iter().map(Kind::RejectUnplaceable))
            .chain(self.preempted.into_iter().map(Kind::Preempt))
            .chain(self.reserve.into_iter().map(Kind::Reserve))
    }
}
