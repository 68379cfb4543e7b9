//! Finds the CPUs that a child could borrow, but for their node.
//!
//! An ordinary child borrows on its parent's node. That node may be draining, or lack a label or a
//! GPU that the child needs. The parent's CPUs are then *stranded*, and the child uses their quota
//! on another node. Otherwise parents that fill a quota would wait for their children forever.

use model::{Amounts, Resources};
use state_machine::{Demand, Node, NodeLimits, Shape, State, Taken};

use crate::placement::nodes::allocated_assignments;

/// Returns the stranded CPUs, in thousandths, of the run that has submitted tasks with this `shape`.
pub(crate) fn stranded_cpu_milli(state: &State, shape: &Shape) -> u64 {
    let Some(run) = shape.parent.and_then(|id| state.runs().get_if_decoded(id)) else { return 0 };

    let mut stranded_milli = 0;
    for live in (0..run.tasks.len()).flat_map(|task| run.tasks[task].live.values()) {
        let Some(node) = state.node(live.node) else { continue };
        let Some(parent) = node.assigned.get(&live.seq) else { continue };
        let lendable_milli = node.lendable_cpu_milli(live.seq);
        if lendable_milli > 0
            && state.is_waiting_parent(parent, &shape.owner)
            && !fits_beside_parents(state, node, shape, parent.wants.cpu_milli)
        {
            stranded_milli += lendable_milli;
        }
    }
    stranded_milli
}

/// Whether a child that borrows `loan_milli` could start on the node once only waiting parents run
/// there.
fn fits_beside_parents(state: &State, node: &Node, shape: &Shape, loan_milli: u64) -> bool {
    let mut taken = Taken::of(node);
    for other in allocated_assignments(node) {
        if !state.is_waiting_parent(other, &shape.owner) {
            let amounts = Amounts { resources: other.own(), counted: other.counted.clone() };
            taken.remove(&amounts, other.gpus);
        }
    }

    let loan = Resources { cpu_milli: loan_milli, memory_bytes: 0 };
    let mut demand = Demand::of(shape);
    demand.wants = shape.wants.beyond(loan);
    // A child may borrow even on a node that it avoids.
    demand.avoided = &[];
    node.takes_work() && taken.room(node, NodeLimits::default()).fit(&demand, 1) == Ok(1)
}
