//! The tasks that room is kept for. When they can start follows from what runs on their nodes.

use std::sync::Arc;

use model::{NodeId, RunId};
use proto::record::Reserve;

use super::Sharing;
use crate::fit::Demand;
use crate::node::Node;
use crate::queue::QueuedTask;
use crate::state::State;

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

impl State {
    /// A task with at least this priority for which a node keeps something that `count` elements would take
    /// if they moved there. Nothing passes by its run time here, since that would take a guess.
    pub fn room_is_kept_for(
        &self,
        node: &Node,
        priority: u32,
        demand: &Demand<'_>,
        count: u64,
    ) -> Option<QueuedTask> {
        let mut taken = demand.amounts().times(count);
        taken.add(&model::Amounts {
            resources: node.allocated,
            counted: node.counted_in_use.clone(),
        });
        let would_lack = |reservation: &Reservation| {
            let members = reservation.nodes.iter().filter(|id| **id == node.id).count() as u64;
            let run = self.run(reservation.task.0).filter(|_| members > 0)?;
            let spec = Some(&run.spec.tasks[reservation.task.1 as usize])
                .filter(|spec| spec.priority >= priority)?;
            let (kept, has, moves) = (spec.amounts().times(members), node.capacity, demand.wants);
            let counted = demand.counted().iter().map(|(name, moves)| {
                [moves, kept.counted.get(name), taken.counted.get(name), node.counted.get(name)]
            });
            let own = [
                [
                    moves.cpu_milli,
                    kept.resources.cpu_milli,
                    taken.resources.cpu_milli,
                    has.cpu_milli,
                ],
                [
                    moves.memory_bytes,
                    kept.resources.memory_bytes,
                    taken.resources.memory_bytes,
                    has.memory_bytes,
                ],
            ];
            let lacks =
                |[moves, kept, taken, has]: [u64; 4]| moves > 0 && kept > has.saturating_sub(taken);
            own.into_iter().chain(counted).any(lacks).then_some(reservation.task)
        };
        self.sharing.reservations.iter().find_map(would_lack)
    }
}
