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
    /// The commands that place elements, normally one per node. The list begins with the commands
    /// that must be committed before a gang is placed on the same node.
    pub places: Vec<Place>,
    /// The gangs to place.
    pub gangs: Vec<PlaceGang>,
    /// How `places` and `gangs` are interleaved when they are committed. For example, `[2, 1]`
    /// means: two commands of `places`, the first gang, one more command, the second gang, and then
    /// the rest.
    pub places_before_gangs: Vec<usize>,
    /// The attempts to stop, so that tasks with a higher priority can start.
    pub preempted: Vec<Preempt>,
    /// The reservations that are new or have changed.
    pub reserve: Vec<Reserve>,
    /// The expected starts of the tasks with a reservation, in the order in which they were
    /// planned.
    pub expected: Vec<Expected>,
    /// The reasons why tasks cannot start. Tasks with the same [`Shape`] are interchangeable, so
    /// only the first waiting one is explained. Empty unless `PlacementInput::explains` is set.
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
    /// Whether the waiting task is next in line for its nodes. For that, the attempts that block
    /// the task must time out by `at_ms`. No task ahead in the queue may compete for its nodes.
    pub is_next: bool,
    /// Whether the task is guaranteed to start by `at_ms`. A new task with a higher priority can
    /// still delay the start.
    pub is_certain: bool,
    /// Whether the waiting task has a reservation. If it has none, `at_ms` was computed only to
    /// answer a query such as `windlass why`.
    pub is_reserved: bool,
    /// The last run that must end before the task starts, and how its end was estimated.
    pub waits_for: Option<(TimeBasis, RunId)>,
    /// The runs that the task is going to preempt.
    pub preempts: Vec<RunId>,
    /// The lowest priority with which other tasks may currently backfill ahead of the waiting task
    /// based on their guessed run times. All others are assumed to run until their timeouts.
    pub takes_guesses_from: Option<u32>,
}

/// A reason why a task cannot start. There is no variant for a simple lack of free capacity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The task would exceed its owner's quota.
    Quota {
        /// The resource whose quota would be exceeded, with the amounts.
        shortage: Shortage,
        /// The task ahead in the queue for which the missing quota is kept. `None` if the quota
        /// would be exceeded even with nothing kept for other tasks.
        claimed_by: Option<QueuedTask>,
    },
    /// The task cannot acquire one of its locks.
    Lock {
        /// The name of the lock.
        name: String,
        /// The task ahead in the queue for which the lock is kept. `None` if the lock is
        /// unavailable for another reason.
        claimed_by: Option<QueuedTask>,
    },
    /// The task would fit, but the capacity is reserved for another task.
    Reserved {
        /// The task that has the reservation.
        task: QueuedTask,
        /// The nodes that are reserved for `task`, and on which the blocked task would fit.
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
