//! A naive key-value store that executes the transactions by which the keyspace describes
//! scheduling. Each one compares keys, deletes some and puts others, and fails if a comparison
//! fails.
//!
//! The store uses the state machine's decisions, such as where an element is placed or whether it is
//! retried, but keeps its own data as text. The state machine's view of itself must always be equal to
//! it.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Attempt, Element, JobSpec, NodeId, RangeSet, RunId, TaskState};
use proto::record::{self, command::Kind};
use state_machine::{AttemptEnded, Event, Run, State, keyspace};

/// The key-value store.
#[derive(Default)]
pub(crate) struct Store {
    keys: BTreeMap<String, String>,
    /// The keys of ended elements, as built by the state machine.
    ended: BTreeMap<String, String>,
    /// The last epoch of every node, including removed ones.
    epochs: BTreeMap<NodeId, u64>,
    /// The first index and the step of each run's array.
    arrays: BTreeMap<RunId, (u32, u32)>,
}

impl Store {
    /// Executes the transactions for a command and its events, in order.
    pub(crate) fn execute(&mut self, kind: &Kind, events: &[Event], state: &State) {
        let time_ms = state.time_ms();
        for event in events {
            match event {
                Event::NodeRegistered { node, epoch }
                | Event::NodeLost { node, epoch }
                | Event::NodeVoided { node, epoch } => {
                    let key = format!("/node/{node}");
                    let before = self.epochs.insert(*node, *epoch).unwrap_or_default();
                    assert!(before <= *epoch, "an epoch never falls");
                    assert!(
                        self.keys.contains_key(&key) || before < *epoch,
                        "a node registers again only in a new epoch"
                    );
                    self.keys.insert(key, epoch.to_string());
                }
                // A member without a worker part has no key.
                Event::NodeRemoved { node, .. } => _ = self.keys.remove(&format!("/node/{node}")),
                Event::Job(_) | Event::Tick(_) | Event::Alert(_) | Event::Marked(_) => {}
                Event::PausedTick(_) | Event::PausedRange(_) => {}
                Event::RunCreated { run } => {
                    let job = &created(*run, events, state).spec;
                    match kind {
                        _ if job.source.is_some() => self.submit(*run, job, None),
                        Kind::SubmitJob(submit) => self.submit(*run, job, submit.rerun.as_ref()),
                        // The look of a watch.
                        Kind::ChangeTriggers(_) => self.submit(*run, job, None),
                        _ => panic!("only `SubmitJob` and registered jobs create runs"),
                    }
                }
                Event::Assigned { node, run, items, .. } => {
                    for (index, number) in items {
                        let element = Element { run: *run, task: 0, index: *index };
                        self.place(element, *node, *number);
                    }
                }
                Event::Started { attempt } => self.set_status(attempt, None, "running"),
                Event::Stop { node, attempts, .. } => {
                    for one in attempts {
                        self.set_status(one, Some(*node), "stopping");
                    }
                }
                Event::AttemptEnded(end) => self.end(end, time_ms),
                Event::ElementsEnded { run, ordinals, state, .. } => {
                    self.end_without_attempt(*run, ordinals, *state, time_ms);
                }
                Event::RunEnded { run, .. } => {
                    assert!(self.arrays.remove(run).is_some(), "a run ends once");
                }
                Event::NodeDraining { .. } | Event::NodeDrained { .. } => {}
                Event::NodeResumed { .. }
                | Event::Withdraw { .. }
                | Event::Signal { .. }
                | Event::TimeoutSet { .. } => {}
                Event::Changed(_) | Event::Purge(_) | Event::PickRefused { .. } => {}
            }
        }
    }

    /// Compares the store with the state machine's view of itself.
    pub(crate) fn check(&self, state: &State) {
        let mut view = self.ended.clone();
        keyspace::walk(state, |key, value| {
            assert_eq!(view.insert(key.to_string(), value), None, "keys are unique");
        });
        let only = |one: &BTreeMap<String, String>, other: &BTreeMap<String, String>| {
            let here = one.iter().filter(|(key, value)| other.get(*key) != Some(*value));
            here.map(|(key, value)| format!("{key} = {value}")).collect::<Vec<_>>()
        };
        let differ = (only(&view, &self.keys), only(&self.keys, &view));
        assert_eq!(
            differ,
            Default::default(),
            "only in the state machine's view, only in the store"
        );
    }

    /// `put /task/ID, put /task/status/queued/ID` for each element, unless it exists.
    fn submit(&mut self, run: RunId, job: &JobSpec, rerun: Option<&record::Rerun>) {
        let array = job.tasks[0].indices().bounds();
        let step = array.step.max(1);
        self.arrays.insert(run, (array.first, step));
        let all = (array.last - array.first) / step + 1;
        let repeated = rerun.map(|rerun| &rerun.tasks[0].ordinals);
        let is_new = |ordinal: &u32| {
            repeated.is_none_or(|ranges| {
                ranges.iter().any(|range| (range.first..=range.last).contains(ordinal))
            })
        };
        for ordinal in (0..all).filter(is_new) {
            let id = self.id(run, ordinal);
            self.put_new(format!("/task/{id}"), String::new());
            self.put_new(format!("/task/status/queued/{id}"), String::new());
        }
    }

    /// `if queued/ID: delete it, put running/NODE/ID`.
    fn place(&mut self, element: Element, node: NodeId, number: u32) {
        let id = element.uuid();
        assert!(self.keys.contains_key(&format!("/node/{node}")), "the node is known");
        self.delete(&format!("/task/status/queued/{id}"));
        let value = format!("#{number} scheduled");
        self.put_new(format!("/task/status/running/{node}/{id}"), value);
    }

    /// `if running/NODE/ID is attempt N: put its new status`. An attempt that is being stopped
    /// stays so.
    fn set_status(&mut self, attempt: &Attempt, node: Option<NodeId>, into: &str) {
        let id = attempt.element.uuid();
        let key = self.running(&id.to_string());
        assert!(node.is_none_or(|node| key.contains(&node.to_string())), "{key}");
        let value = self.keys.get_mut(&key).unwrap();
        let (number, state) = value.split_once(' ').unwrap();
        assert_eq!(number, format!("#{}", attempt.number));
        if state != "stopping" {
            *value = format!("{number} {into}");
        }
    }

    /// `if running/NODE/ID is attempt N: delete it, put complete/EPOCH/ID`, or `canceled`, or
    /// `queued` for a retry.
    fn end(&mut self, end: &AttemptEnded, time_ms: u64) {
        let id = end.attempt.element.uuid().to_string();
        let value = self.delete(&format!("/task/status/running/{}/{id}", end.node));
        assert!(value.starts_with(&format!("#{} ", end.attempt.number)), "{value}");
        match end.state {
            Some(state) => self.put_end(end.attempt.element, state, time_ms),
            None => self.put_new(format!("/task/status/queued/{id}"), String::new()),
        }
    }

    /// `if queued/ID: delete it, put complete/EPOCH/ID`, or `canceled`.
    fn end_without_attempt(
        &mut self,
        run: RunId,
        ordinals: &RangeSet,
        state: TaskState,
        time_ms: u64,
    ) {
        for ordinal in ordinals.iter() {
            let id = self.id(run, ordinal);
            self.delete(&format!("/task/status/queued/{id}"));
            let (first, step) = self.arrays[&run];
            let element = Element { run, task: 0, index: first + step * ordinal };
            self.put_end(element, state, time_ms);
        }
    }

    fn put_end(&mut self, element: Element, state: TaskState, time_ms: u64) {
        let prefix = if state == TaskState::Canceled { "canceled" } else { "complete" };
        let key = format!("/task/status/{prefix}/{}/{}", time_ms / 1000, element.uuid());
        self.put_new(key, state.name().to_owned());
        self.ended.insert(format!("/task/{}", element.uuid()), String::new());
        let theirs = keyspace::end(element, state, time_ms).to_string();
        self.ended.insert(theirs, state.name().to_owned());
    }

    fn id(&self, run: RunId, ordinal: u32) -> String {
        let (first, step) = self.arrays[&run];
        Element { run, task: 0, index: first + step * ordinal }.uuid().to_string()
    }

    /// The only key of a placed element.
    fn running(&self, id: &str) -> String {
        let within = self.keys.range("/task/status/running/".to_owned()..);
        let mut found = within
            .take_while(|(key, _)| key.starts_with("/task/status/running/"))
            .filter(|(key, _)| key.ends_with(id));
        let (key, _) = found.next().expect("a placed element has a key");
        assert!(found.next().is_none(), "at most one attempt of {id} is placed");
        key.clone()
    }

    fn put_new(&mut self, key: String, value: String) {
        assert_eq!(self.keys.insert(key.clone(), value), None, "{key} already exists");
    }

    fn delete(&mut self, key: &str) -> String {
        self.keys.remove(key).unwrap_or_else(|| panic!("{key} does not exist"))
    }
}

/// A run that these events have created. A later tick may have ended it at once.
pub(crate) fn created(id: RunId, events: &[Event], state: &State) -> Arc<Run> {
    let ended = events.iter().find_map(|event| match event {
        Event::RunEnded { run, last, .. } if *run == id => Some(last.clone()),
        _ => None,
    });
    ended.or_else(|| state.run(id)).unwrap()
}
