//! Tells the runs that wait for single elements that those have ended. The graph then acts on that.

use model::{After, Awaited, ParentEnd, RangeSet, RunId, TaskState};

use crate::context::Context;
use crate::run::{Broken, Run};
use crate::state::State;

/// Has the elements of other runs considered that wait for these ones, which have just ended.
pub(crate) fn note_ended(
    state: &mut State,
    context: &mut Context,
    id: RunId,
    ordinals: &RangeSet,
    final_state: TaskState,
) {
    if ordinals.is_empty() || state.graphs.element_followers.is_empty() {
        return;
    }
    let Some(other) = state.runs.get_if_decoded(id).map(|run| run.spec.clone()) else { return };
    let affected =
        |after: &After, run: &Run| (*after, after.followers(&run.spec, &other, ordinals));
    tell_followers(state, context, id, ParentEnd::of_element(final_state), affected);
}

/// The same for one element. Most clusters have no such followers, and then this allocates nothing.
pub(crate) fn note_one_ended(
    state: &mut State,
    context: &mut Context,
    id: RunId,
    ordinal: u32,
    final_state: TaskState,
) {
    if !state.graphs.element_followers.is_empty() {
        note_ended(state, context, id, &RangeSet::from_iter([ordinal]), final_state);
    }
}

/// The same for the elements that have no counterpart in a run, which has just ended.
pub(crate) fn note_run_ended(
    state: &mut State,
    context: &mut Context,
    id: RunId,
    last: &Run,
    end: ParentEnd,
) {
    let affected = |after: &After, run: &Run| {
        (After { awaited: Awaited::Run, ..*after }, after.unpaired(&run.spec, &last.spec))
    };
    tell_followers(state, context, id, end, affected);
}

/// For a dependency of a follower, `affected` returns what has ended, and the elements that wait for that.
fn tell_followers(
    state: &mut State,
    context: &mut Context,
    id: RunId,
    end: ParentEnd,
    affected: impl Fn(&After, &Run) -> (After, RangeSet),
) {
    let followers = state.graphs.element_followers.range((id, RunId(0))..=(id, RunId::MAX));
    let followers: Vec<RunId> = followers.map(|(_, follower)| *follower).collect();
    for follower in followers {
        let Some(run) = state.runs.get_if_decoded(follower) else { continue };
        let all = run.spec.graph.after.iter();
        let found: Vec<_> = all
            .filter(|after| after.run == id && after.is_element_wise())
            .map(|after| affected(after, run))
            .filter(|(_, ordinals)| !ordinals.is_empty())
            .collect();

        for (after, ordinals) in found {
            let Some(graph) = state.run_mut(follower).and_then(|run| run.graph.as_mut()) else {
                continue;
            };
            if after.is_broken_by(end) {
                graph.unsettled.broken.push(Broken { after, end, ordinals });
            } else {
                graph.reconsider(0, Some(&ordinals));
            }
            context.unsettled.insert(follower);
        }
    }
}
