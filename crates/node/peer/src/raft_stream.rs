//! A stream for small journal messages to one node, and for their answers.
//!
//! Each commit takes a few small messages in sequence. Sent as separate calls, they would cost more than
//! everything else the journal does for the commit. Large messages must not use the stream, because votes
//! would have to wait behind them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use model::NodeId;
use proto::peer::peer_client::PeerClient;
use proto::peer::{RaftStreamAnswer, RaftStreamMessage};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::task::JoinError;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use crate::dial::{CallError, call_error};
use crate::limits::UNANSWERED_MAX;

/// A stream to one node. It ends when it is dropped or when the connection is lost; then a new one has to be
/// opened.
pub(crate) struct RaftStream {
    messages: mpsc::Sender<RaftStreamMessage>,
    room: Arc<Semaphore>,
    calls: Arc<Mutex<PendingCalls>>,
}

#[derive(Default)]
struct PendingCalls {
    last: u64,
    /// The senders for pending answers, by message number. Each holds its permit until the answer arrives.
    waiting: BTreeMap<u64, (oneshot::Sender<Bytes>, OwnedSemaphorePermit)>,
    /// Why the stream has ended.
    ended: Option<CallError>,
}

impl RaftStream {
    /// Starts to open a stream. Calls made meanwhile wait for it.
    pub(crate) fn open(node: NodeId, client: PeerClient<Channel>) -> RaftStream {
        let (messages, outbound) = mpsc::channel(UNANSWERED_MAX);
        let calls = Arc::<Mutex<PendingCalls>>::default();
        let room = Arc::new(Semaphore::new(UNANSWERED_MAX));
        let raft_stream = RaftStream { messages, room, calls: calls.clone() };

        let pending = calls.clone();
        let listening = background::Isolated
            .spawn("raft stream", async move { listen(node, client, outbound, &pending).await });
        // The stream must count as ended after a panic too, or no new one would be opened.
        background::Isolated.spawn("raft stream end", async move {
            let failed = |error: JoinError| CallError::Unreachable { node, why: error.to_string() };
            let ended = listening.await.unwrap_or_else(failed);
            let mut calls = lock(&calls);
            calls.ended = Some(ended);
            calls.waiting.clear();
        });
        raft_stream
    }

    /// Whether the stream has ended, so that a new one is needed.
    pub(crate) fn has_ended(&self) -> bool {
        lock(&self.calls).ended.is_some()
    }

    /// Sends a message and returns the answer. The message may be delivered even if this future is dropped.
    pub(crate) async fn call(&self, message: Bytes) -> Result<Bytes, CallError> {
        let room = self.room.clone().acquire_owned().await.expect("the semaphore is never closed");
        let (sender, answer) = oneshot::channel();
        {
            let mut calls = lock(&self.calls);
            if let Some(ended) = &calls.ended {
                return Err(ended.clone());
            }
            calls.last += 1;
            let number = calls.last;
            calls.waiting.insert(number, (sender, room));
            // The permit guarantees space in the channel. If the stream has ended, waiting for the answer
            // returns the error.
            let _ = self.messages.try_send(RaftStreamMessage { number, message: message.into() });
        }
        answer.await.map_err(|_| {
            lock(&self.calls)
                .ended
                .clone()
                .expect("the reason is set before waiting calls are dropped")
        })
    }
}

/// Distributes the answers until the stream ends, and returns the reason.
async fn listen(
    node: NodeId,
    mut client: PeerClient<Channel>,
    outbound: mpsc::Receiver<RaftStreamMessage>,
    calls: &Mutex<PendingCalls>,
) -> CallError {
    let answers = client.raft_line(ReceiverStream::new(outbound)).await;
    let mut answers = match answers {
        Ok(answers) => answers.into_inner(),
        Err(status) => return call_error(node, &status),
    };
    loop {
        match answers.message().await {
            Ok(Some(RaftStreamAnswer { number, answer })) => {
                if let Some((waiting, _room)) = lock(calls).waiting.remove(&number) {
                    // The caller may have given up.
                    let _ = waiting.send(answer.into());
                }
            }
            Ok(None) => {
                return CallError::Unreachable { node, why: "it has ended the stream".to_owned() };
            }
            Err(status) => return call_error(node, &status),
        }
    }
}

fn lock(calls: &Mutex<PendingCalls>) -> MutexGuard<'_, PendingCalls> {
    calls.lock().expect("no holder of the lock panics")
}
