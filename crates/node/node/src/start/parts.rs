//! Builds the parts of a control node that the rest is started with, from the journal to the
//! published views.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use files::lists::Lists;
use history::{History, Settings};
use journal::{Group, Subscription};
use model::{NodeId, level};
use node_base::age_clock::AgeClock;
use node_base::clock::Clock;
use node_base::disk::Disk;
use node_base::error::StartError;
use node_base::history_writer::{HistoryWriter, WriterThread};
use node_base::known_uids::KnownUids;
use node_base::metrics::Metrics;
use node_base::secrets::Secrets;
use node_base::stopping::StopReason;
use node_base::stopping::stop;
use node_base::traces;
use node_base::traces::Traces;
use node_cluster::callers::Callers;
use node_cluster::commit::Committer;
use node_cluster::contacts::Contacts;
use node_cluster::control_input::Input;
use node_cluster::copies::{CopyServer, HistoryCopier};
use node_cluster::files::{Files, ItemLists};
use node_cluster::health::{HealthMonitor, HealthReport};
use node_cluster::holders::Holders;
use node_cluster::identity::NodeIdentity;
use node_cluster::leader::{LeaderClient, LeaderLocation};
use node_cluster::output_owners::OutputOwners;
use node_cluster::peer_listener::PeerListener;
use node_cluster::peers::candidates::Candidates;
use node_cluster::peers::isolation::give_way_when_isolated;
use node_cluster::peers::service::PeerService;
use node_cluster::publish_pace::Pace;
use node_cluster::read::StateReader;
use node_cluster::repair::{Kept, Repair};
use node_cluster::session::SessionServer;
use node_services::parts::{Parts, Stores};
use node_services::token_uses::TokenUses;
use query::{HistoryReader, View};
use segments::Store;
use tokio::sync::{mpsc, watch};

use super::open_journal::OpenJournal;
use crate::config::Config;
use crate::control;
use crate::etcd::EtcdSettings;
use crate::publish::{Publish, PublishSender, Publisher};

const INPUTS_MAX: usize = 4096;
const PUBLISH_MAX: usize = 1024;

/// The background tasks and their input channels.
pub(super) struct BackgroundTasks {
    pub(super) publisher: Publisher,
    pub(super) inbox: mpsc::Receiver<Publish>,
    pub(super) history_thread: WriterThread,
    pub(super) plans: mpsc::Receiver<control::PlanRequest>,
}

type TraceRecords = mpsc::Receiver<traces::Record>;

fn applied_index(views: watch::Receiver<Arc<View>>) -> Box<dyn Fn() -> u64 + Send + Sync> {
    Box::new(move || views.borrow().state.applied())
}

/// Builds the parts and starts the control part.
pub(super) fn build_parts(
    config: &Config,
    data_dir: &Path,
    this_node: Arc<NodeIdentity>,
    journal: OpenJournal,
    metrics: Arc<Metrics>,
    clock: Clock,
) -> Result<(Arc<Parts>, BackgroundTasks, Option<TraceRecords>), StartError> {
    let OpenJournal { group: journal, consensus, store } = journal;
    let leader = LeaderClient {
        node: this_node.node(),
        journal: journal.clone(),
        store,
        dialer: this_node.dialer.clone(),
        disk_fault: Arc::default(),
        is_reverted: watch::Sender::new(false),
    };
    let (stores, history_thread) = open_stores(config, data_dir, &this_node, &leader, &metrics)?;

    let dropped = &metrics.traces.dropped;
    let (traces, traced) = config.traced.map(|sample| Traces::new(sample, dropped.clone())).unzip();
    let (views_tx, views) = watch::channel(Arc::new(View::default()));
    journal.track_applied(applied_index(views.clone()));
    let (inputs, inbox) = mpsc::channel(INPUTS_MAX);
    let stopped = watch::Sender::new(None);
    let (health, callers) =
        spawn_health_monitor(&this_node, &leader, &clock, &stores, &views, &stopped);
    let (sessions, local_sessions) = session_server(&this_node, &leader, &inputs, &stores);

    let pace = Arc::new(Pace::default());
    let state = StateReader::new(leader.clone(), views.clone(), pace.clone());
    stores.files.views.get_or_init(|| state.views());
    let peers = PeerService {
        output_owners: OutputOwners::new(&leader, &state, &stores.history),
        callers,
        this_node: this_node.clone(),
        committer: Committer::new(leader.clone(), inputs.clone(), state.views()),
        copies: copy_server(&this_node, &stores, &state),
        state,
        leader: leader.clone(),
        consensus,
        sessions: Arc::new(sessions),
        marks: Arc::default(),
        vitals: Arc::default(),
        files: stores.files.clone(),
        peer_listener: Arc::new(peer_listener(config, data_dir, &this_node)),
        certificate_life: config.cluster_config.certificate_life,
        certificate_grace: config.cluster_config.certificate_grace,
        hook_failure: Default::default(),
        clock: clock.clone(),
        health: health.clone(),
        disk: stores.disk.clone(),
        is_started: Default::default(),
        api_handler: Default::default(),
    };

    let (sender, publish_inbox) = mpsc::channel(PUBLISH_MAX);
    let parts = Parts {
        forward_audit: Default::default(),
        this_node,
        journal,
        leader,
        health: health.clone(),
        peers: Arc::new(peers),
        inputs: inputs.clone(),
        views,
        stores,
        watchers: Arc::default(),
        events: Arc::default(),
        metrics,
        traces: traces.map(Arc::new),
        token_uses: TokenUses::open(data_dir),
        provider: Default::default(),
        directory: users::Directory::with_group_names(),
        known_uids: KnownUids::open(data_dir),
        running: Arc::default(),
        down: watch::Sender::new(false),
        stopped,
    };

    let publish = PublishSender { sender, pace };
    let (planner, plans) = mpsc::channel(1);
    let publisher = publisher(config, &parts, &publish, views_tx);
    let background = BackgroundTasks { publisher, inbox: publish_inbox, history_thread, plans };
    let channels = control::Channels {
        inputs: inbox,
        local_sessions,
        own_inputs: inputs,
        publish,
        planner,
        health,
    };
    spawn_control(config, &parts, channels, clock);
    Ok((Arc::new(parts), background, traced))
}

fn peer_listener(config: &Config, data_dir: &Path, this_node: &NodeIdentity) -> PeerListener {
    let credentials = this_node.credentials.clone();
    let contacts = this_node.contacts.clone();
    PeerListener::new(data_dir, config.cluster_config.clone(), credentials, contacts)
}

fn open_stores(
    config: &Config,
    data_dir: &Path,
    this_node: &Arc<NodeIdentity>,
    leader: &LeaderClient,
    metrics: &Arc<Metrics>,
) -> Result<(Stores, WriterThread), StartError> {
    let age_clock = AgeClock::open(data_dir);
    let history = Arc::new(open_history(config, data_dir)?);
    let (history_writer, history_thread) =
        HistoryWriter::new(history.clone(), metrics.clone(), age_clock.clone());
    history_writer.pause_retention(true);

    let journal = leader.journal.clone();
    let patience = config.etcd.as_ref().map_or(Duration::ZERO, EtcdSettings::time_to_miss_a_node);
    let holders =
        Holders::new(this_node.contacts.clone(), move || journal.copies_needed(), patience);
    let lists = ItemLists::new(open_lists(data_dir)?, holders.clone(), this_node.dialer.clone());

    let stores = Stores {
        age_clock,
        disk: Arc::new(Disk::new(data_dir.to_owned())),
        history: HistoryReader::new(history),
        history_writer,
        lists: Arc::new(lists),
        files: Files::open(
            data_dir,
            config.storage.files_bytes,
            config.storage.files_keep,
            this_node.clone(),
            Some(holders),
        )?,
        outputs: outputs(config, data_dir, this_node, leader),
        secrets: Arc::new(Secrets::open(data_dir)?),
    };
    Ok((stores, history_thread))
}

/// The server, and what workers in this process send to the control part.
fn session_server(
    this_node: &NodeIdentity,
    leader: &LeaderClient,
    control: &mpsc::Sender<Input>,
    stores: &Stores,
) -> (SessionServer, mpsc::UnboundedReceiver<Input>) {
    // Only workers in this process send here. Their heartbeats and offers are paced by timers.
    #[expect(clippy::disallowed_methods, reason = "a worker has one report in flight")]
    let (local_sessions, received) = mpsc::unbounded_channel();
    let outputs = stores.outputs.clone();
    let server = SessionServer {
        refusals: node_cluster::session::RefusalPace::default(),
        window: node_cluster::session::Window::default(),
        leader: leader.clone(),
        contacts: this_node.contacts.clone(),
        control: control.clone(),
        local_sessions,
        secrets: stores.secrets.clone(),
        lists: stores.lists.clone(),
        tails: output_reader::TailReplicator::new(
            outputs.tails.clone(),
            outputs.control_peers.clone(),
        ),
        outputs,
        last_session: Default::default(),
        workers: Default::default(),
        tickets: Default::default(),
    };
    (server, received)
}

fn copy_server(this_node: &Arc<NodeIdentity>, stores: &Stores, state: &StateReader) -> CopyServer {
    let kept = Kept {
        files: stores.files.clone(),
        lists: stores.lists.local.clone(),
        outputs: stores.outputs.clone(),
        history: stores.history.unlimited(),
    };
    CopyServer {
        lists: stores.lists.clone(),
        history: stores.history.unlimited(),
        tails: stores.outputs.tails.clone(),
        repair: Arc::new(Repair::new(this_node.clone(), state.views(), kept)),
    }
}

fn open_history(config: &Config, data_dir: &Path) -> Result<History, StartError> {
    let settings = Settings {
        retention: config.storage.retention,
        namespaces: config.storage.namespaces.clone(),
        disk_bytes_max: config.storage.history_bytes,
    };
    Ok(History::open(&data_dir.join("history"), settings)?)
}

fn spawn_health_monitor(
    this_node: &NodeIdentity,
    leader: &LeaderClient,
    clock: &Clock,
    stores: &Stores,
    views: &watch::Receiver<Arc<View>>,
    stopped: &watch::Sender<Option<StopReason>>,
) -> (watch::Receiver<HealthReport>, Arc<Callers>) {
    let callers = Arc::new(Callers::default());
    let (report, health) = watch::channel(HealthReport::default());
    let monitor = HealthMonitor {
        node: this_node.node(),
        journal: leader.journal.clone(),
        leader: leader.clone(),
        contacts: this_node.contacts.clone(),
        clock: clock.clone(),
        disk: stores.disk.clone(),
        callers: callers.clone(),
        views: views.clone(),
        report,
        stopped: stopped.clone(),
    };
    background::Lasting.spawn("health monitor", monitor.run());
    (health, callers)
}

fn publisher(
    config: &Config,
    parts: &Parts,
    publish: &PublishSender,
    views: watch::Sender<Arc<View>>,
) -> Publisher {
    let history_copier = HistoryCopier {
        history: parts.stores.history.unlimited(),
        dialer: parts.this_node.dialer.clone(),
        contacts: parts.this_node.contacts.clone(),
        runtime: tokio::runtime::Handle::current(),
    };
    Publisher {
        history_copier,
        feed: config.feed.clone(),
        marks: parts.peers.marks.clone(),
        publish_sender: publish.sender.downgrade(),
        pace: publish.pace.clone(),
        history: parts.stores.history.unlimited(),
        history_writer: parts.stores.history_writer.clone(),
        views,
        watchers: parts.watchers.clone(),
        live: parts.stores.outputs.local.live.clone(),
        events: parts.events.clone(),
        metrics: parts.metrics.clone(),
        traces: parts.traces.clone(),
    }
}

/// The sources of output: this node's own, and those of other nodes.
fn outputs(
    config: &Config,
    data_dir: &Path,
    this_node: &Arc<NodeIdentity>,
    leader: &LeaderClient,
) -> Arc<output_reader::OutputSources> {
    let store = Arc::new(Store::open(data_dir.join("output")));
    let others = Others { leader: leader.clone(), contacts: this_node.contacts.clone() };
    let peers =
        output_reader::PeerClient { dialer: this_node.dialer.clone(), contacts: Arc::new(others) };
    Arc::new(output_reader::OutputSources {
        own: this_node.node(),
        local: output_reader::LocalOutput { store, live: Arc::default() },
        remote: output_reader::RemoteOutput::new(),
        tails: Arc::new(output_reader::Tails::open(data_dir.join("tails"))),
        handed_over: Arc::new(output_reader::HandedOver::open(
            data_dir.join("tails/handed-over"),
            config.storage.output_bytes,
        )),
        archives: config
            .forward
            .iter()
            .filter_map(output_forwarding::Destination::archive)
            .collect(),
        control_peers: Some(Arc::new(peers)),
        processors: Default::default(),
    })
}

/// The control nodes through which output is read and that store tails.
struct Others {
    leader: LeaderClient,
    contacts: Arc<Contacts>,
}

impl output_reader::Contacts for Others {
    fn leader(&self) -> Option<NodeId> {
        match self.leader.now() {
            Some(LeaderLocation::Remote(leader)) => Some(leader),
            Some(LeaderLocation::Local) | None => None,
        }
    }

    fn others(&self) -> Vec<NodeId> {
        self.contacts.all().into_iter().map(|(node, _)| node).collect()
    }
}

fn spawn_control(config: &Config, parts: &Parts, channels: control::Channels, clock: Clock) {
    let this_node = &parts.this_node;
    let is_founder = !this_node.identity.joined;
    // Until the journal knows the voters, assume the safe case: an unnecessary lease does no
    // harm.
    let is_sole_voter = is_founder && is_alone(&*parts.journal);
    let reactor_config = reactor::control::Config {
        create_cluster: is_founder.then(|| this_node.cluster()),
        lease_ms: config.lease_ms,
        sole_voter: is_sole_voter.then(|| this_node.node()),
        level: level::HIGHEST,
    };
    let control = control::Task::new(
        reactor_config,
        parts.journal.clone(),
        follow(&parts.stores.history.unlimited(), &*parts.journal),
        channels,
        parts.metrics.clone(),
        parts.traces.clone(),
    )
    .with_default_outlast_max_ms(config.default_outlast_max_ms);

    if let Some(store) = parts.leader.store.clone() {
        let candidates = Candidates {
            node: this_node.node(),
            journal: parts.journal.clone(),
            store,
            control: parts.inputs.clone(),
            views: parts.views.clone(),
        };
        background::Lasting.spawn("candidates", candidates.run());
        let isolation = give_way_when_isolated(parts.leader.clone(), parts.views.clone());
        background::Lasting.spawn("isolation", isolation);
    }

    let control = control.with_clock(clock);
    let stopped = parts.stopped.clone();
    background::Lasting.spawn("control part", async move {
        let reason = control.run().await;
        stop(&stopped, StopReason::Failed(reason));
    });
}

fn is_alone(journal: &dyn Group) -> bool {
    let membership = journal.membership();
    let membership = membership.borrow();
    !membership.voters().any(|role| role.number != journal.member().number())
}

/// Entries whose facts are missing in history are read again, as far as the journal still has them.
fn follow(history: &History, journal: &dyn Group) -> Subscription {
    if history.durable_index() >= journal.newest_snapshot_index() {
        journal.follow_from_snapshot()
    } else {
        journal.follow(0)
    }
}

fn open_lists(data_dir: &Path) -> Result<Arc<Lists>, StartError> {
    let path = data_dir.join("blobs");
    let what = "cannot use it for lists of items";
    let lists = Lists::open(&path).map_err(|source| StartError::DataDir { path, what, source })?;
    Ok(Arc::new(lists))
}
