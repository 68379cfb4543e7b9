//! The events and effects of the control part.

use bytes::Bytes;
use model::NodeId;
use proto::record::command::Kind;
use proto::session::{ToControl, ToWorker};
use state_machine::{Answer, DecodeError, NodeLimits, State};

use crate::placement::{PlacementInput, Plan};

/// A leader of the journal: its term and its node.
pub type LeaderId = (u64, u64);
/// Identifies a request between the node and the reactor.
pub type RequestId = u64;
/// Identifies a worker session between the node and the reactor. Never reused, and greater than all
/// earlier ids of the node.
pub type SessionId = u64;

/// An input of the control part.
#[derive(Clone, Debug)]
pub enum Event {
    /// This node is the leader of the journal now, or is not (`None`).
    Leadership(Option<LeaderId>),
    /// A command should be committed.
    Request {
        /// Returned with the answer.
        id: RequestId,
        /// The command to commit.
        command: Kind,
    },
    /// The journal delivered its next entry. Entries of the journal itself have an empty record.
    Delivered {
        /// The entry's index.
        index: u64,
        /// The leader that wrote it.
        leader: LeaderId,
        /// The encoded batch.
        record: Bytes,
    },
    /// The journal delivered a snapshot that replaces all entries up to `index`.
    Restored {
        /// The index of the last replaced entry.
        index: u64,
        /// The leader that wrote that entry.
        leader: LeaderId,
        /// The state after that entry.
        state: State,
    },
    /// A proposal failed.
    ProposeFailed {
        /// The batch's number.
        number: u64,
        /// Nothing was written, so the same batch may be proposed again.
        retry: bool,
    },
    /// A worker sent a message. The first one of a session is `Hello`.
    Message {
        /// The session of the worker.
        session: SessionId,
        /// The message.
        message: ToControl,
    },
    /// The result of [`Effect::ConfirmLeadership`].
    Confirmed {
        /// The number from the effect.
        number: u64,
        /// A majority has confirmed, after the effect, that this node leads.
        is_leader: bool,
    },
    /// The node that runs the only voter, if there is just one. It needs no lease.
    SoleVoter(Option<NodeId>),
    /// Every control node can apply batches of this level.
    KnownLevel(u32),
    /// Whether a time service, or a majority of the voters, agrees with this node's wall clock.
    ClockConfirmed(bool),
    /// A session was closed.
    SessionClosed(SessionId),
    /// The result of [`Effect::Plan`].
    Planned(Plan),
    /// The time of the last [`Effect::Timer`] has come.
    Timer,
    /// Pauses or resumes placement. It is paused while the node's disk is nearly full.
    PausePlacement(bool),
    /// Whether to place only tasks that may use the reserve of a disk, because that of this node is nearly full.
    SaveDiskSpace(bool),
    /// These lists are being fetched from other control nodes. Tasks that need one are not placed meanwhile.
    AwaitLists(std::collections::BTreeSet<model::Items>),
    /// The node is shutting down, so nothing more is placed.
    Close,
}

/// An action for the node to perform.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Propose a batch to the journal.
    Propose {
        /// The batch's number.
        number: u64,
        /// The leader that proposes it.
        leader: LeaderId,
        /// The encoded batch.
        record: Bytes,
        /// The number of commands in the batch.
        commands: usize,
    },
    /// Answer a request.
    Answer {
        /// The id of the request.
        id: RequestId,
        /// The answer, or why there is none.
        answer: Result<Answer, Unavailable>,
    },
    /// Send a message to a worker.
    Send {
        /// The session of the worker.
        session: SessionId,
        /// The message.
        message: ToWorker,
    },
    /// An entry was applied: store its facts, then publish the state.
    Applied {
        /// The entry's index.
        index: u64,
        /// What the entry has changed.
        events: Vec<state_machine::Event>,
        /// The state after the entry.
        state: State,
    },
    /// Make a plan outside the control task, and return it as [`Event::Planned`].
    Plan {
        /// The state to plan for.
        state: State,
        /// The nodes to plan on.
        placement_input: PlacementInput,
    },
    /// Let a majority confirm that this node leads, and return the result as [`Event::Confirmed`].
    ConfirmLeadership {
        /// Identifies the confirmation.
        number: u64,
    },
    /// Return [`Event::Timer`] at this monotonic time, in milliseconds. Replaces any earlier timer.
    Timer(u64),
    /// The connected nodes, or their connections, have changed.
    Connections(Connections),
    /// The journal contains an entry that this binary cannot apply, so the node must stop.
    Stop(DecodeError),
}

/// The connected nodes. Cloning is cheap.
pub type Connections = imbl::OrdMap<NodeId, Connection>;

/// The connection of a node, as seen by this control part.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Connection {
    /// The node is registered and its supervisor is running, so it takes work.
    pub ready: bool,
    /// What is wrong with the node.
    pub condition: model::NodeCondition,
    /// What the node has reported about itself.
    pub limits: NodeLimits,
    /// Which limits of tasks it enforces, and why not the others.
    pub enforcement: proto::job::Enforcement,
    /// How busy its machine is, if it has reported that.
    pub load: Option<model::Load>,
    /// The images that it is pulling.
    pub pulls: Vec<proto::job::ImagePull>,
    /// Its attempts that have ended, and wait for copies of their files.
    pub unstored: Vec<proto::job::Unstored>,
    /// Why its service takes fewer tasks for now; empty if it does not.
    pub crowding: String,
    /// Where it forwards output to, and how far it has got.
    pub forwarding: Vec<proto::job::Forwarding>,
}

impl Connection {
    /// Whether it is known what runs on the node. One with a driver is connected even while its service is silent.
    pub fn answers(&self, has_driver: bool) -> bool {
        self.ready && !(has_driver && self.condition.is_degraded())
    }

    /// About how much of the node's output has not reached all places that it forwards to. It is above
    /// 0 from the end of an attempt until they have that output.
    pub fn unforwarded_bytes(&self) -> u64 {
        self.forwarding.iter().map(|one| one.behind_bytes).max().unwrap_or(0)
    }
}

/// Why a request was not answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unavailable {
    /// This node is not the leader. The command was not committed and will not be.
    NotLeader,
    /// Too many commands are waiting. The command was not committed and will not be.
    Overloaded,
    /// The command may or may not be committed. A retry is safe with an idempotency key.
    OutcomeUnknown,
}
