//! Implements the journal's [`Transport`] with calls between nodes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use journal::raft::{ResponseFuture, Transport, Unreachable};
use model::NodeId;
use proto::peer::raft_snapshot_part::Part;
use proto::peer::{RaftRequest, RaftSnapshotPart};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::dial::{CallError, Dialer, Lane, call_error, timed_out, with_deadline};
use crate::raft_stream::RaftStream;

/// Larger messages are sent as separate calls, because they would delay the messages behind them on the
/// stream.
const SMALL_BYTES_MAX: usize = 32 << 10;

/// The number that identifies a node in the journal.
///
/// It is never 0, which stands for no node. It is half of the node's random id, which makes collisions
/// unlikely with a thousand nodes; a node whose number is already taken is refused when it joins.
pub fn journal_number(node: NodeId) -> u64 {
    node.0.as_u64_pair().1 | 1
}

/// Sends the journal's messages to the other control nodes.
pub struct JournalTransport {
    dialer: Arc<Dialer>,
    /// The stream to each node that has been called.
    raft_streams: Mutex<BTreeMap<NodeId, Arc<RaftStream>>>,
}

impl JournalTransport {
    /// Creates a transport to all nodes known to the dialer.
    pub fn new(dialer: Arc<Dialer>) -> JournalTransport {
        JournalTransport { dialer, raft_streams: Mutex::default() }
    }

    fn node(&self, number: u64) -> Result<NodeId, Unreachable> {
        let node = self.dialer.nodes().into_iter().find(|node| journal_number(*node) == number);
        let reason = "no address of it is known".to_owned();
        node.ok_or(Unreachable { node: number, reason })
    }

    /// Returns the stream for small messages to a node, and opens a new one if the last has ended.
    fn raft_stream(&self, node: NodeId) -> Result<Arc<RaftStream>, CallError> {
        let mut raft_streams = self.raft_streams.lock().expect("no holder of the lock panics");
        if let Some(raft_stream) =
            raft_streams.get(&node).filter(|raft_stream| !raft_stream.has_ended())
        {
            return Ok(raft_stream.clone());
        }
        let known = self.dialer.nodes();
        raft_streams.retain(|node, _| known.contains(node));
        let raft_stream = Arc::new(RaftStream::open(node, self.dialer.client(node, Lane::Urgent)?));
        raft_streams.insert(node, raft_stream.clone());
        Ok(raft_stream)
    }

    async fn call_unary(
        &self,
        node: NodeId,
        message: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, CallError> {
        let mut client = self.dialer.client(node, Lane::Urgent)?;
        let reply =
            client.raft(with_deadline(RaftRequest { message: message.into() }, deadline)).await;
        Ok(reply.map_err(|status| call_error(node, &status))?.into_inner().answer.into())
    }
}

impl Transport for JournalTransport {
    fn call(&self, number: u64, message: Bytes, deadline: Duration) -> ResponseFuture<'_> {
        Box::pin(async move {
            let node = self.node(number)?;
            let call = async {
                if message.len() <= SMALL_BYTES_MAX {
                    return self.raft_stream(node)?.call(message).await;
                }
                self.call_unary(node, message, deadline).await
            };
            let answer = tokio::time::timeout(deadline, call).await;
            answer
                .unwrap_or_else(|_| Err(timed_out(node, deadline)))
                .map_err(|error| unreachable(number, error))
        })
    }

    fn send_snapshot(
        &self,
        number: u64,
        head: Bytes,
        chunks: mpsc::Receiver<Bytes>,
    ) -> ResponseFuture<'_> {
        Box::pin(async move {
            let node = self.node(number)?;
            let head = futures::stream::once(std::future::ready(Part::Head(head.into())));
            let chunks = ReceiverStream::new(chunks).map(|chunk| Part::Chunk(chunk.into()));
            let parts = head.chain(chunks).map(|part| RaftSnapshotPart { part: Some(part) });
            let call = async {
                let mut client = self.dialer.client(node, Lane::Bulk)?;
                // Without a deadline: the journal itself detects a snapshot that makes no progress.
                let reply = client.raft_snapshot(parts).await;
                Ok(reply.map_err(|status| call_error(node, &status))?.into_inner().answer.into())
            };
            call.await.map_err(|error| unreachable(number, error))
        })
    }
}

/// The journal identifies nodes by their numbers.
fn unreachable(node: u64, error: CallError) -> Unreachable {
    let reason = match error {
        CallError::NoAddress(_) => "no address of it is known".to_owned(),
        CallError::NotConnected { why, .. } | CallError::Unreachable { why, .. } => why,
        CallError::Refused { why, .. } => format!("it refuses: {why}"),
    };
    Unreachable { node, reason }
}
