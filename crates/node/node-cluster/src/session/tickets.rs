//! Where a client that waits for its command meets the node that runs it.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use model::{NodeId, Refused};
use proto::job::{ExecInput, ExecOutput};
use tokio::sync::{mpsc, oneshot};

use node_base::random::random_bytes;

/// Messages that may wait in each direction.
const MESSAGES_MAX: usize = 4;
/// Clients that may wait for their nodes at once.
const WAITING_MAX: usize = 256;

/// The client's ends of a command's streams. Dropping either hangs up on the command.
pub struct ExecStreams {
    /// To the command.
    pub input: mpsc::Sender<ExecInput>,
    /// From it.
    pub output: mpsc::Receiver<ExecOutput>,
}

/// The node's ends.
pub type Ends = (mpsc::Receiver<ExecInput>, mpsc::Sender<ExecOutput>);

type Waiting = HashMap<(NodeId, Vec<u8>), oneshot::Sender<ExecStreams>>;

/// The clients that wait here, by the node that they wait for and their ticket.
#[derive(Default)]
pub struct Tickets(Mutex<Waiting>);

impl Tickets {
    /// A ticket that only `node` can redeem, and only while the receiver is there.
    pub fn issue(
        &self,
        node: NodeId,
    ) -> Result<(Vec<u8>, oneshot::Receiver<ExecStreams>), Refused> {
        let ticket = random_bytes::<16>()?.to_vec();
        let (sender, receiver) = oneshot::channel();
        let mut waiting = self.lock();
        waiting.retain(|_, sender| !sender.is_closed());
        if waiting.len() >= WAITING_MAX {
            return Err(Refused::unavailable("too many commands wait for their nodes"));
        }
        waiting.insert((node, ticket.clone()), sender);
        Ok((ticket, receiver))
    }

    /// The node's ends of the streams, if a client still waits with this ticket.
    pub fn redeem(&self, node: NodeId, ticket: Vec<u8>) -> Option<Ends> {
        let client = self.lock().remove(&(node, ticket))?;
        let (input, from_client) = mpsc::channel(MESSAGES_MAX);
        let (to_client, output) = mpsc::channel(MESSAGES_MAX);
        client.send(ExecStreams { input, output }).ok().map(|()| (from_client, to_client))
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_counts_once_for_its_node_while_its_client_waits() {
        let tickets = Tickets::default();
        let [node, other] = [1, 2].map(|id| NodeId(uuid::Uuid::from_u128(id)));
        let (ticket, _client) = tickets.issue(node).unwrap();
        let redeemed =
            [other, node, node].map(|node| tickets.redeem(node, ticket.clone()).is_some());
        assert_eq!(redeemed, [false, true, false]);
        assert!(
            tickets.redeem(node, tickets.issue(node).map(|(ticket, _)| ticket).unwrap()).is_none()
        );
    }
}
