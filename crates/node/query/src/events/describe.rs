//! Converts events of the state machine to client events: positions are resolved to names, and the
//! same change of several elements becomes one event.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Actor, Attempt, Cause, Element, NodeId, RangeSet, RunId, TaskPosition, TaskState};
use state_machine::{Run, State, Verdict};

use super::draft::{AttemptChange, Draft, Job};
use super::event::{Event, EventKind, node_name};
use super::jobs;
use crate::facts::describe_stop;

/// How many of the latest drafts are searched for one to merge a change into.
const MERGE_WINDOW: usize = 8;

/// The client events of one journal entry. `state` is the state after the entry.
pub fn describe(events: &[state_machine::Event], state: &State) -> Vec<Event> {
    let mut describer = Describer { state, jobs: BTreeMap::new(), drafts: Vec::new() };
    for event in events {
        if let state_machine::Event::RunEnded { run, last, .. } = event {
            describer.jobs.insert(*run, Some(Job::new(last.spec.clone())));
        }
    }
    for event in events {
        describer.take(event);
    }
    describer.drafts.into_iter().map(Draft::finish).collect()
}

struct Describer<'a> {
    state: &'a State,
    jobs: BTreeMap<RunId, Option<Job>>,
    drafts: Vec<Draft>,
}

impl Describer<'_> {
    fn take(&mut self, event: &state_machine::Event) {
        match event {
            state_machine::Event::NodeRegistered { .. }
            | state_machine::Event::NodeLost { .. }
            | state_machine::Event::NodeDraining { .. }
            | state_machine::Event::NodeDrained { .. }
            | state_machine::Event::NodeResumed { .. }
            | state_machine::Event::NodeRemoved { .. } => self.take_node_event(event),
            state_machine::Event::RunCreated { run } => self.run_created(*run),
            state_machine::Event::Assigned { node, run, task, items, .. } => {
                for (index, number) in items {
                    let element = Element { run: *run, task: *task, index: *index };
                    let attempt = Attempt { element, number: *number };
                    self.add(&AttemptChange {
                        node: Some(*node),
                        state: Some(TaskState::Scheduled),
                        ..AttemptChange::new(EventKind::Assigned, attempt)
                    });
                }
            }
            state_machine::Event::Started { attempt } => self.add(&AttemptChange {
                node: self.live(*attempt).map(|(node, _)| node),
                state: Some(TaskState::Running),
                ..AttemptChange::new(EventKind::Started, *attempt)
            }),
            state_machine::Event::Stop { node, attempts, cause } => {
                for attempt in attempts {
                    let because = self.live(*attempt).and_then(|(_, because)| because);
                    self.add(&AttemptChange {
                        node: Some(*node),
                        state: Some(TaskState::Stopping),
                        because: because.as_ref(),
                        stop: Some(*cause),
                        ..AttemptChange::new(EventKind::Stopping, *attempt)
                    });
                }
            }
            state_machine::Event::AttemptEnded(ended) => self.add(&AttemptChange {
                node: Some(ended.node),
                state: Some(ended.state.unwrap_or(TaskState::Queued)),
                because: ended.because.as_ref(),
                outcome: Some(&ended.outcome),
                ..AttemptChange::new(EventKind::AttemptEnded, ended.attempt)
            }),
            state_machine::Event::ElementsEnded { run, task, ordinals, state, because } => {
                self.elements_ended(*run, *task, ordinals, *state, because);
            }
            state_machine::Event::RunEnded { run, last, ended_ms } => {
                self.run_ended(*run, last, *ended_ms);
            }
            state_machine::Event::Job(event) => {
                self.push_of_job(jobs::job(event, self.state.time_ms()), &event.job)
            }
            state_machine::Event::Alert(alert) => {
                self.push_of_job(jobs::alert(alert, self.state.time_ms()), &alert.schedule.job)
            }
            // Audit changes have a stream of their own, and ticks show as runs or alerts. The others
            // change nothing that clients see, or are reported when the node is lost.
            state_machine::Event::Changed(_)
            | state_machine::Event::Tick(_)
            | state_machine::Event::PausedTick(_)
            | state_machine::Event::PausedRange(_)
            | state_machine::Event::Purge(_)
            | state_machine::Event::Marked(_)
            | state_machine::Event::PickRefused { .. }
            | state_machine::Event::NodeVoided { .. }
            | state_machine::Event::Withdraw { .. }
            | state_machine::Event::Signal { .. }
            | state_machine::Event::TimeoutSet { .. } => {}
        }
    }

    fn take_node_event(&mut self, event: &state_machine::Event) {
        match event {
            state_machine::Event::NodeRegistered { node, epoch } => {
                self.add_node_event(EventKind::NodeRegistered, *node, format!("in epoch {epoch}"));
            }
            state_machine::Event::NodeLost { node, epoch } => {
                let summary = format!("unreachable for longer than its lease; epoch {epoch}");
                self.add_node_event(EventKind::NodeLost, *node, summary);
            }
            state_machine::Event::NodeDraining { node } => {
                let because = self.state.drain(*node).map(|drain| Arc::new(drain.because.clone()));
                let summary = "nothing more is placed there".into();
                self.add_node_event(EventKind::NodeDraining, *node, summary).because = because;
            }
            state_machine::Event::NodeDrained { node } => {
                self.add_node_event(EventKind::NodeDrained, *node, "nothing is left there".into());
            }
            state_machine::Event::NodeResumed { node } => {
                self.add_node_event(EventKind::NodeResumed, *node, "it may take work again".into());
            }
            state_machine::Event::NodeRemoved { node, name } => {
                self.add_node_event(EventKind::NodeRemoved, *node, "it is forgotten".into())
                    .node_name = name.as_str().into();
            }
            _ => {}
        }
    }

    fn run_created(&mut self, run: RunId) {
        let job = self.job(run);
        let mut event = self.run_event(EventKind::RunCreated, run, job.as_ref());
        event.state = Some(TaskState::Queued);
        if let Some(job) = &job {
            event.count = crate::facts::elements(&job.spec);
            event.because = Some(Arc::new(Cause::new(Actor::parse(job.spec.actor.clone()), "")));
        }
        self.push(event, 0, job);
    }

    fn elements_ended(
        &mut self,
        run: RunId,
        task: TaskPosition,
        ordinals: &RangeSet,
        state: TaskState,
        because: &Arc<Cause>,
    ) {
        let job = self.job(run);
        let mut event = self.run_event(EventKind::ElementsEnded, run, job.as_ref());
        event.state = Some(state);
        event.exit_code = Some(crate::code_without_attempt(state));
        event.because = Some(because.clone());
        self.push(event, task, job);
        if let Some(draft) = self.drafts.last_mut() {
            draft.ordinals = ordinals.clone();
        }
    }

    fn run_ended(&mut self, run: RunId, last: &Run, ended_ms: u64) {
        let job = self.job(run);
        let Verdict { state, exit_code, summary } = last.verdict();
        let mut event = self.run_event(EventKind::RunEnded, run, job.as_ref());
        event.time_ms = ended_ms;
        event.state = Some(state);
        event.count = crate::facts::elements(&last.spec);
        event.exit_code = Some(exit_code);
        event.summary = summary;
        event.because = last.canceled.clone();
        self.push(event, 0, job);
    }

    fn add_node_event(&mut self, kind: EventKind, node: NodeId, summary: String) -> &mut Event {
        let mut event = Event::new(kind, self.state.time_ms());
        event.node = Some(node);
        event.node_name = node_name(self.state, node);
        event.summary = summary;
        self.push(event, 0, None);
        &mut self.drafts.last_mut().expect("an event was just pushed").event
    }

    fn job(&mut self, run: RunId) -> Option<Job> {
        let state = self.state;
        let find = || state.run(run).map(|run| Job::new(run.spec.clone()));
        self.jobs.entry(run).or_insert_with(find).clone()
    }

    /// The node of an active attempt, and why it is being stopped, if it is.
    fn live(&self, attempt: Attempt) -> Option<(NodeId, Option<Arc<Cause>>)> {
        let run = self.state.run(attempt.element.run)?;
        let task = attempt.element.task as usize;
        let ordinal = run.spec.tasks.get(task)?.indices().ordinal(attempt.element.index)?;
        let live = run.tasks.get(task)?.live.get(&ordinal)?;
        Some((live.node, live.stop.as_ref().map(|(_, because)| because.clone())))
    }

    fn run_event(&self, kind: EventKind, run: RunId, job: Option<&Job>) -> Event {
        let mut event = Event::new(kind, self.state.time_ms());
        event.run = Some(run);
        if let Some(job) = job {
            event.owner = job.owner.clone();
            event.namespace = job.namespace.clone();
            event.name = job.name.clone();
            event.labels = job.labels.clone();
        }
        event
    }

    /// Merges the change into a similar draft, or starts a new one. One entry may contain thousands
    /// of changes, so the common case allocates nothing.
    fn add(&mut self, change: &AttemptChange<'_>) {
        let Attempt { element, number } = change.attempt;
        let mut recent = self.drafts.iter_mut().rev().take(MERGE_WINDOW);
        if let Some(draft) = recent.find(|draft| draft.can_merge(change)) {
            draft.insert(element.index);
            return;
        }

        let job = self.job(element.run);
        let mut event = self.run_event(change.kind, element.run, job.as_ref());
        event.attempt = number;
        event.state = change.state;
        event.because = change.because.cloned();
        event.node = change.node;
        if let Some(node) = change.node {
            event.node_name = node_name(self.state, node);
        }
        if let Some(outcome) = change.outcome {
            event.summary = outcome.describe();
            event.exit_code = Some(match change.state {
                Some(TaskState::Succeeded) => 0,
                Some(state) if state.is_final() => outcome.failure_code(state),
                _ => outcome.exit_code(),
            });
        }
        if let Some(cause) = change.stop {
            event.summary = describe_stop(cause).to_owned();
        }

        self.push(event, element.task, job);
        if let Some(draft) = self.drafts.last_mut() {
            draft.ending = change.outcome.map(|outcome| outcome.ending.clone());
            draft.insert(element.index);
        }
    }

    fn push_of_job(&mut self, event: Event, id: &model::JobId) {
        let owner = self.state.jobs().get(id).map(|job| job.owner.clone()).unwrap_or_default();
        self.push(Event { owner, namespace: id.namespace().into(), ..event }, 0, None);
    }

    fn push(&mut self, event: Event, position: TaskPosition, job: Option<Job>) {
        let ordinals = RangeSet::new();
        self.drafts.push(Draft { event, position, job, ordinals, ending: None });
    }
}
