//! Stores the reservations that the planner makes for waiting tasks, and ends them.
//!
//! Start times are not stored: the planner computes them from the running attempts in each plan.
//! A reservation without nodes keeps no capacity. It marks a task that was overtaken at a lock, and
//! therefore gets that lock next.

use std::sync::Arc;

use model::{NodeId, RunId};
use proto::record::Reserve;

use super::Sharing;
use crate::queue::QueuedTask;

/// The maximum number of stored reservations; beyond it, the oldest is dropped. This is more than
/// one plan makes, because reservations that give way to a higher priority stay stored.
pub(super) const STORED_MAX: usize = 64;

/// The nodes on which capacity is kept for a waiting task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reservation {
    /// The waiting task.
    pub task: QueuedTask,
    /// The task's node, or one node for each member of a gang, sorted by id.
    pub nodes: Vec<NodeId>,
    /// When the task first got the reservation, in Unix milliseconds.
    pub since_ms: u64,
    /// When the reservation last changed, by getting other nodes or by counting a wrong guess.
    pub chosen_ms: u64,
    /// How often the task was blocked on these nodes only by attempts that had overtaken it.
    pub wrong_guesses: u32,
    /// For how long after `chosen_ms` other tasks need a timeout to overtake, instead of a guess.
    pub strict_ms: u64,
}

impl Reservation {
    /// Builds a reservation from its command. Returns `None` if the id of a node is invalid.
    pub(crate) fn new(reserve: &Reserve, since_ms: u64, chosen_ms: u64) -> Option<Reservation> {
        let Reserve { run, task, ref node_ids, wrong_guesses, strict_ms } = *reserve;
        let nodes = node_ids.iter().map(|id| NodeId::from_bytes(id)).collect::<Option<_>>()?;
        Some(Reservation {
            task: (RunId(run), task),
            nodes,
            since_ms,
            chosen_ms,
            wrong_guesses,
            strict_ms,
        })
    }

    /// Returns the marker for a task that was overtaken at a lock. The marker keeps no capacity.
    pub fn without_nodes(task: QueuedTask) -> Reservation {
        Reservation {
            task,
            nodes: Vec::new(),
            since_ms: 0,
            chosen_ms: 0,
            wrong_guesses: 0,
            strict_ms: 0,
        }
    }

    /// Returns the time until which other tasks need a timeout to overtake, in Unix milliseconds.
    pub fn strict_until_ms(&self) -> u64 {
        self.chosen_ms.saturating_add(self.strict_ms)
    }

    /// Returns the command that stores this reservation.
    pub fn to_message(&self) -> Reserve {
        let Reservation { task: (run, task), ref nodes, wrong_guesses, strict_ms, .. } = *self;
        let node_ids = nodes.iter().map(|node| node.to_bytes()).collect();
        Reserve { run: run.0, task, node_ids, wrong_guesses, strict_ms }
    }
}

impl Sharing {
    /// The reservations with nodes, the oldest first. Their tasks are in the queue.
    pub fn reservations(&self) -> &[Reservation] {
        &self.reservations
    }

    /// Returns the task's stored reservation, if it has one with nodes.
    pub fn reservation(&self, task: QueuedTask) -> Option<&Reservation> {
        self.reservations.iter().find(|stored| stored.task == task)
    }

    /// Whether a younger task of another owner has acquired a lock that the given task waits for.
    pub fn was_overtaken_at_lock(&self, task: QueuedTask) -> bool {
        self.overtaken_at_lock.contains(&task)
    }

    /// Adds a reservation, or replaces the task's existing reservation.
    pub(crate) fn reserve(&mut self, new: Reservation) {
        if new.nodes.is_empty() {
            self.overtaken_at_lock.insert(new.task);
            return;
        }

        let all = Arc::make_mut(&mut self.reservations);
        match all.iter_mut().find(|stored| stored.task == new.task) {
            Some(old) => *old = new,
            None => all.push(new),
        }
        all.drain(..all.len().saturating_sub(STORED_MAX));
    }

    /// Ends the task's reservation and its right to the next turn at a lock.
    ///
    /// This happens when an element of the task is placed, and when the task leaves the queue: for
    /// example because its run is canceled or held, or is queued again with a new priority or timeout.
    pub(crate) fn end_reservation(&mut self, task: QueuedTask) {
        if self.was_overtaken_at_lock(task) {
            self.overtaken_at_lock.remove(&task);
        }
        if self.reservation(task).is_some() {
            Arc::make_mut(&mut self.reservations).retain(|stored| stored.task != task);
        }
    }
}
