//! Whether a placement without a plan would take room that is kept for another task.

use model::Amounts;

use crate::fit::Demand;
use crate::node::Node;
use crate::queue::QueuedTask;
use crate::state::State;

impl State {
    /// Finds a task with at least this priority whose reservation on `node` would lose room if `count` elements
    /// moved there. They are never backfilled, since that would need an estimate of their run time.
    pub fn task_with_conflicting_reservation(
        &self,
        node: &Node,
        priority: u32,
        demand: &Demand<'_>,
        count: u64,
    ) -> Option<QueuedTask> {
        let mut taken = demand.amounts().times(count);
        taken.add(&Amounts { resources: node.allocated, counted: node.counted_in_use.clone() });

        for reservation in self.sharing.reservations() {
            let members = reservation.nodes.iter().filter(|id| **id == node.id).count() as u64;
            if members == 0 {
                continue;
            }

            let (id, task) = reservation.task;
            let Some(run) = self.run(id) else { continue };
            let spec = &run.spec.tasks[task as usize];
            let reserved = spec.amounts().times(members);
            if spec.priority >= priority && leaves_too_little(node, demand, &taken, &reserved) {
                return Some(reservation.task);
            }
        }
        None
    }
}

/// Whether `taken` leaves less than `reserved` on a node, of any resource that `demand` asks for.
fn leaves_too_little(
    node: &Node,
    demand: &Demand<'_>,
    taken: &Amounts,
    reserved: &Amounts,
) -> bool {
    let free_cpu_milli = node.capacity.cpu_milli.saturating_sub(taken.resources.cpu_milli);
    if demand.wants.cpu_milli > 0 && reserved.resources.cpu_milli > free_cpu_milli {
        return true;
    }

    let free_bytes = node.capacity.memory_bytes.saturating_sub(taken.resources.memory_bytes);
    if demand.wants.memory_bytes > 0 && reserved.resources.memory_bytes > free_bytes {
        return true;
    }

    demand.counted().iter().any(|(name, wanted)| {
        let free = node.counted.get(name).saturating_sub(taken.counted.get(name));
        wanted > 0 && reserved.counted.get(name) > free
    })
}
