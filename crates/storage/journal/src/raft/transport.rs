//! The interface to the network. This crate knows no addresses, certificates or protocols. The node
//! transports the journal's messages as opaque bytes, and authenticates their senders.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::config::{Cluster, Timing};
use super::wire::{Envelope, Message, Refusal, Reply};
use crate::Member;
use crate::blocking::Blocking;

/// The largest message, in bytes: a record of the maximum size with its envelope.
pub const MESSAGE_BYTES_MAX: usize = crate::RECORD_BYTES_MAX + (64 << 10);

/// The future answer to a message.
pub type ResponseFuture<'a> = crate::BoxFuture<'a, Result<Bytes, Unreachable>>;

/// Transports messages to other nodes.
///
/// Messages may be lost, delayed or duplicated, but never altered or delivered to a different node. The other
/// side passes them to [`super::Raft::receive`] and [`super::Raft::receive_snapshot`], with the sender's node
/// as named in its certificate.
pub trait Transport: Send + Sync + 'static {
    /// Sends `message` to the node and returns the answer, within `deadline`. Dropping the future abandons
    /// the call.
    fn call(&self, node: u64, message: Bytes, deadline: Duration) -> ResponseFuture<'_>;

    /// Sends a snapshot: the head, and then the chunks (of at most 1 MiB) as they arrive. The channel is
    /// closed after the last chunk, or if the sender fails; the receiver can tell the difference.
    fn send_snapshot(
        &self,
        node: u64,
        head: Bytes,
        chunks: mpsc::Receiver<Bytes>,
    ) -> ResponseFuture<'_>;
}

/// A node could not be reached, or did not answer in time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("node {node:x} cannot be reached: {reason}")]
pub struct Unreachable {
    /// The node.
    pub node: u64,
    /// Why, for the operator.
    pub reason: String,
}

/// The transport of a group of one, which has no peers.
pub(crate) struct NoTransport;

impl Transport for NoTransport {
    fn call(&self, node: u64, _message: Bytes, _deadline: Duration) -> ResponseFuture<'_> {
        let reason = "this journal has no connection to other nodes".to_owned();
        Box::pin(std::future::ready(Err(Unreachable { node, reason })))
    }

    fn send_snapshot(
        &self,
        node: u64,
        head: Bytes,
        _chunks: mpsc::Receiver<Bytes>,
    ) -> ResponseFuture<'_> {
        self.call(node, head, Duration::ZERO)
    }
}

/// This member's connection to its group, and the state of the other members.
pub(crate) struct Link {
    pub(crate) me: Member,
    pub(crate) timing: Timing,
    pub(crate) transport: Arc<dyn Transport>,
    /// Where to run blocking work.
    pub(crate) blocking: Blocking,
    cluster_id: u128,
    incarnation: AtomicU64,
    peer_status: Mutex<BTreeMap<u64, PeerStatus>>,
}

/// The state of another member.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct PeerStatus {
    /// When it last answered.
    pub(crate) answered: Option<Instant>,
    /// The last term in which it followed this member, and when the message was sent that it last answered
    /// then.
    pub(crate) followed: Option<(u64, Instant)>,
    /// The last entry that it acknowledged to this member, preceded by the term of that acknowledgement.
    pub(crate) matched: (u64, u64),
    /// It has lost entries that it had acknowledged.
    pub(crate) lost: bool,
    /// Since when it has not answered.
    failing_since: Option<Instant>,
    /// The failure has been logged.
    reported: bool,
}

impl Link {
    pub(crate) fn new(
        me: Member,
        cluster: Cluster,
        timing: Timing,
        transport: Arc<dyn Transport>,
        blocking: Blocking,
    ) -> Arc<Self> {
        let incarnation = AtomicU64::new(cluster.incarnation);
        let peer_status = Mutex::default();
        Arc::new(Self {
            me,
            timing,
            transport,
            blocking,
            cluster_id: cluster.id,
            incarnation,
            peer_status,
        })
    }

    pub(crate) fn cluster(&self) -> Cluster {
        Cluster { id: self.cluster_id, incarnation: self.incarnation.load(Ordering::SeqCst) }
    }

    pub(crate) fn set_incarnation(&self, incarnation: u64) {
        self.incarnation.store(incarnation, Ordering::SeqCst);
    }

    /// The envelope for a message to `to`.
    pub(crate) fn envelope(&self, to: u64) -> Envelope {
        Envelope { cluster: self.cluster(), from: self.me, to }
    }

    /// Sends a message and decodes the answer. A refusal is treated as an unreachable member.
    pub(crate) async fn call(
        &self,
        to: Member,
        message: &Message,
        deadline: Duration,
    ) -> Result<Reply, Unreachable> {
        let bytes = message.encode(self.envelope(to.number()));
        let call = self.transport.call(to.node, bytes, deadline);
        let answer = match tokio::time::timeout(deadline, call).await {
            Ok(answer) => answer,
            Err(_) => Err(unreachable(to, format!("no answer within {deadline:?}"))),
        };
        let reply = answer.and_then(|answer| self.read(to, answer));
        if let Err(error) = &reply {
            self.note_failure(to, error);
        }
        reply
    }

    /// Openraft would log a failure ten times a second; this logs it once.
    fn note_failure(&self, to: Member, error: &Unreachable) {
        let limit = self.timing.election_max * 2;
        let must_report = {
            let mut peer_status = self.peer_status();
            let peer_status = peer_status.entry(to.number()).or_default();
            let since = *peer_status.failing_since.get_or_insert_with(Instant::now);
            since.elapsed() > limit && !std::mem::replace(&mut peer_status.reported, true)
        };
        if must_report {
            tracing::warn!(member = %to, %error, "a member of the journal's group does not answer");
        }
    }

    fn note_answer(&self, to: Member) {
        let was_reported = {
            let mut peer_status = self.peer_status();
            let peer_status = peer_status.entry(to.number()).or_default();
            peer_status.answered = Some(Instant::now());
            peer_status.failing_since = None;
            std::mem::take(&mut peer_status.reported)
        };
        if was_reported {
            tracing::info!(member = %to, "a member of the journal's group answers again");
        }
    }

    /// Decodes the answer of another member.
    pub(crate) fn read(&self, to: Member, answer: Bytes) -> Result<Reply, Unreachable> {
        match Reply::decode(answer) {
            Some(Reply::Refused(refusal)) => {
                if refusal != Refusal::Busy {
                    tracing::debug!(member = %to, %refusal, "another member refuses our messages");
                }
                Err(unreachable(to, refusal.to_string()))
            }
            Some(reply) => {
                self.note_answer(to);
                Ok(reply)
            }
            None => Err(unreachable(to, "its answer cannot be read".to_owned())),
        }
    }

    /// Records that the member follows the leader of `term`, in reply to a message sent at `sent`.
    pub(crate) fn note_followed(&self, member: u64, term: u64, sent: Instant) {
        let mut peer_status = self.peer_status();
        let peer_status = peer_status.entry(member).or_default();
        peer_status.followed = peer_status.followed.max(Some((term, sent)));
    }

    /// Records that the member has acknowledged the log up to `index` to the leader of `term`.
    pub(crate) fn note_matched(&self, member: u64, term: u64, index: u64) {
        let mut peer_status = self.peer_status();
        let peer_status = peer_status.entry(member).or_default();
        if (term, index) > peer_status.matched {
            peer_status.matched = (term, index);
            // A snapshot or another leader has given it what it had lost.
            peer_status.lost = false;
        }
    }

    /// Whether the member has acknowledged this entry to the leader of `term`.
    pub(crate) fn has_matched(&self, member: u64, term: u64, index: u64) -> bool {
        let matched = self.status_of(member).matched;
        matched.0 == term && index <= matched.1
    }

    /// Records that the member has lost acknowledged entries. Returns whether this is new.
    pub(crate) fn note_lost(&self, member: u64) -> bool {
        !std::mem::replace(&mut self.peer_status().entry(member).or_default().lost, true)
    }

    pub(crate) fn status_of(&self, member: u64) -> PeerStatus {
        self.peer_status().get(&member).copied().unwrap_or_default()
    }

    fn peer_status(&self) -> MutexGuard<'_, BTreeMap<u64, PeerStatus>> {
        self.peer_status.lock().expect("no holder of the lock panics")
    }
}

pub(crate) fn unreachable(to: Member, reason: String) -> Unreachable {
    Unreachable { node: to.node, reason }
}
