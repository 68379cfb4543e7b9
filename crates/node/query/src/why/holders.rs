//! The runs that have the most of what a task lacks on some nodes.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use model::{Amounts, RunId, TaskPosition};
use state_machine::node::Assigned;
use state_machine::{Node, State};

use super::answer::Holder;

/// The most runs in one reason.
const HOLDERS_MAX: usize = 3;

/// What a task lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Lack {
    Cpus,
    Memory,
    Counted(String),
}

/// Among the elements that have their room.
pub(super) fn of(state: &State, nodes: &[&Node], lack: &Lack) -> Vec<Holder> {
    let assigned = nodes.iter().flat_map(|node| node.assigned.values());
    among(state, assigned.filter(|at| !at.prefetched), lack)
}

/// The runs whose elements among `assigned` have reserved the most of the lacking resource.
pub(super) fn among<'a>(
    state: &State,
    assigned: impl Iterator<Item = &'a Assigned>,
    lack: &Lack,
) -> Vec<Holder> {
    let mut by_task: BTreeMap<(RunId, TaskPosition), (u64, Amounts)> = BTreeMap::new();
    for at in assigned {
        let (count, sum) = by_task.entry((at.run, at.task)).or_default();
        *count += 1;
        // CPUs that are lent count for the parent.
        sum.resources.add(at.own());
        sum.counted.add(&at.counted);
    }

    let size = |of: &Amounts| match lack {
        Lack::Cpus => (of.resources.cpu_milli, of.resources.memory_bytes),
        Lack::Memory => (of.resources.memory_bytes, of.resources.cpu_milli),
        Lack::Counted(name) => (of.counted.get(name), 0),
    };
    let mut holders: Vec<Holder> = Vec::new();
    for ((id, _), (elements, reserved)) in by_task {
        let Some(run) = state.run(id) else { continue };
        if matches!(lack, Lack::Counted(_)) && size(&reserved).0 == 0 {
            continue;
        }
        match holders.last_mut().filter(|last| last.run == id) {
            Some(last) => {
                last.elements += elements;
                last.reserved.add(&reserved);
            }
            None => holders.push(Holder {
                run: id,
                name: run.spec.name.clone(),
                owner: run.spec.owner.clone(),
                elements,
                reserved,
            }),
        }
    }

    holders.sort_by_key(|holder| (Reverse(size(&holder.reserved)), holder.run));
    holders.truncate(HOLDERS_MAX);
    holders
}
