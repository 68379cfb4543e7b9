//! What the other parts of a node send to its control part.

use std::collections::BTreeSet;

use model::{Items, NodeId};
use proto::record::command::Kind;
use proto::session::{ToControl, ToWorker};
use reactor::control::{SessionId, Unavailable};
use state_machine::Answer;
use tokio::sync::oneshot;

use node_base::traces;

/// Input to the control part from within this process.
pub enum Input {
    /// A command to commit. A submit carries the data for its trace.
    Request {
        command: Kind,
        reply: oneshot::Sender<Result<Answer, Unavailable>>,
        submit: Option<Box<traces::Submitted>>,
    },
    /// A worker opened a session.
    SessionOpened { session: SessionId, send: SendToWorker },
    /// A message from a worker.
    Message { session: SessionId, message: ToControl },
    /// The session has ended.
    SessionClosed(SessionId),
    /// The node that is the only voter, if there is just one.
    SoleVoter(Option<NodeId>),
    /// Stop placing tasks for good.
    Close,
    /// Pause or resume placement.
    PausePlacement(bool),
    /// Whether the disk is so full that only tasks are placed which may free it.
    SaveDiskSpace(bool),
    /// These lists are being fetched from other control nodes.
    AwaitLists(BTreeSet<Items>),
    /// Asks which nodes would be lost by now if fewer were silent.
    SparedNodes(oneshot::Sender<BTreeSet<NodeId>>),
    /// A proposal failed.
    ProposeFailed { number: u64, retry: bool },
    /// A plan is ready.
    Planned(reactor::placement::Plan),
    /// A majority has confirmed or denied that this node leads.
    Confirmed { number: u64, is_leader: bool },
}

/// Sends a message to the worker of a session. It must not block.
pub type SendToWorker = Box<dyn FnMut(ToWorker) + Send>;
