//! State shared by the world, its hosts and its clients: the trace, the history, and invariants
//! that hold at any time.
//!
//! The code under test cannot access it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::task::Context;
use std::time::Duration;

use journal::raft::Raft;
use state_machine::State;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch;

use crate::command::HostCommand;
use crate::history::History;
use crate::trace::{Trace, hash_of};

/// The phase of the run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    /// The group is formed without any disruptions.
    #[default]
    Forming,
    /// Disruptions are injected while clients work.
    Disruptions,
    /// There are no more disruptions, and clients query everything.
    Healed,
}

/// The shared state.
pub(crate) struct Shared(Mutex<Inner>);

struct Inner {
    trace: Trace,
    /// The simulated time, for events outside of the hosts.
    now: Duration,
    phase: Phase,
    history: History,
    violation: Option<String>,
    /// By index: the leader and the record's hash, as first delivered to any node. All others must
    /// match.
    delivered: BTreeMap<u64, ((u64, u64), u64)>,
    /// By index: the hash of the state, as first seen on any node. All others must match.
    states: BTreeMap<u64, u64>,
    /// The journal and the command channel of each running node.
    running_nodes: BTreeMap<u64, (Weak<Raft>, UnboundedSender<HostCommand>)>,
    /// The last state applied by each node since its start.
    applied: BTreeMap<u64, State>,
    /// How often the connections between two hosts were reset.
    resets: BTreeMap<(u64, u64), watch::Sender<u64>>,
    counts: Counts,
}

/// Resolves when a connection is reset.
pub(crate) struct Reset(Pin<Box<dyn Future<Output = ()> + Send>>);

impl Reset {
    /// Returns whether the connection was reset, and otherwise wakes the task when it is.
    pub(crate) fn poll(&mut self, context: &mut Context<'_>) -> bool {
        let is_reset = self.0.as_mut().poll(context).is_ready();
        if is_reset {
            // A completed future must not be polled again.
            self.0 = Box::pin(std::future::ready(()));
        }
        is_reset
    }
}

/// The statistics of a run.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Counts {
    pub(crate) messages: u64,
    /// Leaders that have committed an entry.
    pub(crate) leaders: u64,
    pub(crate) snapshots: u64,
    pub(crate) disruptions: u64,
    pub(crate) crashes: u64,
}

/// Only states at multiples of this index are compared, because hashing a state is slow.
const COMPARE_INTERVAL: u64 = 16;

impl Shared {
    pub(crate) fn new(prints: bool) -> Arc<Self> {
        Arc::new(Self(Mutex::new(Inner {
            trace: Trace::new(prints),
            now: Duration::ZERO,
            phase: Phase::default(),
            history: History::default(),
            violation: None,
            delivered: BTreeMap::new(),
            states: BTreeMap::new(),
            running_nodes: BTreeMap::new(),
            applied: BTreeMap::new(),
            resets: BTreeMap::new(),
            counts: Counts::default(),
        })))
    }

    /// Adds a line to the trace.
    pub(crate) fn note(&self, who: &str, what: fmt::Arguments<'_>) {
        let at = turmoil::sim_elapsed();
        let mut inner = self.inner();
        let at = at.unwrap_or(inner.now);
        inner.trace.line(at, who, what);
    }

    /// Adds a message between hosts to the hash of the trace.
    pub(crate) fn record_sent(&self, from: u64, to: u64, bytes: &[u8]) {
        let mut inner = self.inner();
        inner.counts.messages += 1;
        for number in [from, to, hash_of(bytes)] {
            inner.trace.number(number);
        }
    }

    /// Sets the time for events outside of the hosts.
    pub(crate) fn set_now(&self, now: Duration) {
        self.inner().now = now;
    }

    pub(crate) fn phase(&self) -> Phase {
        self.inner().phase
    }

    pub(crate) fn enter(&self, phase: Phase) {
        self.inner().phase = phase;
        self.note("world", format_args!("{phase:?}"));
    }

    /// Records a violated invariant. The first one ends the run.
    pub(crate) fn record_violation(&self, what: String) {
        self.note("world", format_args!("broken: {what}"));
        self.inner().violation.get_or_insert(what);
    }

    /// Returns the violated invariant, if any.
    pub(crate) fn ensure_no_violation(&self) -> Result<(), String> {
        self.inner().violation.clone().map_or(Ok(()), Err)
    }

    pub(crate) fn with_history<T>(&self, work: impl FnOnce(&mut History) -> T) -> T {
        work(&mut self.inner().history)
    }

    pub(crate) fn counts(&self) -> Counts {
        let inner = self.inner();
        let leaders: BTreeSet<_> = inner.delivered.values().map(|(leader, _)| leader).collect();
        Counts { leaders: leaders.len() as u64, ..inner.counts }
    }

    pub(crate) fn update_counts(&self, update: impl FnOnce(&mut Counts)) {
        update(&mut self.inner().counts);
    }

    /// The hash of the trace and its number of lines.
    pub(crate) fn trace_summary(&self) -> (u64, u64) {
        let inner = self.inner();
        (inner.trace.hash(), inner.trace.lines())
    }

    /// Registers a running journal.
    pub(crate) fn journal_started(
        &self,
        node: u64,
        journal: &Arc<Raft>,
        commands: UnboundedSender<HostCommand>,
    ) {
        self.inner().running_nodes.insert(node, (Arc::downgrade(journal), commands));
    }

    pub(crate) fn journal(&self, node: u64) -> Option<Arc<Raft>> {
        self.inner().running_nodes.get(&node).and_then(|(journal, _)| journal.upgrade())
    }

    /// Returns a future that resolves when the connections between two hosts are reset.
    pub(crate) fn on_reset(&self, a: u64, b: u64) -> Reset {
        let pair = (a.min(b), a.max(b));
        let mut resets = self.inner().resets.entry(pair).or_default().subscribe();
        let seen = *resets.borrow_and_update();
        Reset(Box::pin(async move {
            // This cannot fail: the sender outlives all hosts.
            let _ = resets.wait_for(|now| *now != seen).await;
        }))
    }

    /// Resets all connections between two hosts.
    pub(crate) fn reset(&self, a: u64, b: u64) {
        let inner = self.inner();
        if let Some(resets) = inner.resets.get(&(a.min(b), a.max(b))) {
            resets.send_modify(|count| *count += 1);
        }
    }

    /// Sends a command to a node, if it is running.
    pub(crate) fn command(&self, node: u64, command: HostCommand) {
        if let Some((_, commands)) = self.inner().running_nodes.get(&node) {
            let _ = commands.send(command); // The node may be down.
        }
    }

    /// Checks that a delivered entry is the same on all nodes.
    pub(crate) fn check_delivered(&self, node: u64, index: u64, leader: (u64, u64), record: &[u8]) {
        let found = (leader, hash_of(record));
        let first = *self.inner().delivered.entry(index).or_insert(found);
        if first != found {
            self.record_violation(format!(
                "node {node} received {found:?} at {index}, but another node received {first:?}"
            ));
        }
    }

    /// Checks the state that a node has applied, and records it.
    pub(crate) fn record_applied(&self, node: u64, state: &State) {
        let index = state.applied();
        let before = self.inner().applied.insert(node, state.clone());
        if before.is_some_and(|before| before.applied() > index) {
            self.record_violation(format!("node {node} went back to entry {index}"));
        }
        if index.is_multiple_of(COMPARE_INTERVAL) {
            self.compare(node, state);
        }
    }

    /// Checks that all nodes have the same state at this index, and its invariants.
    pub(crate) fn compare(&self, node: u64, state: &State) {
        let (index, hash) = (state.applied(), hash_of_state(state));
        let first = *self.inner().states.entry(index).or_insert(hash);
        if first != hash {
            self.record_violation(format!(
                "node {node} has a different state at {index} than others"
            ));
        }
        for violation in state.check_invariants() {
            self.record_violation(format!("node {node} at {index}: {violation}"));
        }
    }

    /// Forgets the applied state of a node that restarts.
    pub(crate) fn host_restarted(&self, node: u64) {
        self.inner().applied.remove(&node);
    }

    /// The last state applied by a node.
    pub(crate) fn state(&self, node: u64) -> Option<State> {
        self.inner().applied.get(&node).cloned()
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().expect("no holder of the lock panics")
    }
}

fn hash_of_state(state: &State) -> u64 {
    let mut all = Vec::new();
    state_machine::snapshot::encode(state).for_each(|piece| all.extend_from_slice(&piece));
    hash_of(&all)
}
