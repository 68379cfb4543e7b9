//! A control node in a simulation, without threads, processes or sockets of its own.
//!
//! It exists for tests of whole clusters that a seed can repeat, and is not used in production. It
//! uses the node's real code to decide, commit, read, publish, and to write and copy history. Calls
//! between nodes go through a simulated network. There is no API, and of a worker only its session.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use journal::raft::{Raft, Transport};
use model::{ClusterId, Counted, NodeId, Resources, Roles, level};
use node_base::clock::Clock;
use node_base::data_dir::Identity;
use node_base::error::StartError;
use node_base::info::Info;
use node_base::metrics::Metrics;
use node_base::stopping::StopReason;
use node_base::stopping::stop;
use node_cluster::ClusterConfig;
use node_cluster::contacts::Contacts;
use node_cluster::heard::Gossip;
use node_cluster::identity::NodeIdentity;
use node_cluster::session::{ControlEndpoints, SessionClient, WorkerSession};
use node_services::Handle;
use node_services::parts::Parts;
use peer::files::{IdentityFiles, OwnCertificate};
use peer::simulated::Network;
use peer::{
    Authority, Credentials, Dialer, Identity as Certificate, JournalTransport, NodeKey, Trust,
};
use query::View;
use tokio::sync::watch;

use super::background::{history_failed, publishing_failed};
use super::control::{spawn_upkeep, wait_caught_up};
use super::parts::{BackgroundTasks, build_parts};
use crate::config::{Config, StorageConfig};
use crate::control::planner;

/// Validity of certificates, which are not checked here.
const LIFE: Duration = Duration::from_secs(86_400);
const LEASE_MS: u64 = 30_000;

/// Configuration of a simulated node.
pub struct Setup {
    /// The directory for everything but the journal.
    pub data_dir: PathBuf,
    /// The node's id.
    pub node: NodeId,
    /// The cluster's id.
    pub cluster: ClusterId,
    /// The node creates the cluster.
    pub creates_cluster: bool,
    /// The other control nodes and their addresses.
    pub others: Vec<(NodeId, String)>,
    /// The network between the nodes.
    pub network: Arc<dyn Network>,
    /// The node's clocks.
    pub clock: Arc<dyn Fn() -> reactor::Now + Send + Sync>,
    /// Journal size after which a snapshot is made.
    pub compaction_bytes: u64,
}

/// A node with an identity, whose journal is not open yet.
pub struct Prepared {
    setup: Setup,
    this_node: Arc<NodeIdentity>,
}

/// A running node. It ends with its runtime.
pub struct Running {
    parts: Arc<Parts>,
    config: Config,
    setup: Setup,
}

impl Prepared {
    /// Creates the node's identity and credentials.
    pub fn new(setup: Setup) -> Result<Prepared, StartError> {
        let now_s = (setup.clock)().unix_ms.max(system::CLOCK_MS_MIN) / 1000;
        let node = setup.node;
        let cluster = setup.cluster;
        let roles = Roles { control: true, worker: false };
        let certificate = Certificate { cluster, incarnation: 1, node, roles };

        let authority = Authority::create(cluster, now_s)?;
        let key = NodeKey::generate()?;
        let issued = authority.certify(&certificate, &key.public(), LIFE, now_s)?;
        let trust = Trust::new(cluster, 1, authority.certificate().clone());
        let shown = OwnCertificate::new(issued, key)?;
        let credentials = Credentials::new(trust, &shown, peer::Clock::from_fn(move || now_s))?;

        let dialer = Dialer::over(setup.network.clone(), credentials.clone());
        let files = IdentityFiles::open(&setup.data_dir)?;
        let contacts = Contacts::open(&setup.data_dir, node, dialer.clone());
        contacts.set(setup.others.iter().cloned());

        let joined = !setup.creates_cluster;
        let identity = Identity { node_id: node.0, cluster_id: cluster.0, joined };
        let this_node = NodeIdentity {
            identity,
            roles,
            files,
            gossip: Gossip::new(credentials.clone()),
            credentials,
            authority: None,
            dialer,
            contacts: Arc::new(contacts),
            api_certificate_until_s: Arc::default(),
            condition: Default::default(),
            has_untried_token: false,
            is_rehearsal: false,
        };
        Ok(Prepared { setup, this_node: Arc::new(this_node) })
    }

    /// The journal's transport to the other nodes.
    pub fn carrier(&self) -> Arc<dyn Transport> {
        Arc::new(JournalTransport::new(self.this_node.dialer.clone()))
    }

    /// Keeps a session open with the other nodes as a worker does, instead of starting a control part.
    pub fn into_session(self) -> WorkerSession {
        let endpoints = ControlEndpoints::Remote {
            dialer: self.this_node.dialer.clone(),
            contacts: self.this_node.contacts.clone(),
            local: None,
            at: watch::Sender::new(None),
        };
        SessionClient::start(self.setup.node, endpoints).0
    }

    /// Starts the control part on this journal.
    pub fn start(self, journal: Arc<Raft>) -> Result<Running, StartError> {
        let Prepared { setup, this_node } = self;
        let config = config(&setup);
        let now = setup.clock.clone();
        let clock = Clock::from_fn(move || now());
        let metrics = Arc::new(Metrics::new());
        let (parts, background, _) =
            build_parts(&config, &setup.data_dir, this_node, journal.into(), metrics, clock)?;
        spawn_tasks(background, &parts);
        Ok(Running { parts, config, setup })
    }
}

impl Running {
    /// The service that answers peers. It is available from the start.
    pub fn service(&self) -> Arc<dyn peer::Service> {
        self.parts.peers.clone()
    }

    /// The published views.
    pub fn views(&self) -> watch::Receiver<Arc<View>> {
        self.parts.views.clone()
    }

    /// Waits until the node has stopped, and returns the reason.
    pub async fn stopped(&self) -> Option<StopReason> {
        let mut stopped = self.parts.stopped.subscribe();
        stopped.wait_for(Option::is_some).await.ok()?.clone()
    }

    /// Waits until the node has caught up with the others, or has stopped waiting for that.
    pub async fn ready(&self) -> Result<Handle, StartError> {
        let view = wait_caught_up(&self.parts).await?;
        let config = &self.config;
        let parts = &self.parts;
        let info = Info {
            node: self.setup.node,
            name: config.name.clone(),
            cluster: self.setup.cluster,
            incarnation: view.state.cluster().map_or(1, |cluster| cluster.incarnation),
            version: config.version.clone(),
            level: level::HIGHEST,
            data_dir: config.data_dir.clone(),
            capacity: config.capacity,
            tasks_max: None,
            roles: parts.this_node.roles,
        };
        spawn_upkeep(config, parts, self.setup.node);
        Ok(Handle::start(parts.clone(), info))
    }
}

fn config(setup: &Setup) -> Config {
    let compaction_bytes = setup.compaction_bytes;
    Config {
        data_dir: setup.data_dir.clone(),
        local_api: Default::default(),
        public_url: None,
        name: setup.node.to_string(),
        labels: Vec::new(),
        capacity: Resources::default(),
        counted: Counted::default(),
        container_engine: None,
        criu: None,
        exe: PathBuf::new(),
        version: String::new(),
        storage: StorageConfig { compaction_bytes, ..StorageConfig::default() },
        #[cfg(feature = "noop-workers")]
        noop: Default::default(),
        exit_when_alone: None,
        forward: Vec::new(),
        etcd: None,
        cluster_config: ClusterConfig {
            roles: None,
            peer: ([127, 0, 0, 1], 0).into(),
            peer_address_given: false,
            advertise: None,
            join: None,
            seeds: Vec::new(),
            voter_timeout: Duration::MAX,
            certificate_life: LIFE,
            certificate_grace: Duration::ZERO,
        },
        is_named_after_host: false,
        on_leader: None,
        api_address: String::new(),
        traced: None,
        lease_ms: LEASE_MS,
        default_outlast_max_ms: model::extension::OUTLAST_MAX_MS_DEFAULT,
        feed: None,
        device_dir: None,
        health: None,
    }
}

/// Runs as tasks what has its own thread in production.
fn spawn_tasks(background: BackgroundTasks, parts: &Parts) {
    let BackgroundTasks { publisher, mut inbox, history_thread, plans } = background;
    let stopped = parts.stopped.clone();
    background::Lasting.spawn("publisher", async move {
        if let Err(failed) = publisher.run(&mut inbox).await {
            stop(&stopped, publishing_failed(&failed));
        }
    });
    let inputs = parts.inputs.clone();
    let metrics = parts.metrics.clone();
    background::Lasting
        .spawn("planner", async move { planner(plans, inputs, &metrics.placement, None).await });
    let stopped = parts.stopped.clone();
    background::Lasting.spawn("history", async move {
        if let Err(error) = history_thread.run_as_task().await {
            stop(&stopped, history_failed(&error));
        }
    });
}
