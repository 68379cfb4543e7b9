//! Starts a control node, which has the journal and the state and may run tasks too.

use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use journal::Leadership;
use model::NodeId;
use proto::peer::{Keys, request, response};
use query::View;
use tokio::sync::{mpsc, watch};

use super::api_address::ApiAddress;
use super::background::spawn_threads;
#[cfg(feature = "noop-workers")]
use super::noop_workers;
use super::open_journal;
use super::parts::build_parts;
use super::shutdown::{spawn_removal_watch, spawn_shutdown, watch_incarnation};
use super::worker_part::{self, Links, WorkerPart, wait_registered};
use crate::alerts::{Alerts, troubles};
use crate::config::Config;
use crate::etcd::rescue;
use crate::processors;
use crate::publish::Publish;
use crate::recovery;
use crate::upkeep;
use crate::watches::Watches;
use node_base::clock::Clock;
use node_base::data_dir::DataDir;
use node_base::error::StartError;
use node_base::info::Info;
use node_base::metrics::{Gauges, Metrics};
use node_base::secrets::Secrets;
use node_base::stopping::StopReason;
use node_base::traces;
use node_cluster::address::follow_task_host;
use node_cluster::files::Needs;
use node_cluster::identity::NodeIdentity;
use node_cluster::leader::{LeaderLocation, ask_node};
use node_cluster::leader_hook::LeaderHook;
use node_cluster::peers::announce::Announcement;
use node_cluster::peers::member_watcher::MemberWatcher;
use node_cluster::peers::voters::VoterManager;
use node_cluster::renewal::renewer;
use node_cluster::reverted;
use node_cluster::session::ControlEndpoints;
use node_cluster::vitals::{self, Destination};
use node_services::Handle;
use node_services::parts::Parts;
use node_worker::exec::LocalExecs;
use node_worker::task::AssignmentSource;

/// How long a node with other voters waits for a leader before it starts without one.
const LEADER_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a new control node tries to get the cluster's keys.
const KEYS_TIMEOUT: Duration = Duration::from_secs(30);
const KEYS_RETRY_INTERVAL: Duration = Duration::from_millis(300);

/// A running control node.
pub(super) struct Control {
    pub(super) handle: Handle,
    pub(super) parts: Arc<Parts>,
    pub(super) alerts: Arc<Alerts>,
    pub(super) traced: Option<mpsc::Receiver<traces::Record>>,
    forwarder: Option<output_forwarding::Forwarder>,
    publisher: std::thread::JoinHandle<()>,
    /// Stops the node if it is removed from the cluster.
    removal_watch: tokio::task::JoinHandle<()>,
}

impl Control {
    pub(super) async fn close(self) {
        self.removal_watch.abort();
        let parts = &self.parts;
        parts.peers.set_api_handler(None);
        parts.peers.peer_listener.close().await;
        parts.journal.shutdown().await;
        let publisher = self.publisher;
        // The publisher ends with the control part, which ends with the journal.
        let _ = tokio::task::spawn_blocking(move || publisher.join()).await;
        if let Some(forwarder) = self.forwarder {
            forwarder.close().await;
        }
    }
}

pub(super) async fn start(
    config: Config,
    data_dir: &DataDir,
    this_node: Arc<NodeIdentity>,
    socket: Option<TcpListener>,
) -> Result<(Control, watch::Receiver<u32>), StartError> {
    let metrics = Arc::new(Metrics::new());
    fetch_keys(&this_node, &data_dir.path).await?;
    let journal = open_journal::open(&config, data_dir, &this_node, &metrics).await?;
    let clock = Clock::default();
    let (parts, background, traced) =
        build_parts(&config, &data_dir.path, this_node.clone(), journal, metrics, clock)?;
    let publish = background.publisher.publish_sender.clone();
    let publisher = spawn_threads(background, &parts)?;
    parts.peers.peer_listener.serve(parts.peers.clone());
    let removal_watch = spawn_removal_watch(&this_node, parts.stopped.clone());
    let api = ApiAddress::follow(&config, &this_node).await;
    let announcement = || announcement(&config, &parts, &api);
    let view = join_group(&config, data_dir, &parts, announcement(), socket).await?;
    super::sealing_key::choose(&this_node, &parts.stores.secrets).await;

    parts.metrics.work.start_counting();
    let cluster = view.state.cluster().map_or(this_node.cluster(), |cluster| cluster.id);
    let info = Info { cluster, ..config.info(&data_dir.path, &this_node) };
    let down_rx = parts.down.subscribe();
    let (closed, closed_rx) = watch::channel(false);
    let handle = Handle::start(parts.clone(), info.clone());
    let life = data_dir.next_life()?;
    #[cfg(feature = "noop-workers")]
    noop_workers::start(
        &config,
        info.node,
        life,
        &parts.peers.sessions,
        &parts.stores.outputs.remote,
    );
    let host = follow_task_host(&config.cluster_config, &this_node.contacts).await;
    let worker_part = this_node.roles.worker.then(|| {
        let tickets = Some(parts.peers.sessions.tickets.clone());
        let links = Links {
            authority: peer::files::certificate_pem(&this_node.authority_for_clients()),
            host,
            endpoints: ControlEndpoints::Local(parts.peers.sessions.clone()),
            assignments: AssignmentSource::Local { state: handle.state().clone(), node: info.node },
            output: parts.stores.outputs.local.store.clone(),
            live: parts.stores.outputs.local.live.clone(),
            files: parts.stores.files.clone(),
            execs: LocalExecs::new(info.node, this_node.dialer.clone(), tickets),
            running: parts.running.clone(),
            condition: this_node.condition.clone(),
            down: closed_rx,
            stopped: parts.stopped.clone(),
        };
        worker_part::start(&config, data_dir, &info, life, links)
    });
    let control = Some((parts.inputs.clone(), parts.journal.clone()));
    spawn_shutdown(down_rx, control, closed, worker_part.is_none().then(|| parts.stopped.clone()));
    spawn_upkeep(&config, &parts, info.node);
    spawn_files_upkeep(&parts);
    spawn_retention(&parts);
    spawn_until_stopped(&parts, "token-uses", parts.token_uses.clone().keep_saved());
    spawn_repair(&parts, publish);
    spawn_cluster(&config, data_dir, &parts, announcement());
    spawn_leader_hook(&config, &parts, &api);
    spawn_rescue(&parts, &handle, data_dir);
    let alerts = Alerts::new(&parts, handle.clone(), config.url(&api.best.borrow()));
    if !this_node.is_rehearsal {
        spawn_until_stopped(&parts, "pools", crate::pools::run(parts.clone()));
        // A rehearsal would use up the refresh tokens of the live cluster.
        spawn_access(&parts, handle.clone());
        spawn_alerts_and_watches(&config, &parts, &handle, alerts.clone());
    }
    let forwarder = worker_part.as_ref().and_then(|part| part.forwarder.clone());
    let (last_contact_ms, supervisor_pid) = match worker_part {
        Some(WorkerPart { last_contact_ms, supervisor_pid, registered, .. }) => {
            if !*parts.leader.is_reverted.borrow() {
                wait_registered(registered, parts.stopped.subscribe()).await?;
            }
            (last_contact_ms, supervisor_pid)
        }
        None => (Arc::default(), watch::channel(0).1),
    };
    register_gauges(&parts, &info, last_contact_ms, supervisor_pid.clone());
    let control = Control { handle, parts, alerts, traced, forwarder, publisher, removal_watch };
    Ok((control, supervisor_pid))
}

fn spawn_alerts_and_watches(
    config: &Config,
    parts: &Arc<Parts>,
    handle: &Handle,
    alerts: Arc<Alerts>,
) {
    spawn_until_stopped(parts, "alerts", alerts.run(parts.journal.leadership()));
    spawn_until_stopped(
        parts,
        "troubles",
        troubles::run(parts.clone(), handle.clone(), config.lease_ms),
    );
    spawn_until_stopped(parts, "legacy ticks", crate::legacy_ticks::run(parts.clone()));
    spawn_until_stopped(parts, "recall ticks", crate::recall_ticks::run(parts.clone()));
    spawn_until_stopped(
        parts,
        "watches",
        Watches::new(parts, handle.clone()).run(parts.journal.leadership()),
    );
}

fn spawn_access(parts: &Parts, handle: Handle) {
    let leadership = parts.journal.leadership();
    let age_clock = parts.stores.age_clock.clone();
    spawn_until_stopped(parts, "access", async move {
        let access = handle.access();
        tokio::join!(
            access.watch_authors(),
            access.watch_job_users(),
            journal::while_leading(leadership, || access.renew_logins(&age_clock))
        );
    });
}

/// Only a journal in etcd can lose what this node still has.
fn spawn_rescue(parts: &Arc<Parts>, handle: &Handle, data_dir: &DataDir) {
    if let Some(store) = parts.leader.store.clone() {
        spawn_until_stopped(
            parts,
            "etcd rescue",
            rescue::run(store, handle.clone(), data_dir.path.clone()),
        );
    }
}

/// Opens the listener, announces the node, and waits until it has applied everything that is
/// committed. Returns the state from which the node starts.
async fn join_group(
    config: &Config,
    data_dir: &DataDir,
    parts: &Parts,
    announcement: Announcement,
    mut socket: Option<TcpListener>,
) -> Result<Arc<View>, StartError> {
    let this_node = &parts.this_node;
    // An only voter needs no peers to learn its incarnation. It must not admit nodes of a former
    // incarnation before it knows its own, because it would accept their journal.
    if !parts.journal.is_only_voter() {
        open_listener(config, parts, socket.take()).await?;
    }

    super::gossip::spawn_on_control_node(parts, &data_dir.path);
    spawn_vitals(parts, data_dir);
    if !this_node.is_rehearsal {
        spawn_processors(parts);
    }
    if parts.peers.consensus.is_some() {
        spawn_until_stopped(parts, "reverted watch", reverted::watch(parts.leader.clone()));
    }
    let leader = parts.leader.clone();
    let views = parts.views.clone();
    background::Essential
        .spawn("leader search", announcement.find_leader(this_node.clone(), leader, views));

    // Other nodes that missed the new incarnation could form a majority of the old cluster and
    // continue it.
    let highest = recovery::highest(&data_dir.path)?.max(this_node.incarnation());
    let view = tokio::select! {
        biased;
        found = this_node.credentials.wait_for_higher_incarnation(highest) => {
            return Err(StartError::StaleIncarnation { found });
        }
        view = wait_caught_up(parts) => view?,
    };

    if let Some(cluster) = view.state.cluster() {
        recovery::begin_incarnation(&data_dir.path, cluster.incarnation).await?;
        this_node.set_incarnation(cluster.incarnation);
        parts.journal.set_incarnation(cluster.incarnation.into());
        tracing::info!(incarnation = cluster.incarnation, "all that was committed is applied");
    }
    warn_if_renamed(&view, this_node.node(), &config.name);

    let highest = highest.max(this_node.incarnation());
    spawn_until_stopped(
        parts,
        "incarnation watch",
        watch_incarnation(this_node.clone(), highest, parts.stopped.clone()),
    );
    open_listener(config, parts, socket).await?;
    Ok(view)
}

fn spawn_processors(parts: &Parts) {
    let logs = Arc::new(processors::Logs::new(parts.views.clone(), parts.stores.secrets.clone()));
    let _ = parts.stores.outputs.processors.set(logs.clone());

    let state = parts.peers.state.clone();
    let sessions = parts.peers.sessions.clone();
    background::Lasting.spawn(
        "processors",
        processors::Processors { state, sessions, logs }.run(parts.journal.leadership()),
    );
}

fn warn_if_renamed(view: &View, node: NodeId, name: &str) {
    if let Some(old) = view.state.node_name(node)
        && old != name
    {
        tracing::warn!(
            "this node was called `{old}` and is now called `{name}`, so jobs that name `{old}` do not find it; to keep the name, start it with `--name {old}`"
        );
    }
}

async fn open_listener(
    config: &Config,
    parts: &Parts,
    socket: Option<TcpListener>,
) -> Result<(), StartError> {
    let Some(socket) = socket else { return Ok(()) };
    let opened = parts.peers.peer_listener.open(Some(socket)).await;
    opened.map_err(|source| StartError::Peer { address: config.cluster_config.peer, source })
}

fn register_gauges(
    parts: &Parts,
    info: &Info,
    last_contact_ms: Arc<AtomicU64>,
    supervisor_pid: watch::Receiver<u32>,
) {
    parts.metrics.register_gauges(Gauges {
        version: info.version.clone(),
        node: info.node,
        views: parts.views.clone(),
        heard: last_contact_ms,
        oldest_heartbeat_ms: parts.metrics.leases.oldest_ms.clone(),
        journal: parts.journal.clone(),
        history: parts.stores.history.unlimited(),
        write_error: parts.stores.history_writer.write_error(),
        supervisor_pid,
    });
}

pub(super) fn spawn_upkeep(config: &Config, parts: &Parts, node: NodeId) {
    let upkeep = upkeep::Task {
        storage: config.storage.clone(),
        node,
        disk: parts.stores.disk.clone(),
        age_clock: parts.stores.age_clock.clone(),
        journal: parts.journal.clone(),
        output: parts.stores.outputs.local.store.clone(),
        tails: parts.stores.outputs.tails.clone(),
        handed_over: parts.stores.outputs.handed_over.clone(),
        views: parts.views.clone(),
        history: parts.stores.history.unlimited(),
        control: parts.inputs.clone(),
        metrics: parts.metrics.clone(),
    };
    background::Lasting.spawn("upkeep", upkeep.run());
}

fn spawn_retention(parts: &Parts) {
    let state = parts.peers.state.clone();
    let history_writer = parts.stores.history_writer.clone();
    let pausing = crate::retention::runs::pause_while_outdated(state, history_writer);
    spawn_until_stopped(parts, "retention", pausing);
}

fn spawn_files_upkeep(parts: &Parts) {
    let needs = Needs {
        state: parts.peers.state.clone(),
        history: parts.stores.history.unlimited(),
        lists: parts.stores.lists.clone(),
    };
    spawn_until_stopped(
        parts,
        "files upkeep",
        parts.stores.files.clone().upkeep(Some(needs), parts.stores.age_clock.clone()),
    );
    let lists = parts.stores.lists.clone();
    let control = parts.inputs.clone();
    spawn_until_stopped(parts, "awaited lists", async move { lists.fetch_awaited(control).await });

    let output = parts.stores.outputs.local.store.clone();
    let reports = parts.peers.output_owners.clone().report_own(output);
    spawn_until_stopped(parts, "output reports", reports);
}

fn spawn_repair(parts: &Parts, publish: mpsc::WeakSender<Publish>) {
    // If the publisher is busy, this is called again later.
    let copy_history = move || {
        if let Some(publish) = publish.upgrade() {
            let _ = publish.try_send(Publish::CopyHistory);
        }
    };
    let repair = parts.peers.copies.repair.clone().run(parts.journal.leadership(), copy_history);
    spawn_until_stopped(parts, "repair", repair);
}

fn spawn_leader_hook(config: &Config, parts: &Parts, api: &ApiAddress) {
    let Some(on_leader) = config.on_leader.clone() else { return };
    let hook = LeaderHook {
        config: on_leader,
        name: config.name.clone(),
        api_address: api.best.clone(),
        peer_address: parts.peers.peer_listener.address(),
        leader: parts.leader.clone(),
        state: parts.peers.state.clone(),
        health: parts.health.clone(),
        clock: parts.peers.clock.clone(),
        failure: parts.peers.hook_failure.clone(),
    };
    spawn_until_stopped(parts, "leader hook", hook.run());
}

fn spawn_vitals(parts: &Parts, data_dir: &DataDir) {
    let destination = Destination::Local(parts.peers.vitals.clone());
    let reporting = vitals::report(parts.this_node.clone(), data_dir.path.clone(), destination);
    spawn_until_stopped(parts, "vitals", reporting);
}

/// Starts a lasting task that must not act any more once the node has stopped.
fn spawn_until_stopped(
    parts: &Parts,
    name: &'static str,
    task: impl Future<Output = ()> + Send + 'static,
) {
    let mut stopped = parts.stopped.subscribe();
    background::Lasting.spawn(name, async move {
        tokio::select! {
            () = task => {}
            _ = stopped.wait_for(Option::is_some) => {}
        }
    });
}

/// Starts the tasks for this node's part in the cluster. Each ends with the views or the journal.
fn spawn_cluster(config: &Config, data_dir: &DataDir, parts: &Parts, announcement: Announcement) {
    let this_node = &parts.this_node;
    let follower = MemberWatcher {
        this_node: this_node.clone(),
        peer_listener: parts.peers.peer_listener.clone(),
        data_dir: data_dir.path.clone(),
        views: parts.views.clone(),
        has_others: this_node.identity.joined,
    };
    background::Lasting.spawn("member watcher", follower.run());
    background::Lasting.spawn(
        "announcement",
        announcement.run(parts.peers.committer.clone(), parts.views.clone()),
    );
    if let Some(journal) = parts.peers.consensus.clone() {
        let voters = VoterManager {
            node: this_node.node(),
            journal,
            control: parts.inputs.clone(),
            views: parts.views.clone(),
            voter_timeout: config.cluster_config.voter_timeout,
        };
        background::Lasting.spawn("voters", voters.run());
    }
    background::Lasting
        .spawn("certificate renewal", renewer(this_node, &config.cluster_config).run());
}

fn announcement(config: &Config, parts: &Parts, api: &ApiAddress) -> Announcement {
    Announcement {
        node: parts.this_node.node(),
        name: config.name.clone(),
        roles: parts.this_node.roles,
        journal_life: Some(parts.journal.member().life),
        address: parts.peers.peer_listener.address(),
        api_address: api.announced.clone(),
    }
}

/// A node that has joined a cluster uses the cluster's keys for secrets, not its own.
async fn fetch_keys(this_node: &NodeIdentity, data_dir: &Path) -> Result<(), StartError> {
    if !this_node.identity.joined || Secrets::exist(data_dir) {
        return Ok(());
    }
    let until = tokio::time::Instant::now() + KEYS_TIMEOUT;
    loop {
        for (node, _) in this_node.contacts.all() {
            let asked = ask_node(&this_node.dialer, node, request::Kind::Keys(Keys {})).await;
            if let Ok(response::Kind::Keys(text)) = asked {
                let text = String::from_utf8_lossy(&text);
                let kept = Secrets::keep(data_dir, &text);
                return kept.map_err(|source| StartError::DataDir {
                    path: data_dir.to_owned(),
                    what: "cannot keep the cluster's keys in it",
                    source,
                });
            }
        }
        if tokio::time::Instant::now() >= until {
            return Err(StartError::NoControlNode);
        }
        tokio::time::sleep(KEYS_RETRY_INTERVAL).await;
    }
}

/// Waits until a leader is known and this node has applied everything that is committed. If a
/// majority of the voters is missing, the node starts all the same, since its status is needed
/// then. It also starts while etcd lets nobody lead. An only voter waits for no other node.
pub(super) async fn wait_caught_up(parts: &Parts) -> Result<Arc<View>, StartError> {
    let mut stopped = parts.stopped.subscribe();
    let needs_others = parts.this_node.identity.joined || parts.leader.store.is_some();
    let mut is_reverted = parts.leader.is_reverted.subscribe();

    tokio::select! {
        // It would never catch up, and has to say why.
        Ok(_) = is_reverted.wait_for(|is_reverted| *is_reverted) => Ok(parts.views.borrow().clone()),
        view = wait_for_committed_view(parts) => view.inspect(|view| warn_of_recovery(view)),
        stopped = stopped.wait_for(|stopped| stopped.is_some()) => {
            let why = match stopped.as_deref() {
                Ok(Some(StopReason::Failed(reason))) => reason.clone(),
                _ => "the node stops".to_owned(),
            };
            Err(StartError::JournalDied(why))
        }
        () = tokio::time::sleep(LEADER_TIMEOUT), if needs_others => {
            tracing::warn!("no leader is known yet: the node serves its local state, which may be outdated");
            Ok(parts.views.borrow().clone())
        }
    }
}

/// Warns if a restored or recovered cluster waits for longer than a lease.
fn warn_of_recovery(view: &View) {
    let wait_ms = view.state.outlast().recovery_wait_ms;
    if wait_ms > 0 && !view.state.is_rehearsal() {
        tracing::warn!(
            wait = model::text::duration_ms(wait_ms),
            hint = "if all are off or have joined again, run `windlass cluster confirm-off --old-machines`",
            "no task starts yet, because machines from before the recovery may still run long tasks"
        );
    }
}

/// Waits, without a timeout, for a view that has everything that is committed now.
async fn wait_for_committed_view(parts: &Parts) -> Result<Arc<View>, StartError> {
    let index = loop {
        let index = committed_index(parts).await;
        if let Leadership::Dead(reason) = &*parts.journal.leadership().borrow() {
            return Err(StartError::JournalDied(reason.to_string()));
        }
        if let Some(index) = index {
            break index;
        }
        tokio::time::sleep(KEYS_RETRY_INTERVAL).await;
    };

    let mut views = parts.views.clone();
    let ready = |view: &Arc<View>| view.state.applied() >= index && view.state.cluster().is_some();
    match views.wait_for(ready).await {
        Ok(view) => Ok(view.clone()),
        Err(error) => Err(StartError::JournalDied(error.to_string())),
    }
}

/// Asks the leader for its commit index. Returns `None` if no leader answers.
async fn committed_index(parts: &Parts) -> Option<u64> {
    match parts.leader.wait().await {
        Ok(LeaderLocation::Remote(leader)) => {
            let barrier = proto::peer::Barrier::default();
            match parts.leader.request(leader, request::Kind::Barrier(barrier)).await {
                Ok(response::Kind::Confirmed(confirmed)) => Some(confirmed.index),
                _ => None,
            }
        }
        Ok(LeaderLocation::Local) => parts.journal.barrier().await.ok(),
        Err(_) => None,
    }
}
