//! Decides whether a task may reserve although tasks ahead of it already have reservations.
//!
//! Two tasks *compete* if they lack the same resource on the same node. Each reservation leaves
//! capacity idle, so normally only the first competitor reserves. But that task may be blocked
//! forever, and must not starve the second. The second task therefore also reserves if:
//!
//! - an attempt with a lower priority blocks it, or
//! - the first task's start time is only a guess, and both have waited long enough (`WAIT_FACTOR`).

use model::{NodeId, TimeBasis};
use state_machine::queue::QueuedTask;
use state_machine::sharing::Reservation;

use crate::placement::capacity::{BackfillWindow, Bottleneck, Candidates, ReservedCapacity};
use crate::placement::estimate;
use crate::placement::forecast::{Start, WaitingTask};
use crate::placement::nodes::Slot;

/// A task must wait this many times its run time before it reserves a resource that another task
/// has reserved. If the attempts that block the task have a longer run time, theirs is used
/// instead.
const WAIT_FACTOR: u64 = 2;

/// The tasks that have a reservation in this plan so far.
#[derive(Default)]
pub(super) struct Competitors<'a> {
    tasks: Vec<Competitor<'a>>,
    /// Caches the lowest priority of all running attempts.
    lowest_running_priority: Option<u32>,
}

struct Competitor<'a> {
    task: QueuedTask,
    is_start_guaranteed: bool,
    reserved_since_ms: u64,
    /// The resources that the task lacks on each of its reserved nodes.
    bottlenecks: Vec<(Slot, Bottleneck<'a>)>,
}

/// The reservation that a task asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wish<'s> {
    New,
    /// Its stored reservation, which has these nodes.
    Stay(&'s [NodeId]),
    /// Other nodes than those of its stored reservation.
    Move,
}

impl<'a> Competitors<'a> {
    pub(super) fn count(&self) -> usize {
        self.tasks.len()
    }

    pub(super) fn add(
        &mut self,
        reservation: &Reservation,
        window: &BackfillWindow,
        by_node: &[(Slot, ReservedCapacity<'a>)],
    ) {
        debug_assert!(
            self.tasks.iter().all(|other| other.task != reservation.task),
            "a task has at most one reservation in a plan"
        );
        let bottlenecks =
            by_node.iter().map(|(slot, reserved)| (*slot, reserved.bottleneck.clone())).collect();
        self.tasks.push(Competitor {
            task: reservation.task,
            is_start_guaranteed: window.is_guaranteed,
            reserved_since_ms: reservation.since_ms,
            bottlenecks,
        });
    }

    /// Whether `task` has any chance of a reservation, given the reservations of other tasks. This
    /// cheap check runs before the task's start is predicted. `admit` makes the final decision.
    pub(super) fn might_admit(
        &mut self,
        candidates: &Candidates<'_>,
        task: &WaitingTask<'a>,
        stored: Option<&Reservation>,
    ) -> bool {
        let wish = stored.map_or(Wish::New, |stored| Wish::Stay(&stored.nodes));
        self.may_reserve_behind_all(candidates, task, wish, 0)
            || self.lowest_running_priority(candidates) < task.request.priority()
    }

    /// Whether `task` may reserve the nodes in `start`, given the reservations of other tasks.
    pub(super) fn admit(
        &self,
        candidates: &Candidates<'_>,
        task: &WaitingTask<'a>,
        stored: Option<&Reservation>,
        start: &Start<'_, '_>,
    ) -> bool {
        if start.blockers.iter().any(|blocker| blocker.priority < task.request.priority()) {
            return true;
        }

        let oldest_ms = start.blockers.iter().map(|blocker| blocker.since_ms).min();
        let blockers_run_time_ms =
            oldest_ms.map_or(0, |since_ms| start.time.at_ms.saturating_sub(since_ms));
        let wish = match stored {
            Some(stored) if stored.nodes == start.node_ids() => Wish::Stay(&stored.nodes),
            Some(_) => Wish::Move,
            None => Wish::New,
        };
        self.may_reserve_behind_all(candidates, task, wish, blockers_run_time_ms)
    }

    /// Whether `task` may reserve a resource that other tasks, its competitors, have already
    /// reserved.
    ///
    /// A reservation may always stay on nodes that no competitor has reserved, because its start may
    /// have been promised. Else the answer is no if any competitor has a guaranteed start. Otherwise
    /// an existing reservation may be renewed. For a new one, `task` and all competitors must have
    /// waited long enough (see `WAIT_FACTOR`).
    fn may_reserve_behind_all(
        &self,
        candidates: &Candidates<'_>,
        task: &WaitingTask<'a>,
        wish: Wish<'_>,
        blockers_run_time_ms: u64,
    ) -> bool {
        for competitor in self.tasks.iter().filter(|other| other.competes_with(candidates, task)) {
            if let Wish::Stay(nodes) = wish
                && !competitor.has_reserved_any(candidates, nodes)
            {
                continue;
            }
            if competitor.is_start_guaranteed {
                return false;
            }
            if wish != Wish::New {
                continue;
            }

            let run_time_ms = known_run_time_ms(candidates, task).max(blockers_run_time_ms);
            let required_ms = run_time_ms.saturating_mul(WAIT_FACTOR);
            let competitor_waited_ms =
                candidates.now_ms.saturating_sub(competitor.reserved_since_ms);
            if competitor_waited_ms < required_ms || task.waited_ms(candidates) < required_ms {
                return false;
            }
        }
        true
    }

    fn lowest_running_priority(&mut self, candidates: &Candidates<'_>) -> u32 {
        *self.lowest_running_priority.get_or_insert_with(|| {
            let lowest_by_node = candidates.all().filter_map(|(_, candidate)| {
                candidates.running_on(&candidate.node).iter().map(|running| running.priority).min()
            });
            lowest_by_node.min().unwrap_or(u32::MAX)
        })
    }
}

impl Competitor<'_> {
    fn has_reserved_any(&self, candidates: &Candidates<'_>, nodes: &[NodeId]) -> bool {
        self.bottlenecks.iter().any(|(slot, _)| nodes.contains(&candidates.get(*slot).id))
    }

    /// Whether `task` and `self.task` lack the same resource on a node that `self.task` has
    /// reserved. Only nodes that `task` could use count.
    fn competes_with(&self, candidates: &Candidates<'_>, task: &WaitingTask<'_>) -> bool {
        self.bottlenecks.iter().any(|(slot, bottleneck)| {
            let candidate = candidates.get(*slot);
            task.could_use(candidate)
                && Bottleneck::of(candidate.room(), &task.request.demand, 1).overlaps(bottleneck)
        })
    }
}

/// Returns the task's estimated run time, or zero if no earlier run times support a guess.
fn known_run_time_ms(candidates: &Candidates<'_>, task: &WaitingTask<'_>) -> u64 {
    match estimate::guess_for_shape(candidates.state, task.request.shape) {
        Some(guess) if guess.basis != TimeBasis::Default => task.request.run_time.estimate_ms,
        _ => 0,
    }
}
