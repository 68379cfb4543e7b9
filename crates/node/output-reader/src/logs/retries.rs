//! Reads from nodes that are unreachable at the moment. They are retried when the node returns, and
//! replaced by a fallback after a while.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use model::NodeId;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::{OutputSources, ReadRequest};

/// How long to wait for a node before showing the fallback. Its session may be moving to another
/// control node, or its daemon restarting.
const GIVE_UP_AFTER: Duration = Duration::from_secs(5);
/// How often other control nodes are tried.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A read that waits for its node.
#[derive(Debug)]
pub(super) struct PendingRead {
    pub(super) node: NodeId,
    pub(super) request: ReadRequest,
    /// Why the node cannot be read, for the user.
    pub(super) why: String,
    /// The fallback has been shown.
    pub(super) is_given_up: bool,
    /// It has not been examined yet.
    is_new: bool,
    requested_at: Instant,
}

/// Since when nodes have not answered. Clones share this, so that several passes over the same output wait only once.
#[derive(Clone, Debug, Default)]
pub struct Silences(Arc<Mutex<BTreeMap<NodeId, Instant>>>);

impl Silences {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The reads that wait for their nodes.
#[derive(Debug)]
pub(super) struct RetryQueue {
    entries: Vec<PendingRead>,
    silences: Silences,
    changes: watch::Receiver<u64>,
    /// There are other control nodes, so a retry may succeed even if no node has connected here.
    has_others: bool,
}

/// What to do with a waiting read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RetryAction {
    Wait,
    Retry,
    GiveUp,
}

impl RetryQueue {
    pub(super) fn new(sources: &OutputSources, silences: Silences) -> RetryQueue {
        RetryQueue {
            entries: Vec::new(),
            silences,
            changes: sources.changes(),
            has_others: sources.has_others(),
        }
    }

    /// Adds a read. `had_output`: the node had sent output before the read failed.
    pub(super) fn add(
        &mut self,
        node: NodeId,
        request: ReadRequest,
        why: String,
        had_output: bool,
    ) {
        let now = Instant::now();
        let mut silences = self.silences.lock();
        let silent_since = silences.entry(node).or_insert(now);
        if had_output {
            *silent_since = now;
        }
        self.entries.push(PendingRead {
            node,
            request,
            why,
            is_given_up: false,
            is_new: true,
            requested_at: now,
        });
    }

    /// Returns a read to the queue, for output that is still to come.
    pub(super) fn requeue(&mut self, entry: PendingRead) {
        self.entries.push(PendingRead { is_new: false, ..entry });
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn clear(&mut self) {
        self.entries.clear();
    }

    /// Takes all reads out of the queue.
    pub(super) fn take(&mut self) -> Vec<PendingRead> {
        std::mem::take(&mut self.entries)
    }

    /// Decides what to do with a read. `is_gone`: its node is lost or removed.
    pub(super) fn next_action(
        &self,
        entry: &PendingRead,
        sources: &OutputSources,
        is_gone: bool,
    ) -> RetryAction {
        let now = Instant::now();
        let retry = self.has_others && now >= entry.requested_at + RETRY_INTERVAL;
        let is_overdue = is_gone || now >= self.due(entry);
        match () {
            () if sources.has(entry.node) || retry => RetryAction::Retry,
            () if is_overdue && !entry.is_given_up => RetryAction::GiveUp,
            () => RetryAction::Wait,
        }
    }

    /// Waits until one of the reads should be examined.
    pub(super) async fn ready(&mut self) {
        if self.entries.is_empty() {
            return std::future::pending().await;
        }
        if self.entries.iter().any(|entry| entry.is_new) {
            return;
        }
        let given_up = |entry: &PendingRead| (!entry.is_given_up).then(|| self.due(entry));
        let retry =
            |entry: &PendingRead| self.has_others.then(|| entry.requested_at + RETRY_INTERVAL);
        let next = self.entries.iter().flat_map(|entry| [given_up(entry), retry(entry)]);
        let next = next.flatten().min();
        let changes = &mut self.changes;
        tokio::select! {
            Ok(()) = changes.changed() => {}
            () = async {
                match next {
                    Some(at) => tokio::time::sleep_until(at).await,
                    None => std::future::pending().await,
                }
            } => {}
        }
    }

    fn due(&self, entry: &PendingRead) -> Instant {
        self.silences.lock().get(&entry.node).copied().unwrap_or(entry.requested_at) + GIVE_UP_AFTER
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{Control, node};

    #[tokio::test(start_paused = true)]
    async fn a_second_pass_does_not_wait_for_the_same_node_again() {
        let control = Control::new(None);
        let first_action = |silences: &Silences| {
            let mut queue = RetryQueue::new(&control.sources, silences.clone());
            queue.add(node(2), ReadRequest::default(), String::new(), false);
            queue.next_action(&queue.entries[0], &control.sources, false)
        };

        let silences = Silences::default();
        assert_eq!(first_action(&silences), RetryAction::Wait);
        tokio::time::advance(GIVE_UP_AFTER).await;
        assert_eq!(first_action(&silences), RetryAction::GiveUp);
        assert_eq!(first_action(&Silences::default()), RetryAction::Wait);
    }
}
