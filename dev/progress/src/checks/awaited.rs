//! An element that waits for one of another run is released with the end of that, and not before.

use model::{After, Awaited};
use state_machine::{Run, State, TaskRun};

use crate::Fault;
use crate::cluster::Cluster;

pub(super) fn check(cluster: &mut Cluster) -> Result<(), Fault> {
    let state = cluster.state();
    let mut has_early_release = false;
    for (id, run) in state.runs().graphs() {
        let Some(after) = run.spec.graph.after.iter().find(|one| one.is_element_wise()) else {
            continue;
        };
        let task = &run.tasks[0];
        let has_begun = run.graph.as_ref().is_some_and(|graph| graph.begun_ms.is_some());
        let may_be_released = has_begun && run.spec.tasks[0].graph.approval.is_none();

        let ordinals = 0..run.spec.tasks[0].indices().count();
        for ordinal in ordinals.filter(|ordinal| is_unfinished(task, *ordinal)) {
            let has_to_wait = has_to_wait(state, run, after, ordinal);
            let is_blocked = task.blocked.contains(ordinal);
            if has_to_wait && !is_blocked {
                return Err(format!("released too early: ordinal {ordinal} of run {id}"));
            }
            if !has_to_wait && is_blocked && may_be_released {
                return Err(format!("not released: ordinal {ordinal} of run {id}"));
            }
            has_early_release |= !is_blocked && state.runs().contains(after.run);
        }
    }
    if has_early_release {
        cluster.note("seconds with elements released before their awaited run has ended");
    }
    Ok(())
}

fn has_to_wait(state: &State, run: &Run, after: &After, ordinal: u32) -> bool {
    let Some(other) = state.run(after.run) else { return false };
    let index = match after.awaited {
        Awaited::Element(index) => Some(index),
        _ => run.spec.sole_array().map(|own| own.index(ordinal)),
    };
    let counterpart = index.and_then(|index| other.spec.sole_array()?.ordinal(index));
    counterpart.is_none_or(|ordinal| is_unfinished(&other.tasks[0], ordinal))
}

fn is_unfinished(task: &TaskRun, ordinal: u32) -> bool {
    let waiting = [&task.blocked, &task.queued, &task.delayed];
    waiting.iter().any(|set| set.contains(ordinal)) || task.live.contains_key(&ordinal)
}
