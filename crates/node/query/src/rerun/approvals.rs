//! An approval that names who may give it holds for one run. A rerun of anything behind it asks again.

use model::{Approvers, JobSpec, RangeSet, Rule, TaskPosition, Topology};

/// Moves each such approval that is carried over to the first repeated tasks behind it, so that nothing else has to
/// run again. A task has room for one. If that is not enough, this repeats the tasks that have the approvals instead,
/// and returns `false`.
pub(super) fn ask_again(
    spec: &mut JobSpec,
    topology: &Topology,
    repeated: &mut [RangeSet],
) -> bool {
    let approvers = |task: TaskPosition| spec.tasks[task as usize].graph.approvers.as_deref();
    let is_whole =
        |task: TaskPosition| repeated[task as usize] == spec.tasks[task as usize].ordinals(None);
    if !spec.tasks.iter().any(|task| task.graph.approvers.is_some()) {
        return true;
    }
    // For each task: the approvals before it that are carried over, and those that are given anew before it starts.
    let mut owed = vec![RangeSet::new(); repeated.len()];
    let mut given = vec![RangeSet::new(); repeated.len()];
    let mut moves = Vec::new();
    let mut gates = RangeSet::new();
    let add =
        |to: &mut RangeSet, more: &RangeSet| more.ranges().for_each(|range| to.insert_range(range));
    let mut fits = true;
    for task in topology.in_order() {
        let mut before = RangeSet::new();
        let mut anew = RangeSet::new();
        let own = &repeated[task as usize];
        for parent in topology.parents(task) {
            add(&mut before, &owed[parent.task as usize]);
            let is_awaited = !parent.is_element_wise || repeated[parent.task as usize] == *own;
            if is_awaited && spec.tasks[task as usize].graph.rule == Rule::default() {
                add(&mut anew, &given[parent.task as usize]);
            }
        }
        if !own.is_empty() {
            let missing: Vec<_> = before.iter().filter(|gate| !anew.contains(*gate)).collect();
            let wanted: Option<&Approvers> =
                approvers(task).or_else(|| approvers(*missing.first()?));
            fits &= missing.iter().all(|gate| approvers(*gate) == wanted);
            moves.extend(
                missing.first().filter(|_| approvers(task).is_none()).map(|gate| (*gate, task)),
            );
            add(&mut gates, &before);
            anew = before.clone();
        }
        if approvers(task).is_some() && !is_whole(task) {
            before.insert(task);
            if !own.is_empty() {
                anew.insert(task);
            }
        }
        given[task as usize] = if own.is_empty() { RangeSet::new() } else { anew };
        owed[task as usize] = before;
    }
    if !fits {
        gates
            .iter()
            .for_each(|gate| repeated[gate as usize] = spec.tasks[gate as usize].ordinals(None));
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
