//! Whether a placement without a plan would take room that is kept for another task.

use crate::fit::Demand;
use crate::node::Node;
use crate::queue::QueuedTask;
use crate::sharing::Reservation;
use crate::state::State;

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
            let kept = spec.amounts().times(members);
            let has = node.capacity;
            let moves = demand.wants;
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
        self.sharing.reservations().iter().find_map(would_lack)
    }
}
