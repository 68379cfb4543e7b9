//! Creates trace records from the events of a journal entry.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{JobSpec, RunId, TaskPosition};
use state_machine::{AttemptEnded, Event, Run, State};

use super::record::{Commit, EndedAttempt, Placed, PlacedPart, Record, RunEnded};
use super::sender::Traces;

/// Only the first elements of a task get spans of their own, so that large arrays cost no more.
pub const ELEMENTS_MAX: u32 = 100;
/// Only the first attempts of an element get spans.
pub const ATTEMPTS_MAX: u32 = 20;
/// Only the first tasks of a job get spans.
pub const TASKS_MAX: u32 = 20;

/// Traces what a batch did. `state` is the state after the batch.
pub fn trace_entry(traces: &Traces, events: &[Event], state: &State, commit: Commit) {
    let mut entry = Entry { traces, events, state, commit, placed: BTreeMap::new() };
    for event in events {
        entry.take(event);
    }
    for (_, placed) in entry.placed {
        traces.send(Record::Placed(Box::new(placed)));
    }
    // Sent last, so that all other records of a run precede its end.
    for event in events {
        if let Event::RunEnded { run, last, .. } = event
            && traces.is_sampled(*run)
        {
            traces.send(Record::RunEnded(Box::new(run_ended(*run, last, commit))));
        }
    }
}

struct Entry<'a> {
    traces: &'a Traces,
    events: &'a [Event],
    state: &'a State,
    commit: Commit,
    placed: BTreeMap<RunId, Placed>,
}

impl Entry<'_> {
    fn take(&mut self, event: &Event) {
        let commit = self.commit;
        match event {
            Event::RunCreated { run } if self.traces.is_sampled(*run) => {
                self.traces.send(Record::Created { run: *run, commit });
            }
            Event::Assigned { node, run, task, items, .. } if self.traces.is_sampled(*run) => {
                let Some(spec) = self.spec(*run) else { return };
                let parts = Vec::new();
                let placed = self.placed.entry(*run);
                let placed = placed.or_insert(Placed { run: *run, count: 0, parts, commit });
                placed.count += items.len() as u64;

                let Some(task_spec) = spec.tasks.get(*task as usize) else { return };
                let first_traced = items.iter().find(|(index, number)| {
                    let ordinal = task_spec.indices().ordinal(*index);
                    ordinal.is_some_and(|ordinal| has_spans(*task, ordinal, *number))
                });
                if let Some((first_index, _)) = first_traced {
                    placed.parts.push(PlacedPart {
                        task: *task,
                        name: task_spec.name.clone(),
                        node: *node,
                        first_index: *first_index,
                        count: items.len() as u64,
                    });
                }
            }
            Event::AttemptEnded(ended) => {
                let element = ended.attempt.element;
                let is_traced = has_spans(element.task, ended.ordinal, ended.attempt.number);
                if is_traced && self.traces.is_sampled(element.run) {
                    self.traces.send(Record::EndedAttempt(Box::new(self.ended(ended))));
                }
            }
            _ => {}
        }
    }

    fn ended(&self, ended: &AttemptEnded) -> EndedAttempt {
        let element = ended.attempt.element;
        let spec = self.spec(element.run);
        let task = spec.as_ref().and_then(|spec| spec.tasks.get(element.task as usize));
        EndedAttempt {
            attempt: ended.attempt,
            task: task.map(|task| task.name.clone()).unwrap_or_default(),
            node: ended.node,
            placed_ms: ended.placed_ms,
            outcome: ended.outcome.clone(),
            state: ended.state,
            commit: self.commit,
        }
    }

    /// The specification of a run that is active, or ended with this entry.
    fn spec(&self, run: RunId) -> Option<Arc<JobSpec>> {
        let last = || {
            self.events.iter().find_map(|event| match event {
                Event::RunEnded { run: ended, last, .. } if *ended == run => Some(&last.spec),
                _ => None,
            })
        };
        self.state.run(run).map(|run| run.spec.clone()).or_else(|| last().cloned())
    }
}

fn has_spans(task: TaskPosition, ordinal: u32, number: u32) -> bool {
    task < TASKS_MAX && ordinal < ELEMENTS_MAX && number <= ATTEMPTS_MAX
}

fn run_ended(run: RunId, last: &Run, commit: Commit) -> RunEnded {
    let counts = last.counts();
    let state_machine::Verdict { state, exit_code, summary } = last.verdict();
    RunEnded {
        run,
        spec: last.spec.clone(),
        submitted_ms: last.submitted_ms,
        rerun_of: last.rerun_of,
        state,
        exit_code,
        summary,
        counts: counts.into_iter().collect(),
        commit,
    }
}
