//! The values of keys, and their JSON. They have only what is replicated.

use bytes::Bytes;
use model::{
    Cause, Element, Fence, Indices, NodeId, Outcome, RunId, TaskPosition, TaskSpec, TaskState,
};
use proto::api;
use serde::Serialize;
use state_machine::keyspace::{self, Key};
use state_machine::{ActiveAttempt, AttemptEnded, State};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What some elements of one task have in common.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Elements {
    run: RunId,
    task: TaskPosition,
    task_name: String,
    array: Option<Indices>,
    state: TaskState,
    attempt: Option<Box<Attempt>>,
    /// Who ended them without an attempt.
    because: Option<Arc<Cause>>,
    /// The journal time of their end; 0 until then.
    ended_ms: u64,
}

/// The current attempt of an element, or the one that has ended it.
#[derive(Clone, Debug, PartialEq)]
struct Attempt {
    number: u32,
    node: NodeId,
    node_name: String,
    fence: Fence,
    placed_ms: u64,
    started_us: u64,
    because: Option<Arc<Cause>>,
    outcome: Option<Outcome>,
}

#[derive(Serialize)]
struct ElementJson<'a> {
    id: String,
    uuid: String,
    run: u64,
    task: &'a str,
    index: u32,
    state: &'static str,
    attempt: Option<json::Attempt>,
    because: Option<json::Because>,
}

#[derive(Serialize)]
struct NodeJson<'a> {
    id: String,
    name: &'a str,
    capacity: json::Resources,
    epoch: u64,
    version: &'a str,
    containment: &'a str,
    labels: &'a BTreeMap<String, String>,
    drain: Option<DrainJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    url: Option<&'a str>,
}

#[derive(Serialize)]
struct DrainJson {
    because: json::Because,
    since_at: String,
    until_at: Option<String>,
}

impl Elements {
    /// Elements that are neither placed nor ended.
    pub(crate) fn new(run: RunId, task: TaskPosition, spec: &TaskSpec, state: TaskState) -> Self {
        Elements {
            run,
            task,
            task_name: spec.name.clone(),
            array: spec.array_indices(),
            state,
            attempt: None,
            because: None,
            ended_ms: 0,
        }
    }

    pub(crate) fn placed(self, live: &ActiveAttempt, state: &State) -> Elements {
        let attempt = Attempt {
            number: live.number,
            node: live.node,
            node_name: node_name(state, live.node),
            fence: live.fence,
            placed_ms: live.placed_ms,
            started_us: live.started_us,
            because: live.stop.as_ref().map(|(_, because)| because.clone()),
            outcome: None,
        };
        Elements { attempt: Some(Box::new(attempt)), ..self }
    }

    pub(crate) fn ended_by(self, ended: &AttemptEnded, state: &State) -> Elements {
        let attempt = Attempt {
            number: ended.attempt.number,
            node: ended.node,
            node_name: node_name(state, ended.node),
            fence: ended.fence,
            placed_ms: ended.placed_ms,
            started_us: ended.outcome.started_us,
            because: ended.because.clone(),
            // Results and lists may be large.
            outcome: Some(Outcome { results: Default::default(), ..ended.outcome.clone() }),
        };
        Elements { attempt: Some(Box::new(attempt)), ended_ms: state.time_ms(), ..self }
    }

    pub(crate) fn ended_without_attempt(self, because: Arc<Cause>, ended_ms: u64) -> Elements {
        Elements { because: Some(because), ended_ms, ..self }
    }

    pub(crate) fn element(&self, ordinal: u32) -> Element {
        let index = self.array.as_ref().map_or(ordinal, |array| array.index(ordinal));
        Element { run: self.run, task: self.task, index }
    }

    pub(crate) fn status_key(&self, ordinal: u32) -> Key {
        let element = self.element(ordinal);
        match &self.attempt {
            _ if self.state.is_final() => keyspace::end(element, self.state, self.ended_ms),
            Some(attempt) => Key::Running(attempt.node, element),
            None => Key::Queued(element),
        }
    }

    pub(crate) fn json(&self, ordinal: u32) -> Bytes {
        let element = self.element(ordinal);
        let Element { run, index, .. } = element;
        let task = &self.task_name;
        to_bytes(&ElementJson {
            id: match self.array {
                Some(_) => format!("{run}/{task}[{index}]"),
                None => format!("{run}/{task}"),
            },
            uuid: element.uuid().to_string(),
            run: run.0,
            task,
            index,
            state: self.state.name(),
            attempt: self.attempt.as_ref().map(|attempt| attempt.json(self.state)),
            because: self.because.as_deref().map(because),
        })
    }
}

impl Attempt {
    fn json(&self, state: TaskState) -> json::Attempt {
        json::Attempt::from(&api::AttemptStatus {
            number: self.number,
            state: state.to_string(),
            node: self.node_name.clone(),
            fence: self.fence.0,
            placed_ms: self.placed_ms,
            started_us: self.started_us,
            ended_us: self.outcome.as_ref().map_or(0, |outcome| outcome.ended_us),
            summary: self.outcome.as_ref().map(Outcome::describe).unwrap_or_default(),
            outcome: self.outcome.clone().map(Into::into),
            because: self.because.as_deref().cloned().map(Into::into),
        })
    }
}

/// The value of a node. It leaves out what changes with every task, so that a watch stays quiet.
pub(crate) fn node(node: &state_machine::Node) -> Bytes {
    to_bytes(&NodeJson {
        id: node.id.to_string(),
        name: &node.name,
        capacity: json::Resources::from(&proto::resources(node.capacity, &node.counted)),
        epoch: node.epoch,
        version: &node.version,
        containment: &node.containment,
        labels: &node.labels,
        drain: node.drain.as_ref().map(|drain| DrainJson {
            because: because(&drain.because),
            since_at: model::instant::rfc3339_ms(drain.since_ms),
            until_at: drain.until_ms.map(model::instant::rfc3339_ms),
        }),
        url: node.processor.as_ref().map(|processor| processor.url.as_str()),
    })
}

fn node_name(state: &State, node: NodeId) -> String {
    state.node_name(node).map_or_else(|| node.to_string(), str::to_owned)
}

fn because(cause: &Cause) -> json::Because {
    json::Because::from(&proto::job::Because::from(cause.clone()))
}

fn to_bytes(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("the keys of its maps are texts").into()
}
