//! Finds the selected attempts and the nodes that store their output.

use std::collections::{BTreeMap, BTreeSet};

use history::{AttemptFact, ElementRecord, History, StateSet};
use model::{Actor, Attempt, Element, Ending, NodeId, RangeSet, TaskPosition, TaskState};
use query::{Resolved, View};

use crate::{EndedAttempt, OutputIndex};

/// With more tasks than this, the attempts of a whole run are read in one pass.
const TASKS_FEW_MAX: usize = 16;

/// Finished attempts that may have produced output, by node.
pub(super) type EndedByNode = BTreeMap<NodeId, Vec<EndedAttempt>>;

/// Which attempts of the selected elements are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempts {
    All,
    /// Those that have stored a checkpoint, because a rerun continues from the last one. It repeats the work of the others.
    Continued,
}

impl Attempts {
    fn includes(self, fact: &AttemptFact) -> bool {
        let outcome = &fact.outcome;
        // An outcome may also name a checkpoint only to pass it on.
        let has_saved = outcome.is_checkpointed()
            || (outcome.has_saved_at_timeout() && outcome.results.checkpoint.is_some());
        self == Attempts::All || has_saved
    }
}

/// The selected attempts in history. Damaged records are reported as output of the node `own`.
pub(super) fn ended(
    resolved: &Resolved,
    history: &History,
    own: NodeId,
    attempts: Attempts,
) -> EndedByNode {
    let run = resolved.run;
    let mut found = EndedByNode::new();

    // Reading task by task would decode each block of history thousands of times.
    let is_large = resolved.whole && resolved.tasks.len() > TASKS_FEW_MAX;
    let mut all = if is_large {
        history.attempts_of_run(run, |fact| output_index(fact).is_some())
    } else {
        None
    };
    if let Some(all) = &mut all {
        all.sort_by_key(|fact| std::cmp::Reverse(fact.task));
    }

    for (task, ordinals) in &resolved.tasks {
        let array = resolved.spec.tasks[*task as usize].indices();
        let attempt = |ordinal, number| {
            let element = Element { run, task: *task, index: array.index(ordinal) };
            Attempt { element, number }
        };
        let entries: Box<dyn Iterator<Item = ElementRecord>> = match &mut all {
            Some(all) => {
                let of_task = all.split_off(all.partition_point(|fact| fact.task > *task));
                Box::new(of_task.into_iter().map(ElementRecord::Attempt))
            }
            None => Box::new(history.elements(run, *task, ordinals, StateSet::ANY)),
        };

        for entry in entries {
            match entry {
                ElementRecord::Attempt(fact) => {
                    if resolved.attempt.is_some_and(|number| number != fact.number)
                        || !attempts.includes(&fact)
                    {
                        continue;
                    }
                    let attempt = attempt(fact.ordinal, fact.number);
                    let Some(ended) = with_output(attempt, &fact) else { continue };
                    found.entry(fact.node).or_default().push(ended);
                }
                ElementRecord::Ended(..) => {}
                ElementRecord::Damaged(range) => {
                    // Report the whole range once, at its first selected element.
                    if let Some(first) = ordinals.ranges_from(*range.start()).next() {
                        let first = (*first.start()).max(*range.start());
                        let attempt = attempt(first, resolved.attempt.unwrap_or(1));
                        found.entry(own).or_default().push(damaged(attempt));
                    }
                }
            }
        }
    }
    found
}

/// The first selected element that had succeeded before the snapshot from which the cluster was
/// restored. Nothing is known of the output of such elements.
pub(super) fn first_restored(resolved: &Resolved, history: &History) -> Option<Element> {
    let run = resolved.run;
    resolved.tasks.iter().find_map(|(task, ordinals)| {
        let mut records = history.elements(run, *task, ordinals, StateSet::FINAL);
        let found = records.find(|record| {
            let (state, because) = match record {
                ElementRecord::Attempt(fact) => (fact.state, fact.because.as_ref()),
                ElementRecord::Ended(_, end) => (Some(end.state), Some(&end.because)),
                ElementRecord::Damaged(_) => return false,
            };
            state == Some(TaskState::Succeeded)
                && because.is_some_and(|because| because.actor == Actor::Restore)
        })?;
        let ordinal = found.first().max(*ordinals.ranges_from(found.first()).next()?.start());
        let index = resolved.spec.tasks[*task as usize].indices().index(ordinal);
        Some(Element { run, task: *task, index })
    })
}

/// What a read needs to know of a finished attempt; `None` if it has no output.
pub(crate) fn with_output(attempt: Attempt, fact: &AttemptFact) -> Option<EndedAttempt> {
    Some(EndedAttempt {
        attempt,
        output_index: output_index(fact)?,
        bytes: fact.outcome.output_bytes,
        started_us: fact.outcome.started_us,
        ended_us: fact.outcome.ended_us,
        remote_id: fact.outcome.remote.get().map(|job| job.id.as_str().into()),
    })
}

/// Stands for an attempt whose record in history is damaged.
fn damaged(attempt: Attempt) -> EndedAttempt {
    EndedAttempt {
        attempt,
        output_index: OutputIndex::Damaged,
        bytes: u64::MAX,
        started_us: 0,
        ended_us: 0,
        remote_id: None,
    }
}

/// Where the output of a finished attempt is indexed; `None` if it has no output.
pub(crate) fn output_index(fact: &AttemptFact) -> Option<OutputIndex> {
    let outcome = &fact.outcome;
    // After a supervisor is replaced, its node can still recover output. After a node is lost or
    // removed, nothing more is known.
    let actor = || fact.because.as_ref().map(|because| &because.actor);
    let is_of_a_loss = || matches!(actor(), Some(Actor::NodeLost | Actor::NodeRemoved));
    match outcome.output {
        Some(at) => Some(OutputIndex::End(at)),
        // Its output may still be on its way into the service's store, so it has no size.
        None if outcome.remote.get().is_some() && outcome.started_us > 0 => {
            Some(OutputIndex::Lost { was_running: false })
        }
        None if outcome.ending == Ending::Gone => {
            Some(OutputIndex::Lost { was_running: outcome.started_us > 0 && is_of_a_loss() })
        }
        None => (outcome.output_bytes > 0).then_some(OutputIndex::Unwritten),
    }
}

/// The selected indices by task.
pub(super) fn indices(resolved: &Resolved) -> BTreeMap<TaskPosition, RangeSet> {
    let task = |(task, ordinals): &(TaskPosition, RangeSet)| {
        let array = resolved.spec.tasks[*task as usize].indices();
        let mut indices = RangeSet::new();
        if resolved.indices.is_none() && resolved.spec.tasks[*task as usize].graph.each.is_some() {
            // It may not have its items yet.
            indices.insert_range(0..=u32::MAX - 1);
        }
        for range in ordinals.ranges() {
            // For an array with a step this includes indices in between, which belong to no
            // element.
            indices.insert_range(array.index(*range.start())..=array.index(*range.end()));
        }
        (*task, indices)
    };
    resolved.tasks.iter().map(task).collect()
}

/// The selected attempts that are currently placed, by node.
pub(super) fn placed(resolved: &Resolved, view: &View) -> BTreeMap<NodeId, BTreeSet<Attempt>> {
    let mut placed = BTreeMap::<NodeId, BTreeSet<Attempt>>::new();
    let Some(run) = view.state.run(resolved.run) else { return placed };
    for (task, ordinals) in &resolved.tasks {
        let live = &run.tasks[*task as usize].live;
        for (ordinal, one) in ordinals.ranges().flat_map(|range| live.range(range)) {
            if resolved.attempt.is_none_or(|number| number == one.number) {
                let attempt = run.attempt(resolved.run, *task, *ordinal, one.number);
                placed.entry(one.node).or_default().insert(attempt);
            }
        }
    }
    placed
}
