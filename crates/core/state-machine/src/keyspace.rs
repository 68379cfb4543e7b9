//! A view of the state as a key-value store: one key for each element, and one for its status.
//!
//! It is meant for readers who think of a scheduler as transactions that move keys from prefix to
//! prefix. Nothing is stored this way: keys are generated while the state is walked, even for a
//! million equal elements. Elements that have ended are no longer in the state, so their keys are
//! built from the event that reported the end.
//!
//! This module must never make decisions, and no decision may depend on it.
//!
//! ```text
//! /task/ID                            the element, whatever its status
//! /task/status/queued/ID              waits for other tasks, a node, or its next retry
//! /task/status/running/NODE/ID        placed there: `#2 scheduled`, `#2 running`, `#2 stopping`
//! /task/status/complete/EPOCH/ID      has ended in any other final state: `succeeded`, `failed`, …
//! /task/status/canceled/EPOCH/ID      was canceled
//! /node/ID                            a node, with its current epoch
//! ```
//!
//! `ID` is the element's UUID. `EPOCH` is the Unix time of its end in whole seconds, as stamped by
//! the leader, so that everything that ended before a given time is one range of keys.

use std::fmt;

use model::{Element, NodeId, TaskState};

use crate::state::State;

/// A key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Key {
    /// `/task/ID`
    Task(Element),
    /// `/task/status/queued/ID`
    Queued(Element),
    /// `/task/status/running/NODE/ID`
    Running(NodeId, Element),
    /// `/task/status/complete/EPOCH/ID`
    Complete(u64, Element),
    /// `/task/status/canceled/EPOCH/ID`
    Canceled(u64, Element),
    /// `/node/ID`
    Node(NodeId),
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Key::Task(element) => write!(f, "/task/{}", element.uuid()),
            Key::Queued(element) => write!(f, "/task/status/queued/{}", element.uuid()),
            Key::Running(node, element) => {
                write!(f, "/task/status/running/{node}/{}", element.uuid())
            }
            Key::Complete(epoch, element) => {
                write!(f, "/task/status/complete/{epoch}/{}", element.uuid())
            }
            Key::Canceled(epoch, element) => {
                write!(f, "/task/status/canceled/{epoch}/{}", element.uuid())
            }
            Key::Node(node) => write!(f, "/node/{node}"),
        }
    }
}

/// Calls `each` with the keys and values of all nodes and of all elements that have not ended.
///
/// Results that a rerun carries over have no keys of their own: those of the original run stand for
/// them.
pub fn walk(state: &State, mut each: impl FnMut(Key, String)) {
    for (id, node) in state.nodes() {
        each(Key::Node(*id), node.epoch.to_string());
    }
    for (id, run) in state.runs().iter() {
        for ((task, spec), position) in run.tasks.iter().zip(&run.spec.tasks).zip(0..) {
            let array = spec.indices();
            let element =
                |ordinal| Element { run: id, task: position, index: array.index(ordinal) };
            let waiting = task.blocked.iter().chain(task.queued.iter()).chain(task.delayed.iter());
            for element in waiting.map(element) {
                each(Key::Task(element), String::new());
                each(Key::Queued(element), String::new());
            }
            for (ordinal, live) in &task.live {
                let element = element(*ordinal);
                each(Key::Task(element), String::new());
                each(
                    Key::Running(live.node, element),
                    format!("#{} {}", live.number, live.state()),
                );
            }
        }
    }
}

/// The key of an element that ended at `time_ms`; its value is the final state.
pub fn end(element: Element, state: TaskState, time_ms: u64) -> Key {
    let epoch = time_ms / 1000;
    match state {
        TaskState::Canceled => Key::Canceled(epoch, element),
        _ => Key::Complete(epoch, element),
    }
}
