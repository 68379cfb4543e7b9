//! Access to other control nodes over the peer transport.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use model::{Attempt, NodeId};
use peer::Dialer;
use prost::Message;
use proto::peer::Piece;
use proto::peer::copy_request::{StoredTails, Wanted as CopyWanted};
use proto::session::{Tail, Tails};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::chunk::Piece as Output;
use crate::control_peers::ControlPeers;
use crate::reader::{OutputReader, ReadError};
use crate::request::ReadRequest;
use crate::wire;

/// Number of pieces buffered for a reader, in addition to those in the connection.
const PIECES_MAX: usize = 1;
/// How long a control node may take to store tails. Callers stop waiting earlier.
const KEEP_TIMEOUT: Duration = Duration::from_secs(5);

/// The control nodes to contact.
pub trait Contacts: Send + Sync {
    /// The leader; `None` if this node is the leader, or none is known.
    fn leader(&self) -> Option<NodeId>;

    /// All other control nodes.
    fn others(&self) -> Vec<NodeId>;
}

/// Reads and stores output on other control nodes.
pub struct PeerClient {
    /// Connects to them.
    pub dialer: Arc<Dialer>,
    /// Knows which ones there are.
    pub contacts: Arc<dyn Contacts>,
}

impl ControlPeers for PeerClient {
    fn read(&self, node: NodeId, request: &ReadRequest) -> Option<OutputReader> {
        let leader = self.contacts.leader()?;
        let (sender, pieces) = mpsc::channel(PIECES_MAX);
        let dialer = self.dialer.clone();
        let request = request.clone();
        // Ends when the reader is dropped, or with the connection.
        background::Isolated.spawn("peer output", async move {
            let end = tokio::select! {
                end = forward_output(&dialer, leader, node, request, &sender) => end,
                () = sender.closed() => return,
            };
            if let Err(error) = end {
                let _ = sender.send(Err(error)).await; // The reader may have been dropped.
            }
        });
        Some(OutputReader::new(pieces))
    }

    fn tails(&self, node: NodeId, attempts: &BTreeSet<Attempt>) -> mpsc::Receiver<Tail> {
        let (sender, found) = mpsc::channel(PIECES_MAX);
        let request = StoredTails {
            node_id: node.to_bytes(),
            attempts: attempts.iter().map(|attempt| (*attempt).into()).collect(),
        };
        // Ask all nodes at once, so that an unreachable one does not delay the others.
        for other in self.contacts.others() {
            let dialer = self.dialer.clone();
            let request = request.clone();
            let sender = sender.clone();
            background::Isolated.spawn("peer tails", async move {
                tokio::select! {
                    () = forward_tails(&dialer, other, request, &sender) => {}
                    () = sender.closed() => {}
                }
            });
        }
        found
    }

    fn keep(
        &self,
        node: NodeId,
        tails: Arc<Tails>,
    ) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        let mut calls = JoinSet::new();
        for other in self.contacts.others() {
            let dialer = self.dialer.clone();
            let tails = tails.clone();
            background::Isolated.spawn_in(&mut calls, "tail copy", async move {
                let tails = Tails::clone(&tails);
                if let Err(error) = dialer.keep_tails(other, node, tails, KEEP_TIMEOUT).await {
                    tracing::debug!(target: crate::LOG_TARGET, %error, "tails of output are not kept there");
                }
            });
        }
        Box::pin(async move { while calls.join_next().await.is_some() {} })
    }
}

/// Forwards the tails stored by one control node.
async fn forward_tails(
    dialer: &Dialer,
    other: NodeId,
    request: StoredTails,
    sender: &mpsc::Sender<Tail>,
) {
    let Ok(mut pieces) = dialer.copy(other, CopyWanted::Tails(request)).await else { return };
    while let Ok(Some(Piece { bytes, last: false, .. })) = pieces.message().await {
        let Ok(tail) = Tail::decode(bytes.as_slice()) else { return };
        if sender.send(tail).await.is_err() {
            return;
        }
    }
}

async fn forward_output(
    dialer: &Dialer,
    leader: NodeId,
    node: NodeId,
    request: ReadRequest,
    sender: &mpsc::Sender<Result<Output, ReadError>>,
) -> Result<(), ReadError> {
    let run = request.run;
    let answers = dialer.read_output(leader, 0, node, request.to_message()).await;
    let mut answers = answers.map_err(|error| ReadError::interrupted(error.to_string()))?;
    loop {
        let answer = answers.message().await;
        let answer = answer.map_err(|status| ReadError::interrupted(status.message()))?;
        let answer =
            answer.ok_or_else(|| ReadError::interrupted("the leader closed the connection"))?;
        let (piece, end) = wire::piece(run, answer);
        if let Some(piece) = piece
            && sender.send(Ok(piece)).await.is_err()
        {
            return Ok(());
        }
        if let Some(end) = end {
            return end;
        }
    }
}
