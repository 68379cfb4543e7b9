//! The history of all requests and replies, and whether it is valid for a linearizable cluster.

mod model;
mod tally;

use std::collections::BTreeMap;

use todc_utils::linearizability::WGLChecker;
use todc_utils::linearizability::history::{Action, History as Actions};

use crate::wire::{Reply, Request};
use model::{Name, Operation};
pub(crate) use tally::Tally;

/// Everything that clients have sent and received.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// Events by job name.
    names: BTreeMap<u64, Vec<Event>>,
    open_request: usize,
    tally: Tally,
}

#[derive(Debug, Clone, Copy)]
struct Event {
    /// The request that this belongs to.
    id: usize,
    kind: EventKind,
}

#[derive(Debug, Clone, Copy)]
enum EventKind {
    Request(Request),
    Reply(Reply),
}

/// A request without a reply.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OpenRequest {
    name: u64,
    id: usize,
}

impl History {
    /// Records a request about a name.
    pub(crate) fn record_request(&mut self, name: u64, request: Request) -> OpenRequest {
        self.open_request += 1;
        let id = self.open_request;
        self.names.entry(name).or_default().push(Event { id, kind: EventKind::Request(request) });
        OpenRequest { name, id }
    }

    /// Records a reply. If the result is unknown, the request stays open, because it may still take
    /// effect at any time.
    pub(crate) fn record_reply(&mut self, open_request: OpenRequest, reply: Reply) {
        self.tally.count(reply);
        let events = self.names.entry(open_request.name).or_default();
        match reply {
            Reply::Unknown => {}
            Reply::NotDone => events.retain(|event| event.id != open_request.id),
            reply => events.push(Event { id: open_request.id, kind: EventKind::Reply(reply) }),
        }
    }

    /// All names that were used in requests.
    pub(crate) fn names(&self) -> impl Iterator<Item = u64> {
        self.names.keys().copied()
    }

    /// The number of replies by kind.
    pub(crate) fn tally(&self) -> Tally {
        self.tally
    }

    /// The runs that clients know of, with their job names.
    pub(crate) fn runs(&self) -> impl Iterator<Item = (u64, u64)> {
        self.names.iter().flat_map(|(name, events)| {
            events.iter().filter_map(|event| match event.kind {
                EventKind::Reply(Reply::Submitted { run, .. } | Reply::Run { run, .. }) => {
                    Some((run, *name))
                }
                _ => None,
            })
        })
    }

    /// Whether a client has tried to cancel this run.
    pub(crate) fn may_be_canceled(&self, name: u64, run: u64) -> bool {
        let events = self.names.get(&name).map(Vec::as_slice).unwrap_or_default();
        events
            .iter()
            .any(|event| matches!(event.kind, EventKind::Request(Request::Cancel { run: of }) if of == run))
    }

    /// Replies that no correct cluster can give.
    pub(crate) fn violations(&self) -> Vec<String> {
        let mut violations = Vec::new();
        let mut names = BTreeMap::new();
        for (run, name) in self.runs() {
            let first = *names.entry(run).or_insert(name);
            if first != name {
                violations.push(format!("run {run} belongs to both job {first} and job {name}"));
            }
        }
        for (name, events) in &self.names {
            if !is_linearizable(events) {
                let lines: Vec<String> = events.iter().map(Event::line).collect();
                let lines = lines.join("\n  ");
                violations
                    .push(format!("the replies about job {name} are not linearizable:\n  {lines}"));
            }
        }
        violations
    }
}

impl Event {
    fn line(&self) -> String {
        match self.kind {
            EventKind::Request(request) => format!("{} asks {request:?}", self.id),
            EventKind::Reply(reply) => format!("{} is answered {reply:?}", self.id),
        }
    }
}

fn is_linearizable(events: &[Event]) -> bool {
    if events.is_empty() {
        return true;
    }
    let mut open: BTreeMap<usize, Request> = BTreeMap::new();
    // Each request counts as a process of its own, because a client goes on after a timeout.
    let mut processes: BTreeMap<usize, usize> = BTreeMap::new();
    let mut actions: Vec<(usize, Action<Operation>)> = Vec::new();
    for Event { id, kind } in events {
        let count = processes.len();
        let process = *processes.entry(*id).or_insert(count);
        match kind {
            EventKind::Request(request) => {
                open.insert(*id, *request);
                actions.push((process, Action::Call((*request, None))));
            }
            EventKind::Reply(reply) => {
                let request = open.remove(id).expect("each reply follows its request");
                actions.push((process, Action::Response((request, Some(*reply)))));
            }
        }
    }
    // Open requests end after everything else.
    for (id, request) in open {
        actions.push((processes[&id], Action::Response((request, None))));
    }
    WGLChecker::<Name>::is_linearizable(Actions::from_actions(actions))
}

#[cfg(test)]
mod tests;
