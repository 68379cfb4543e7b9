//! Openraft's connection to other members.
//!
//! Openraft waits for an append for one heartbeat interval and then sends the same entries again. A large
//! record, or a slow disk on the other side, would take longer every time and never get through. So appends
//! with entries run as separate tasks, and a repeated request for the same entries waits for the running one.

mod snapshot;

#[cfg(test)]
mod tests;

use std::time::Duration;

use background::AbortOnDrop;
use openraft::error::{
    Fatal, NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError,
    Unreachable as RaftUnreachable,
};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{BasicNode, LogId, RaftLogId, Snapshot, Vote};
use std::sync::Arc;
use tokio::time::Instant;

use super::transport::{Link, Unreachable, unreachable};
use super::types::{Entry, Types};
use super::wire::{Appended, Message, Reply};
use crate::Member;

type RpcFailure = RPCError<u64, BasicNode, RaftError<u64>>;
/// An answer that openraft receives as an error. The error is boxed because openraft's type is large.
type AppendResult = Result<AppendEntriesResponse<u64>, Box<RpcFailure>>;

/// Creates connections to members.
#[derive(Clone)]
pub(crate) struct Network(pub(crate) Arc<Link>);

/// A connection to one member, for replication, a vote or a barrier.
pub(crate) struct Connection {
    target: Member,
    link: Arc<Link>,
    in_flight: Option<InFlightAppend>,
    /// How many appends in a row were not answered in time.
    timeouts: u32,
}

/// An append that has been sent but not answered.
struct InFlightAppend {
    vote: Vote<u64>,
    prev: Option<LogId<u64>>,
    last: LogId<u64>,
    /// The other member had acknowledged `prev` before this was sent.
    was_acknowledged: bool,
    at: Instant,
    task: AbortOnDrop<Result<Reply, Unreachable>>,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, node: &BasicNode) -> Connection {
        let target = Member::decode(target, &node.addr);
        Connection { target, link: self.0.clone(), in_flight: None, timeouts: 0 }
    }
}

impl RaftNetwork<Types> for Connection {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, RpcFailure> {
        let vote = request.vote;
        let prev = request.prev_log_id;
        let last = request.entries.last().map(|entry| *entry.get_log_id());
        let Some(last) = last else {
            // A request without entries is a heartbeat or a probe, and is sent directly.
            let was_acknowledged = self.was_acknowledged(&vote, prev);
            let at = Instant::now();
            let message = Message::Append(request);
            let reply = self.link.call(self.target, &message, option.hard_ttl()).await;
            self.note_followed(&vote, at, &reply);
            return self
                .check_response(&vote, prev, prev, was_acknowledged, reply)
                .map_err(|error| *error);
        };

        let same = |sent: &InFlightAppend| sent.vote == vote && sent.prev == prev;
        if !self.in_flight.as_ref().is_some_and(same) {
            self.in_flight = Some(self.send(request, last));
        }
        let sent = self.in_flight.as_mut().expect("it was set above");
        // Openraft may drop this future here. The task continues, and the next call waits for it.
        let reply = (&mut sent.task.0).await;
        let upto = Some(sent.last);
        let was_acknowledged = sent.was_acknowledged;
        let at = sent.at;
        self.in_flight = None;

        self.timeouts =
            if matches!(reply, Ok(Ok(_))) { 0 } else { self.timeouts.saturating_add(1) };
        let reply = reply.unwrap_or_else(|error| Err(unreachable(self.target, error.to_string())));
        self.note_followed(&vote, at, &reply);
        let response = self
            .check_response(&vote, prev, upto, was_acknowledged, reply)
            .map_err(|error| *error)?;

        // The request may contain more or fewer entries than the append that was in flight.
        Ok(match response {
            AppendEntriesResponse::Success if upto < Some(last) => {
                AppendEntriesResponse::PartialSuccess(upto)
            }
            other => other,
        })
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote<u64>,
        snapshot: Snapshot<Types>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<u64>, StreamingError<Types, Fatal<u64>>> {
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
        request: VoteRequest<u64>,
        option: RPCOption,
    ) -> Result<VoteResponse<u64>, RpcFailure> {
        let reply = self.link.call(self.target, &Message::Vote(request), option.hard_ttl()).await;
        match reply {
            Ok(Reply::Vote(response)) => Ok(response),
            Ok(other) => Err(RPCError::Unreachable(self.unexpected(&other))),
            Err(error) => Err(RPCError::Unreachable(RaftUnreachable::new(&error))),
        }
    }

    /// Short and constant, so that a member that returns is noticed soon.
    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(self.link.timing.heartbeat.min(Duration::from_millis(200))))
    }
}

impl Connection {
    fn send(&self, request: AppendEntriesRequest<Types>, last: LogId<u64>) -> InFlightAppend {
        let vote = request.vote;
        let prev = request.prev_log_id;
        let link = self.link.clone();
        let target = self.target;
        let bytes: usize = request.entries.iter().map(Entry::bytes).sum();
        // Start with a short timeout, so that lost messages are soon repeated. It grows with the size, and
        // after each timeout, to allow for large records and slow disks.
        let base = link.timing.election_min + Duration::from_micros(bytes as u64);
        let deadline =
            backoff::Backoff::new(base, link.timing.append_timeout).after(self.timeouts.min(8) + 1);
        let was_acknowledged = self.was_acknowledged(&vote, prev);
        let at = Instant::now();
        let message = Message::Append(request);
        let task = background::Isolated
            .spawn("append", async move { link.call(target, &message, deadline).await });
        InFlightAppend { vote, prev, last, was_acknowledged, at, task: AbortOnDrop(task) }
    }

    /// Every answer to an append, except for a higher vote, means that the member follows this leader.
    fn note_followed(&self, vote: &Vote<u64>, at: Instant, reply: &Result<Reply, Unreachable>) {
        if matches!(reply, Ok(Reply::Append(appended)) if !matches!(appended, Appended::Higher(_)))
        {
            self.link.note_followed(self.target.number(), vote.leader_id().term, at);
        }
    }

    /// Converts an answer for openraft, after checking that it is plausible.
    fn check_response(
        &self,
        vote: &Vote<u64>,
        prev: Option<LogId<u64>>,
        upto: Option<LogId<u64>>,
        was_acknowledged: bool,
        reply: Result<Reply, Unreachable>,
    ) -> AppendResult {
        let unreachable_for = |error| Err(Box::new(RPCError::Unreachable(error)));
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
                Ok(AppendEntriesResponse::Success)
            }
            Appended::Partial(id) if prev <= id && id <= upto => {
                if let Some(id) = id {
                    self.note_matched(vote, id);
                }
                Ok(AppendEntriesResponse::PartialSuccess(id))
            }
            Appended::Conflict if was_acknowledged => {
                if self.link.note_lost(self.target.number()) {
                    tracing::error!(
                        member = %self.target,
                        "a member of the group has lost entries that it had acknowledged: its \
                         directory was restored from a copy, or its disk lost synced writes; it \
                         is not counted any more. Stop it, set its journal aside, and let it \
                         join again"
                    );
                }
                unreachable_for(RaftUnreachable::new(&self.lost()))
            }
            Appended::Conflict if prev.is_some() => Ok(AppendEntriesResponse::Conflict),
            Appended::Higher(higher) if higher > *vote => {
                Ok(AppendEntriesResponse::HigherVote(higher))
            }
            Appended::Partial(_) | Appended::Conflict | Appended::Higher(_) => {
                let text = format!("a reply that does not match the request: {appended:?}");
                let error = NetworkError::new(&unreachable(self.target, text));
                Err(Box::new(RPCError::Network(error)))
            }
        }
    }

    fn note_matched(&self, vote: &Vote<u64>, id: LogId<u64>) {
        self.link.note_matched(self.target.number(), vote.leader_id().term, id.index);
    }

    fn was_acknowledged(&self, vote: &Vote<u64>, id: Option<LogId<u64>>) -> bool {
        let member = self.target.number();
        let term = vote.leader_id().term;
        id.is_some_and(|id| self.link.has_matched(member, term, id.index))
    }

    fn lost(&self) -> Unreachable {
        unreachable(self.target, "it has lost entries that it had acknowledged".to_owned())
    }

    fn unexpected(&self, reply: &Reply) -> RaftUnreachable {
        let text = format!("a reply of another kind: {reply:?}");
        RaftUnreachable::new(&unreachable(self.target, text))
    }
}
