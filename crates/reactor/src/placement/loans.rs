//! Places elements of children on the CPUs of the tasks that have submitted them.
//!
//! This comes before all other placement, and takes nothing from it but memory. Each task lends to
//! one element per plan; the next plan follows as soon as this one is applied.

use machine::{Run, State};
use model::{RunId, TaskPosition};
use proto::record::{Pick, Place, Range};

use super::input::PlacementInput;

/// The most children and tasks that one plan examines for a task that could lend.
const EXAMINED_MAX: usize = 1024;
/// The most loans of one plan.
const LOANS_MAX: usize = 1024;

/// A placement for each running task that has CPUs left, and a child that can use them.
pub(super) fn plan(state: &State, input: &PlacementInput) -> Vec<Place> {
    let mut places = Vec::new();
    for parent in state.parents().iter().filter_map(|id| state.run(*id)) {
        let Some(children) = parent.graph.as_ref().map(|graph| &graph.children) else { continue };
        let mut next = children.live().get_min();
        while let Some(&(task, ordinal, _)) = next.filter(|_| places.len() < LOANS_MAX) {
            let lender = parent.tasks[task as usize].live.get(&ordinal);
            let node = lender.and_then(|lender| Some((state.node(lender.node)?, lender.seq)));
            if node.is_some_and(|(node, seq)| node.lendable_cpu_milli(seq) > 0) {
                let mut live = children.live_of(task, ordinal..=ordinal).take(EXAMINED_MAX);
                places.extend(live.find_map(|(id, _)| place(state, input, id, &*state.run(id)?)));
            }
            next = children.live().get_next(&(task, ordinal, RunId(u64::MAX)));
        }
    }
    places
}

fn place(state: &State, input: &PlacementInput, id: RunId, child: &Run) -> Option<Place> {
    let tasks = (0..child.tasks.len() as TaskPosition).filter(|task| {
        child.can_place_more(*task) && !input.awaits_list(&child.spec.tasks[*task as usize])
    });
    tasks.take_while(|_| child.parallel_left() > 0).take(EXAMINED_MAX).find_map(|task| {
        let (node, _) = state.loan_for(child, task, |node| Some(input.nodes.get(&node)?.limits))?;
        let first = child.tasks[task as usize].queued.first()?;
        let ordinals = vec![Range { first, last: first }];
        let picks = vec![Pick { run: id.0, task, ordinals, prefetched: false, borrows: true }];
        let place = Place { node_id: node.to_bytes(), epoch: state.node(node)?.epoch, picks };
        (state.locks().fit_count(&child.spec.tasks[task as usize].locks) > 0).then_some(place)
    })
}
