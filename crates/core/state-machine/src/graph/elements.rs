//! Runs that wait for single elements of other runs.
//!
//! Nothing is stored for them. An end that breaks a rule ends the elements that wait for it in the same step, so
//! one that is still blocked may start as soon as its counterparts are no longer in the state.

use model::{After, ParentEnd, RangeSet, RunId};
use proto::record::BrokenAfter;

use super::{decide, release};
use crate::answer::Refusal;
use crate::context::Context;
use crate::run::{Broken, Run};
use crate::state::State;

impl State {
    /// Those of these blocked elements of a run that still wait because of one of its dependencies.
    pub fn still_waiting(&self, run: &Run, after: &After, ordinals: &RangeSet) -> RangeSet {
        if !self.runs.contains(after.run) {
            return RangeSet::new();
        }
        // No element has ended in a run that was never decoded.
        let Some(other) = self.runs.get_if_decoded(after.run) else { return ordinals.clone() };
        if after.or_start && other.started_us > 0 {
            return RangeSet::new();
        }

        let counterparts = after.counterparts(&run.spec, &other.spec, ordinals);
        let ended = other.tasks[0].ended_among(&counterparts);
        let mut waiting = ordinals.clone();
        for range in after.followers(&run.spec, &other.spec, &ended).ranges() {
            waiting.remove_range(range);
        }
        waiting
    }
}

/// Tells a new run which of its elements can never start. Only history knows how elements have ended, so the node has
/// looked that up. The submission is refused if a rule was broken since.
pub(crate) fn note_broken(
    state: &State,
    run: &mut Run,
    found: &[BrokenAfter],
) -> Result<(), Refusal> {
    let Some(graph) = &mut run.graph else { return Ok(()) };
    let all = run.spec.graph.after.iter().zip(0..);
    for (after, position) in all.filter(|(after, _)| after.is_element_wise()) {
        let mut count = 0_u64;
        for broken in found.iter().filter(|broken| broken.position == position) {
            let end = broken.end.parse().map_err(|()| proto::InvalidField("broken_after"))?;
            let ordinals = proto::element_ranges(&broken.ordinals).collect();
            graph.unsettled.broken.push(Broken { after: *after, end, ordinals });
            count = count.saturating_add(broken.count);
        }

        let Some(other) = state.runs.get_if_decoded(after.run) else { continue };
        let task = &other.tasks[0];
        let counterparts =
            after.counterparts(&run.spec, &other.spec, &run.spec.tasks[0].ordinals(None));
        let against = task
            .ended
            .iter()
            .filter(|(state, _)| after.is_broken_by(ParentEnd::of_element(**state)));
        let is_current = against.map(|(_, count)| count).sum::<u64>() == count;
        if !is_current && !task.ended_among(&counterparts).is_empty() {
            return Err(Refusal::ElementsHaveEnded { run: after.run });
        }
    }
    Ok(())
}

/// Ends the elements of a run whose rule was broken. This comes before any element is released.
pub(super) fn end_broken(state: &mut State, context: &mut Context, id: RunId) {
    let Some(graph) = state.run_mut(id).and_then(|run| run.graph.as_mut()) else { return };
    for Broken { after, end, ordinals } in std::mem::take(&mut graph.unsettled.broken) {
        let outcome = decide::give_up(after.decide(end), after.rule, &after.describe(), end);
        release::end_blocked(state, context, id, 0, Some(&ordinals), &outcome);
    }
}
