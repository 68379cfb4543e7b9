//! The tasks that room is kept for. When they can start follows from what runs on their nodes.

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

    /// The command that makes it.
    pub fn to_message(&self) -> Reserve {
        let Reservation { task: (run, task), ref nodes, wrong_guesses, strict_ms, .. } = *self;
        let node_ids = nodes.iter().map(|node| node.to_bytes()).collect();
        Reserve { run: run.0, task, node_ids, wrong_guesses, strict_ms }
    }
}

impl Sharing {
    /// The reservations, the oldest first. Their tasks are in the queue.
    pub fn reservations(&self) -> &[Reservation] {
        &self.reservations
    }

    /// The reservation of a task.
    pub fn reservation(&self, task: QueuedTask) -> Option<&Reservation> {
        self.reservations.iter().find(|one| one.task == task)
    }

    /// Adds a reservation, or replaces that of the same task.
    pub(crate) fn reserve(&mut self, new: Reservation) {
        let all = Arc::make_mut(&mut self.reservations);
        match all.iter_mut().find(|one| one.task == new.task) {
            Some(old) => *old = new,
            None => all.push(new),
        }
        all.drain(..all.len().saturating_sub(STORED_MAX));
    }

    /// Ends the reservation of a task, if it has one.
    pub(crate) fn end_reservation(&mut self, task: QueuedTask) {
        if self.reservation(task).is_some() {
            Arc::make_mut(&mut self.reservations).retain(|one| one.task != task);
        }
    }
}
