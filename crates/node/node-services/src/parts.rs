//! The long-lived parts of a control node. This is only a list: services and background tasks take
//! from it what they need.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use journal::Group;
use node_base::age_clock::AgeClock;
use node_base::disk::Disk;
use node_base::history_writer::HistoryWriter;
use node_base::known_uids::KnownUids;
use node_base::metrics::Metrics;
use node_base::secrets::Secrets;
use node_base::stopping::StopReason;
use node_base::traces::Traces;
use node_cluster::control_input::Input;
use node_cluster::files::{Files, ItemLists};
use node_cluster::health::HealthReport;
use node_cluster::identity::NodeIdentity;
use node_cluster::leader::LeaderClient;
use node_cluster::peers::service::PeerService;
use output_reader::OutputSources;
use query::events::Ring;
use query::{HistoryReader, View, Watchers};
use tokio::sync::{mpsc, watch};

use crate::token_uses::TokenUses;

/// The parts of a control node.
pub struct Parts {
    /// This node's identity, credentials and connections to its peers.
    pub this_node: Arc<NodeIdentity>,
    pub journal: Arc<dyn Group>,
    pub leader: LeaderClient,
    /// Clock and disk health of the voters.
    pub health: watch::Receiver<HealthReport>,
    pub peers: Arc<PeerService>,
    /// The input of the control part.
    pub inputs: mpsc::Sender<Input>,
    pub views: watch::Receiver<Arc<View>>,
    pub stores: Stores,
    pub watchers: Arc<Watchers>,
    pub events: Arc<Ring>,
    pub metrics: Arc<Metrics>,
    pub traces: Option<Arc<Traces>>,
    pub token_uses: Arc<TokenUses>,
    /// The users of this machine, with the names of their groups.
    pub directory: users::Directory,
    pub known_uids: KnownUids,
    pub provider: crate::access::ProviderCache,
    /// The number of attempts that run on this node, as counted by the worker part.
    pub running: Arc<AtomicU64>,
    /// Set to `true` once, to shut the node down.
    pub down: watch::Sender<bool>,
    pub stopped: watch::Sender<Option<StopReason>>,
    /// The forwarded ports that are in the audit log.
    pub forward_audit: crate::exec::ForwardAudit,
}

/// What a control node keeps on its disk besides the journal.
pub struct Stores {
    pub disk: Arc<Disk>,
    pub age_clock: Arc<AgeClock>,
    pub history: HistoryReader,
    pub history_writer: HistoryWriter,
    pub lists: Arc<ItemLists>,
    pub files: Arc<Files>,
    pub outputs: Arc<OutputSources>,
    pub secrets: Arc<Secrets>,
}
