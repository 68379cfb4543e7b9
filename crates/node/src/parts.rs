//! The long-lived parts of a control node. This is only a list: services and background tasks take
//! from it what they need.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use journal::Group;
use output::OutputSources;
use query::events::Ring;
use query::{HistoryReader, View, Watchers};
use tokio::sync::{mpsc, watch};

use crate::cluster::files::{Files, ItemLists};
use crate::cluster::health::HealthReport;
use crate::cluster::identity::NodeIdentity;
use crate::cluster::leader::LeaderClient;
use crate::cluster::peers::service::PeerService;
use crate::control_input::Input;
use crate::disk::Disk;
use crate::history_writer::HistoryWriter;
use crate::info::StopReason;
use crate::metrics::Metrics;
use crate::publish::Publish;
use crate::secrets::Secrets;
use crate::services::token_uses::TokenUses;
use crate::traces::Traces;

/// The parts of a control node.
pub(crate) struct Parts {
    /// This node's identity, credentials and connections to its peers.
    pub(crate) this_node: Arc<NodeIdentity>,
    pub(crate) journal: Arc<dyn Group>,
    pub(crate) leader: LeaderClient,
    /// Clock and disk health of the voters.
    pub(crate) health: watch::Receiver<HealthReport>,
    pub(crate) peers: Arc<PeerService>,
    /// The input of the control part.
    pub(crate) inputs: mpsc::Sender<Input>,
    /// The input of the publisher, which this does not keep running.
    pub(crate) publish: mpsc::WeakSender<Publish>,
    pub(crate) views: watch::Receiver<Arc<View>>,
    pub(crate) stores: Stores,
    pub(crate) watchers: Arc<Watchers>,
    pub(crate) events: Arc<Ring>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) traces: Option<Arc<Traces>>,
    pub(crate) token_uses: TokenUses,
    /// The number of attempts that run on this node, as counted by the worker part.
    pub(crate) running: Arc<AtomicU64>,
    /// Set to `true` once, to shut the node down.
    pub(crate) down: watch::Sender<bool>,
    pub(crate) stopped: watch::Sender<Option<StopReason>>,
}

/// What a control node keeps on its disk besides the journal.
pub(crate) struct Stores {
    pub(crate) disk: Arc<Disk>,
    pub(crate) history: HistoryReader,
    pub(crate) history_writer: HistoryWriter,
    pub(crate) lists: Arc<ItemLists>,
    pub(crate) files: Arc<Files>,
    pub(crate) outputs: Arc<OutputSources>,
    pub(crate) secrets: Arc<Secrets>,
}
