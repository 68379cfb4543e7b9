//! The tasks that room is kept for. When they can start follows from what runs on their nodes.
//!
//! A reservation without nodes keeps no room, only the turn of a task that has been passed for a lock.

use std::sync::Arc;

use model::{NodeId, RunId};
use proto::record::Reserve;

use super::Sharing;
use crate::queue::QueuedTask;

/// The most reservations that are stored. Some of them give way to others for a time.
pub(super) const STORED_MAX: usize = 64;

/// The nodes that keep room for a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reservation {
    /// The task.
    pub task: QueuedTask,
    /// Its node, or one for each member of a gang.
    pub nodes: Vec<NodeId>,
    /// Since when the task has it, Unix milliseconds.
    pub since_ms: u64,
    /// When these nodes were chosen, or the last guess turned out wrong.
    pub chosen_ms: u64,
    /// How often tasks that have passed it on these nodes have delayed it.
    pub wrong_guesses: u32,
    /// For how long after `chosen_ms` only timeouts pass it.
    pub strict_ms: u64,
}

impl Reservation {
    /// `None` if the id of a node is invalid.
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

    /// The reservation of a task that has been passed for a lock.
    pub fn without_nodes(task: QueuedTask) -> Reservation {
        let nodes = Vec::new();
        Reservation { task, nodes, since_ms: 0, chosen_ms: 0, wrong_guesses: 0, strict_ms: 0 }
    }

    /// The command that makes it.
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

    /// The reservation of a task.
    pub fn reservation(&self, task: QueuedTask) -> Option<&Reservation> {
        self.reservations.iter().find(|one| one.task == task)
    }

    /// Whether a later task of another owner has got a lock that this one waits for.
    pub fn was_passed(&self, task: QueuedTask) -> bool {
        self.passed.contains(&task)
    }

    /// Adds a reservation, or replaces that of the same task.
    pub(crate) fn reserve(&mut self, new: Reservation) {
        if new.nodes.is_empty() {
            self.passed.insert(new.task);
            return;
        }
        let all = Arc::make_mut(&mut self.reservations);
        match all.iter_mut().find(|one| one.task == new.task) {
            Some(old) => *old = new,
            None => all.push(new),
        }
        all.drain(..all.len().saturating_sub(STORED_MAX));
    }

    /// Ends the reservation of a task, if it has one.
    pub(crate) fn end_reservation(&mut self, task: QueuedTask) {
        if self.was_passed(task) {
            self.passed.remove(&task);
        }
        if self.reservation(task).is_some() {
            Arc::make_mut(&mut self.reservations).retain(|one| one.task != task);
        }
    }
}
