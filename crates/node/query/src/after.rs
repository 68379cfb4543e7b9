//! What has already become of the runs and elements that a new run waits for. The state knows only what has not ended.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use history::{History, RunHead};
use model::{After, Awaited, JobSpec, ParentEnd, RangeSet, Refused};
use proto::record::BrokenAfter;

use crate::rerun::{FinalStates, Past};
use crate::resolve::{Resolved, resolve};
use crate::view::View;

/// The most ranges of elements that one submission can carry, which take about 2 MB.
const RANGES_MAX: usize = 200_000;

/// How a run has ended for the rules of those that wait for it.
pub fn end_for_followers(head: &RunHead) -> ParentEnd {
    let states = head.profile.counts.iter().flatten().map(|(state, _)| *state);
    ParentEnd::of_run(head.profile.state, states)
}

/// The dependencies of a job on single elements that can no longer be met.
pub fn broken_after(
    view: &View,
    history: &History,
    job: &JobSpec,
) -> Result<Vec<BrokenAfter>, Refused> {
    let mut known = BTreeMap::new();
    let mut all = Vec::new();
    for (after, position) in job.graph.after.iter().zip(0..) {
        if !after.is_element_wise() {
            continue;
        }
        let (other, states) = match known.entry(after.run) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(look_up(view, history, after)?),
        };
        require_element(after, &other.spec)?;

        let mut add = |end: ParentEnd, count: u64, ordinals: RangeSet| {
            if after.is_broken_by(end) {
                let ordinals = proto::ranges(&ordinals);
                all.push(BrokenAfter { position, end: end.to_string(), count, ordinals });
            }
        };
        for (state, ended) in states.iter() {
            add(
                ParentEnd::of_element(state),
                ended.len(),
                after.followers(job, &other.spec, ended),
            );
        }
        if let Some(head) = &other.ended
            && !view.state.runs().contains(after.run)
        {
            add(end_for_followers(head), 0, after.unpaired(job, &other.spec));
        }
    }

    if all.iter().map(|broken| broken.ordinals.len()).sum::<usize>() > RANGES_MAX {
        return Err(Refused::invalid(
            "after: more than 200,000 elements could never start; submit only the others",
        ));
    }
    Ok(all)
}

/// An awaited run, and how its elements have ended so far if it is an array.
pub(crate) fn look_up(
    view: &View,
    history: &History,
    after: &After,
) -> Result<(Resolved, FinalStates), Refused> {
    let other = resolve(view, history, &after.run.to_string())?;
    let past = Past::new(history);
    let states = match view.state.run(after.run) {
        _ if other.spec.sole_array().is_none() => FinalStates::default(),
        Some(live) => past.final_states_so_far(after.run, &live, 0)?,
        None => past.final_states(&other, 0)?,
    };
    Ok((other, states))
}

fn require_element(after: &After, other: &JobSpec) -> Result<(), Refused> {
    let Awaited::Element(index) = after.awaited else { return Ok(()) };
    if other.sole_array().is_some_and(|indices| indices.ordinal(index).is_some()) {
        return Ok(());
    }
    Err(Refused::invalid(format!("after: run {} is no array with the index {index}", after.run)))
}
