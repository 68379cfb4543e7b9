//! Openraft's connection to other members.
//!
//! Openraft suggests one heartbeat interval as the timeout of every message, but waits for as long as the
//! answer takes. A large record, or a slow disk on the other side, would never get through in that time. So
//! appends with entries have a timeout of their own. Heartbeats use another connection meanwhile.

mod snapshot;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use openraft::BasicNode;
use openraft::entry::RaftEntry;
use openraft::errors::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable as RaftUnreachable,
};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, VoteRequest, VoteResponse,
};
use tokio::time::Instant;

use super::snapshot_file::SnapshotFile;
use super::transport::{Link, Unreachable, unreachable};
use super::types::{Entry, LogId, Snapshot, Types, Vote};
use super::wire::{Appended, Message, Reply};
use crate::Member;

type RpcFailure = RPCError<Types>;

/// Creates connections to members.
#[derive(Clone)]
pub(crate) struct Network(pub(crate) Arc<Link>);

/// A connection to one member, for entries, heartbeats, a snapshot or a vote.
pub(crate) struct Connection {
    target: Member,
    link: Arc<Link>,
    /// How many appends in a row were not answered in time.
    timeouts: u32,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, node: &BasicNode) -> Connection {
        let target = Member::decode(target, &node.addr);
        Connection { target, link: self.0.clone(), timeouts: 0 }
    }
}

impl RaftNetworkV2<Types> for Connection {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RpcFailure> {
        let vote = request.vote;
        let prev = request.prev_log_id;
        let last = request.entries.last().map(Entry::log_id);
        // A request without entries is a heartbeat or a probe.
        let deadline =
            if last.is_some() { self.deadline(&request.entries) } else { option.hard_ttl() };
        // Only what was acknowledged before this is sent can be missed: messages overtake each other.
        let was_acknowledged = self.was_acknowledged(&vote, prev);

        let at = Instant::now();
        let reply = self.link.call(self.target, &Message::Append(request), deadline).await;
        if last.is_some() {
            self.timeouts = if reply.is_ok() { 0 } else { self.timeouts.saturating_add(1) };
        }
        self.note_followed(&vote, at, &reply);
        self.check_response(&vote, prev, last.or(prev), was_acknowledged, reply)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let upto = snapshot.meta.last_log_id;
        let sent = tokio::select! {
            closed = cancel => return Err(StreamingError::Closed(closed)),
            sent = snapshot::send(&self.link, self.target, vote, snapshot) => sent,
        };
        match sent {
            Ok(Reply::Snapshot(theirs)) => {
                if let Some(upto) = upto
                    && theirs <= vote
                {
                    self.note_matched(&vote, upto);
                }
                Ok(SnapshotResponse::new(theirs))
            }
            Ok(other) => Err(StreamingError::Unreachable(self.unexpected(&other))),
            Err(error) => Err(StreamingError::Unreachable(RaftUnreachable::new(&error))),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RpcFailure> {
        let reply = self.link.call(self.target, &Message::Vote(request), option.hard_ttl()).await;
        match reply {
            Ok(Reply::Vote(response)) => Ok(response),
            Ok(other) => Err(RPCError::Unreachable(self.unexpected(&other))),
            Err(error) => Err(RPCError::Unreachable(RaftUnreachable::new(&error))),
        }
    }

    /// Short and constant, so that a member that returns is noticed soon.
    fn backoff(&self) -> Option<Backoff> {
        let pause = self.link.timing.heartbeat.min(Duration::from_millis(200));
        Some(Backoff::new(std::iter::repeat(pause)))
    }
}

impl Connection {
    /// The timeout starts short, so that lost messages are soon repeated. It grows with the size, and after
    /// each timeout, to allow for large records and slow disks.
    fn deadline(&self, entries: &[Entry]) -> Duration {
        let timing = self.link.timing;
        let bytes: usize = entries.iter().map(Entry::bytes).sum();
        let base = timing.election_min + Duration::from_micros(bytes as u64);
        backoff::Backoff::new(base, timing.append_timeout).after(self.timeouts.min(8) + 1)
    }

    /// Every answer to an append, except for a higher vote, means that the member follows this leader.
    fn note_followed(&self, vote: &Vote, at: Instant, reply: &Result<Reply, Unreachable>) {
        if matches!(reply, Ok(Reply::Append(appended)) if !matches!(appended, Appended::Higher(_)))
        {
            self.link.note_followed(self.target.number(), vote.leader_id().term, at);
        }
    }

    /// Converts an answer for openraft, after checking that it is plausible.
    fn check_response(
        &self,
        vote: &Vote,
        prev: Option<LogId>,
        upto: Option<LogId>,
        was_acknowledged: bool,
        reply: Result<Reply, Unreachable>,
    ) -> Result<AppendResult<Types>, RpcFailure> {
        let unreachable_for = |error| Err(RPCError::Unreachable(error));
        let appended = match reply {
            Ok(Reply::Append(appended)) => appended,
            Ok(other) => return unreachable_for(self.unexpected(&other)),
            Err(error) => return unreachable_for(RaftUnreachable::new(&error)),
        };

        match appended {
            Appended::Success => {
                if let Some(upto) = upto {
                    self.note_matched(vote, upto);
                }
                Ok(Ok(upto))
            }
            Appended::Partial(id) if prev <= id && id <= upto => {
                if let Some(id) = id {
                    self.note_matched(vote, id);
                }
                Ok(Ok(id))
            }
            Appended::Conflict if was_acknowledged => {
                if self.link.note_lost(self.target.number()) {
                    tracing::error!(
                        member = %self.target,
                        "a member of the group has lost entries that it had acknowledged: its \
                         directory was restored from a copy, or its disk lost synced writes; it \
                         is not counted any more. Stop it, move its directory `journal` away, and \
                         start it again"
                    );
                }
                unreachable_for(RaftUnreachable::new(&self.lost()))
            }
            Appended::Conflict if let Some(log_id) = prev => {
                Ok(Err(AppendError::Conflict { log_id, hint: None }))
            }
            Appended::Higher(higher) if higher > *vote => Ok(Err(AppendError::HigherVote(higher))),
            Appended::Partial(_) | Appended::Conflict | Appended::Higher(_) => {
                let text = format!("a reply that does not match the request: {appended:?}");
                let error = NetworkError::new(&unreachable(self.target, text));
                Err(RPCError::Network(error))
            }
        }
    }

    fn note_matched(&self, vote: &Vote, id: LogId) {
        self.link.note_matched(self.target.number(), vote.leader_id().term, id.index);
    }

    fn was_acknowledged(&self, vote: &Vote, id: Option<LogId>) -> bool {
        let member = self.target.number();
        let term = vote.leader_id().term;
        id.is_some_and(|id| self.link.has_matched(member, term, id.index))
    }

    fn lost(&self) -> Unreachable {
        unreachable(self.target, "it has lost entries that it had acknowledged".to_owned())
    }

    fn unexpected(&self, reply: &Reply) -> RaftUnreachable<Types> {
        let text = format!("a reply of another kind: {reply:?}");
        RaftUnreachable::new(&unreachable(self.target, text))
    }
}
