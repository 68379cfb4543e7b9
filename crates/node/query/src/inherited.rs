//! What reruns have inherited, and from which runs.

use std::collections::BTreeSet;

use history::{ElementRecord, History, Lookup, StateSet};
use model::{RangeSet, RunId, TaskPosition};
use prost::Message;
use proto::record::EndedResults;
use state_machine::{Resumed, State};

use crate::element::{OLDER_RUNS_MAX, older_runs};
use crate::live::ended_of;
use crate::resolve::{Resolved, rerun_of};
use crate::view::View;

/// The selected elements that a rerun has inherited, in the runs in which they ran, the oldest first.
pub fn inherited(view: &View, history: &History, resolved: &Resolved) -> Vec<Resolved> {
    let older = older_runs(view, history, resolved);
    if older.is_empty() {
        return Vec::new();
    }

    let live = resolved.run_in_state(view);
    let ended = |(task, ordinals): &(TaskPosition, RangeSet)| {
        let live = live.as_ref().map(|run| &run.tasks[*task as usize]);
        (*task, ended_of(live, ordinals, 0..=u32::MAX))
    };
    let mut left: Vec<_> = resolved.tasks.iter().map(ended).collect();
    take_own(history, resolved.run, &mut left);

    let mut inherited = Vec::new();
    for run in older {
        let Lookup::Found(head) = history.head(run) else { break };
        let tasks = match rerun_of(&head) {
            Some(_) => take_own(history, run, &mut left),
            None => std::mem::take(&mut left),
        };
        if !tasks.is_empty() {
            inherited.push(Resolved {
                run,
                spec: resolved.spec.clone(),
                ended: Some(head),
                tasks,
                attempt: resolved.attempt,
                whole: false,
                indices: resolved.indices.clone(),
            });
        }
    }
    inherited.reverse();
    inherited
}

/// The selected elements that continue from the checkpoints of older runs, in each run in which they
/// had run before, the latest first.
pub fn before_checkpoints(view: &View, history: &History, resolved: &Resolved) -> Vec<Resolved> {
    let has_checkpoints = resolved.spec.tasks.iter().any(|task| task.checkpoint.is_some());
    if !has_checkpoints || resolved.attempt.is_some() {
        return Vec::new();
    }

    let mut left = resumed_among(view, history, resolved.run, &resolved.tasks);
    let mut earlier = Vec::new();
    let mut next = resolved.source(view);
    for _ in 0..OLDER_RUNS_MAX {
        if left.is_empty() {
            break;
        }
        let Some(run) = next else { break };
        let Lookup::Found(head) = history.head(run) else { break };
        next = rerun_of(&head);

        let tasks = take_own(history, run, &mut left);
        if tasks.is_empty() {
            continue;
        }
        for (task, ordinals) in resumed_among(view, history, run, &tasks) {
            match left.iter_mut().find(|(other, _)| *other == task) {
                Some((_, all)) => ordinals.ranges().for_each(|range| all.insert_range(range)),
                None => left.push((task, ordinals)),
            }
        }
        earlier.push(Resolved {
            run,
            spec: resolved.spec.clone(),
            ended: Some(head),
            tasks,
            attempt: None,
            whole: false,
            indices: resolved.indices.clone(),
        });
    }
    earlier
}

/// Those of these elements that a run has begun with a checkpoint.
fn resumed_among(
    view: &View,
    history: &History,
    run: RunId,
    tasks: &[(TaskPosition, RangeSet)],
) -> Vec<(TaskPosition, RangeSet)> {
    let resumed = if let Some(live) = view.state.run(run) {
        live.resumed.clone()
    } else if let Lookup::Found(bytes) = history.job(run) {
        Resumed::from_messages(&EndedResults::decode(&*bytes).unwrap_or_default().resumed)
    } else {
        Resumed::default()
    };
    let found = tasks.iter().map(|(task, ordinals)| (*task, resumed.among(*task, ordinals)));
    found.filter(|(_, ordinals)| !ordinals.is_empty()).collect()
}

/// Removes the elements that have ended in this run itself from `left`, and returns them.
fn take_own(
    history: &History,
    run: RunId,
    left: &mut Vec<(TaskPosition, RangeSet)>,
) -> Vec<(TaskPosition, RangeSet)> {
    let mut own = Vec::new();
    for (task, ordinals) in left.iter_mut().filter(|(_, ordinals)| !ordinals.is_empty()) {
        let mut found = RangeSet::new();
        for record in history.elements(run, *task, ordinals, StateSet::FINAL) {
            let range = match record {
                ElementRecord::Attempt(attempt) => attempt.ordinal..=attempt.ordinal,
                ElementRecord::Ended(range, _) | ElementRecord::Damaged(range) => range,
            };
            found.extend_from(ordinals, range);
        }

        for range in found.ranges() {
            ordinals.remove_range(range);
        }
        if !found.is_empty() {
            own.push((*task, found));
        }
    }
    left.retain(|(_, ordinals)| !ordinals.is_empty());
    own
}

/// The runs that are kept for good, and all from which they inherit.
pub fn kept_with_sources(state: &State, history: &History) -> BTreeSet<RunId> {
    let source = |run: RunId| match (state.run(run), history.head(run)) {
        (Some(live), _) => live.rerun_of,
        (None, Lookup::Found(head)) => rerun_of(&head),
        (None, Lookup::NotFound | Lookup::Damaged) => None,
    };

    let mut runs = BTreeSet::new();
    for kept in state.kept_runs().ids() {
        let mut next = Some(kept);
        while let Some(run) = next
            && runs.insert(run)
        {
            next = source(run);
        }
    }
    runs
}
