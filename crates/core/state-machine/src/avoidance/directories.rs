//! Tells a directory that one node lacks from one that is mistyped.
//!
//! A node reports each directory for work or output that it has not found, and cannot know which of the two it is. The report is
//! *confirmed* when a task uses that directory on another node. Only then does it keep work away, as an unmet need,
//! until the node no longer reports it. A task whose directory no node is known to have must never wait because of it.

use model::{Element, NodeId, RunId, TaskSpec, UnfitFor};

use crate::fit::{Demand, Room};
use crate::node::{Assigned, Node};
use crate::run::Run;
use crate::state::State;

/// The most attempts on other nodes that are searched for one that uses a directory.
const SEARCHED_MAX: usize = 1024;

/// Notes that an element has not found one of its directories on a node. Returns true if its task is kept away from
/// there now, and has another node to wait for.
pub(super) fn note_lacking(state: &mut State, element: Element, id: NodeId) -> bool {
    let Some(run) = state.runs.get_if_decoded(element.run) else { return false };
    let spec = &run.spec.tasks[element.task as usize];
    let Some(node) = state.node(id) else { return false };
    let Some(missing) = missing_for(node, spec).cloned() else { return false };

    if !node.unmet_needs.contains(&missing)
        && !is_used_elsewhere(state, element.run, spec, &missing)
    {
        retract(state, &missing);
        return false;
    }
    if !missing.includes(spec) || !has_other_node(state, run, spec) {
        return false;
    }
    confirm(state, id, missing);
    true
}

/// Notes that an element has found the directories that its task has lacked on another node.
pub(super) fn note_found_elsewhere(state: &mut State, element: Element, lacking: NodeId) {
    let Some(run) = state.runs.get_if_decoded(element.run) else { return };
    let spec = &run.spec.tasks[element.task as usize];
    if let Some(missing) = state.node(lacking).and_then(|node| missing_for(node, spec)) {
        confirm(state, lacking, missing.clone());
    }
}

/// Notes that an element has started. If it is the member of a gang in which a start has failed, it shows that the
/// directory which another member lacked is not mistyped. A gang has no success that could show this.
pub(super) fn note_member_started(state: &mut State, element: Element) {
    let Some(run) = state.runs.get_if_decoded(element.run) else { return };
    if run.spec.tasks[element.task as usize].gang.is_none() || !run.sites.has_failures() {
        return;
    }
    let reporting = state.nodes.values().filter(|node| !node.missing_directories.is_empty());
    for lacking in Vec::from_iter(reporting.map(|node| node.id)) {
        note_found_elsewhere(state, element, lacking);
    }
}

/// What a node reports as missing of the directories that a task needs.
fn missing_for<'a>(node: &'a Node, spec: &TaskSpec) -> Option<&'a UnfitFor> {
    node.missing_directories.iter().find(|missing| missing.is_needed_by(spec))
}

fn confirm(state: &mut State, id: NodeId, missing: UnfitFor) {
    let Some(node) = state.node(id) else { return };
    if !node.unmet_needs.contains(&missing) {
        let mut needs = node.unmet_needs.clone();
        needs.push(missing);
        needs.sort();
        state.set_unmet_needs(id, needs);
    }
}

/// Lets all nodes take work for a directory again that none is known to have: it was removed, or mistyped after all.
fn retract(state: &mut State, missing: &UnfitFor) {
    let is_retracted = |need: &UnfitFor| {
        need.is_missing_directory() && need.directory().is_some_and(|path| missing.covers(path))
    };
    if !state.unmet_needs.iter().any(is_retracted) {
        return;
    }
    for node in state.nodes.clone().values() {
        let kept = node.unmet_needs.iter().filter(|need| !is_retracted(need));
        state.set_unmet_needs(node.id, kept.cloned().collect());
    }
}

/// Whether an attempt works in the missing directory on a node that is not known to lack it. If a whole file system
/// seems to be missing, any directory in that counts: the other nodes may be busy with the jobs of other users.
///
/// An attempt of another run counts from its placement, because a bad node ends many jobs before the first start is
/// reported from a good one. One of the same run does not, since it has the same typing mistake.
fn is_used_elsewhere(state: &State, own: RunId, spec: &TaskSpec, missing: &UnfitFor) -> bool {
    let UnfitFor::MissingDirectory { path, is_unmounted } = missing else { return false };
    let mount_point = path.trim_end_matches(|character| character != '/');
    let is_in_mount =
        |cwd: &str| cwd.strip_prefix(mount_point).is_some_and(|rest| !rest.is_empty());

    let is_witness = |assigned: &Assigned| {
        let Some(run) = state.runs.get_if_decoded(assigned.run) else { return false };
        let other = &run.spec.tasks[assigned.task as usize];
        let is_there = missing.is_needed_by(other) || (*is_unmounted && is_in_mount(&other.cwd));
        let is_on_node = other.container.image.is_empty() && other.container.rootfs.is_empty();
        if !is_there || !is_on_node || assigned.prefetched {
            return false;
        }
        let live = run.tasks[assigned.task as usize].live.get(&assigned.ordinal);
        assigned.run != own || live.is_some_and(|live| live.started_us > 0)
    };

    let others = state.nodes.values().filter(|node| missing_for(node, spec).is_none());
    others.flat_map(|node| node.assigned.values()).take(SEARCHED_MAX).any(is_witness)
}

/// Whether a node that is not known to lack the task's directory could run it, once it has room.
fn has_other_node(state: &State, run: &Run, spec: &TaskSpec) -> bool {
    let requirements = spec.requirements();
    let demand = Demand::new(&run.spec, spec, requirements.as_deref());
    state.nodes.values().any(|node| {
        missing_for(node, spec).is_none()
            && node.takes_work_like(spec)
            && Room::empty(node).fit(&demand, 1).is_ok()
    })
}
