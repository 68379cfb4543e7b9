//! An approval that names who may give it holds for one run. A rerun of anything behind it asks again.

use model::{Approvers, JobSpec, RangeSet, Rule, TaskPosition, Topology};

/// Moves each carried-over approval with named approvers to the first repeated tasks behind it, so
/// that nothing else has to run again. A task can have only one approval. If that is not enough,
/// repeats the tasks that have the approvals instead, and returns `false`.
pub(super) fn ask_again(
    spec: &mut JobSpec,
    topology: &Topology,
    repeated: &mut [RangeSet],
) -> bool {
    if !spec.tasks.iter().any(|task| task.graph.approvers.is_some()) {
        return true;
    }

    let Moves { moves, gates, fits } = plan_moves(spec, topology, repeated);
    if !fits {
        for gate in gates.iter() {
            repeated[gate as usize] = spec.tasks[gate as usize].ordinals(None);
        }
        return false;
    }

    for (gate, task) in moves {
        let from = spec.tasks[gate as usize].graph.clone();
        let to = &mut spec.tasks[task as usize].graph;
        to.approval = to.approval.take().or_else(|| from.approval.clone());
        to.approvers.clone_from(&from.approvers);
    }
    true
}

/// Where carried-over approvals are asked again. A gate is a task with named approvers.
struct Moves {
    /// Pairs of a gate and a task that gets its approval.
    moves: Vec<(TaskPosition, TaskPosition)>,
    /// All carried-over gates that come before a repeated task.
    gates: RangeSet,
    /// Whether one approval is enough for each task.
    fits: bool,
}

fn plan_moves(spec: &JobSpec, topology: &Topology, repeated: &[RangeSet]) -> Moves {
    let approvers = |task: TaskPosition| spec.tasks[task as usize].graph.approvers.as_deref();
    let is_whole =
        |task: TaskPosition| repeated[task as usize] == spec.tasks[task as usize].ordinals(None);
    let add =
        |to: &mut RangeSet, more: &RangeSet| more.ranges().for_each(|range| to.insert_range(range));

    // For each task: the approvals before it that are carried over, and those that are given anew before it starts.
    let mut owed = vec![RangeSet::new(); repeated.len()];
    let mut given = vec![RangeSet::new(); repeated.len()];
    let mut moves = Vec::new();
    let mut gates = RangeSet::new();
    let mut fits = true;
    for task in topology.in_order() {
        let mut before = RangeSet::new();
        let mut anew = RangeSet::new();
        let elements = &repeated[task as usize];
        for parent in topology.parents(task) {
            add(&mut before, &owed[parent.task as usize]);
            let is_awaited = !parent.is_element_wise || repeated[parent.task as usize] == *elements;
            if is_awaited && spec.tasks[task as usize].graph.rule == Rule::default() {
                add(&mut anew, &given[parent.task as usize]);
            }
        }

        let is_repeated = !elements.is_empty();
        if is_repeated {
            let missing: Vec<_> = before.iter().filter(|gate| !anew.contains(*gate)).collect();
            let wanted: Option<&Approvers> =
                approvers(task).or_else(|| approvers(*missing.first()?));
            fits &= missing.iter().all(|gate| approvers(*gate) == wanted);
            if approvers(task).is_none()
                && let Some(gate) = missing.first()
            {
                moves.push((*gate, task));
            }
            add(&mut gates, &before);
            anew = before.clone();
        }

        if approvers(task).is_some() && !is_whole(task) {
            before.insert(task);
            if is_repeated {
                anew.insert(task);
            }
        }
        given[task as usize] = if is_repeated { anew } else { RangeSet::new() };
        owed[task as usize] = before;
    }
    Moves { moves, gates, fits }
}
