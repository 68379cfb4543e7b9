//! Access to output through the other control nodes: the leader has the sessions of nodes that are
//! not connected here, and all control nodes store tails.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;

use model::{Attempt, NodeId};
use proto::session::{Tail, Tails};
use tokio::sync::mpsc;

use crate::reader::OutputReader;
use crate::request::ReadRequest;

/// The other control nodes.
pub trait ControlPeers: Send + Sync {
    /// Starts to read the output of a node through the leader. `None` if this node is the leader,
    /// or none is known.
    fn read(&self, node: NodeId, request: &ReadRequest) -> Option<OutputReader>;

    /// Streams the tails that other control nodes have stored for these attempts of one run on a
    /// node. Several nodes may send the same tail. The stream ends when all nodes have answered or
    /// failed.
    fn tails(&self, node: NodeId, attempts: &BTreeSet<Attempt>) -> mpsc::Receiver<Tail>;

    /// Stores tails of a node on the other control nodes. Completes when all of them have stored
    /// the tails or failed.
    fn keep(
        &self,
        node: NodeId,
        tails: Arc<Tails>,
    ) -> Pin<Box<dyn Future<Output = ()> + Send + '_>>;
}
