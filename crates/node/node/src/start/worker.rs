//! Starts a worker-only node. It has no journal and no state, and listens for peers only on
//! request, for gossip.
//!
//! It opens a session with any control node, and gets all other information from control nodes too.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::net::TcpListener;
use std::ops::Range;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use model::{Attempt, NodeId, RunId};
use output_reader::{LiveOutput, LocalOutput};
use segments::{ByOwner, Store};
use tokio::sync::watch;

use super::contacts::refresh_contacts;
use super::gossip;
use super::shutdown::{spawn_removal_watch, spawn_restore_watch, spawn_shutdown};
use super::worker_part::{self, Links, WorkerPart, wait_registered};
use crate::config::Config;
use crate::recovery;
use crate::retention::output::{make_room, remove_orphans};
use crate::upkeep::recent_us;
use node_base::age_clock::AgeClock;
use node_base::data_dir::DataDir;
use node_base::error::StartError;
use node_cluster::address::follow_task_host;
use node_cluster::api_proxy::ApiProxy;
use node_cluster::files::Files;
use node_cluster::gossip::WorkerService;
use node_cluster::identity::NodeIdentity;
use node_cluster::leader::ask_placed_attempts;
use node_cluster::output_owners::OwnersClient;
use node_cluster::peer_listener::PeerListener;
use node_cluster::renewal::renewer;
use node_cluster::session::ControlEndpoints;
use node_cluster::vitals::{self, Destination};
use node_services::WorkerHandle;
use node_worker::exec::LocalExecs;
use node_worker::task::AssignmentSource;

/// How often old output is removed.
const PRUNE_EVERY: Duration = Duration::from_secs(10);
/// How often a control node is asked whether the runs of old output still exist.
const ASK_EVERY: Duration = Duration::from_secs(6 * 3600);

/// A running worker-only node.
pub(super) struct Worker {
    pub(super) handle: WorkerHandle,
    pub(super) peer_listener: PeerListener,
    forwarder: Option<output_forwarding::Forwarder>,
    tasks: Vec<tokio::task::JoinHandle<()>>,
}

impl Worker {
    pub(super) async fn close(self) {
        self.peer_listener.close().await;
        self.tasks.iter().for_each(tokio::task::JoinHandle::abort);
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
) -> Result<(Worker, watch::Receiver<u32>), StartError> {
    recovery::begin_incarnation(&data_dir.path, this_node.incarnation()).await?;
    let peer_listener = listen(&config, data_dir, &this_node, socket).await?;
    let address = peer_listener.address();
    let info = config.info(&data_dir.path, &this_node);

    let running = Arc::new(AtomicU64::new(0));
    let (down, down_rx) = watch::channel(false);
    let (closed, closed_rx) = watch::channel(false);
    let (stopped_tx, stopped) = watch::channel(None);

    let output = Arc::new(Store::open(data_dir.path.join("output")));
    let live = Arc::new(LiveOutput::default());
    let local = Some(LocalOutput { store: output.clone(), live: live.clone() });
    let dialer = this_node.dialer.clone();
    let contacts = this_node.contacts.clone();
    let (at, session) = watch::channel(None);
    let api_proxy = api_proxy(&this_node, session.clone());
    let removal_watch = spawn_removal_watch(&this_node, stopped_tx.clone());
    let restore_watch =
        spawn_restore_watch(&this_node, session.clone(), down_rx.clone(), stopped_tx.clone());
    let storage = &config.storage;
    let files = Files::open(
        &data_dir.path,
        storage.files_bytes,
        storage.files_keep,
        this_node.clone(),
        None,
    )?;

    let endpoints =
        ControlEndpoints::Remote { dialer: dialer.clone(), contacts: contacts.clone(), local, at };
    let links = Links {
        authority: peer::files::certificate_pem(&this_node.authority_for_clients()),
        host: follow_task_host(&config.cluster_config, &contacts).await,
        endpoints,
        execs: LocalExecs::new(info.node, dialer.clone(), None),
        assignments: AssignmentSource::Remote { dialer, contacts },
        output: output.clone(),
        live,
        files: files.clone(),
        running: running.clone(),
        condition: this_node.condition.clone(),
        down: closed_rx,
        stopped: stopped_tx.clone(),
    };

    let life = data_dir.next_life()?;
    #[cfg(feature = "noop-workers")]
    super::noop_workers::join(&config, &data_dir.path, life);
    let WorkerPart { supervisor_pid, registered, session: session_client, forwarder, .. } =
        worker_part::start(&config, data_dir, &info, life, links);
    spawn_shutdown(down_rx, None, closed, None);

    let refresh =
        refresh_contacts(this_node.clone(), config.name.clone(), address, session.clone());
    let age_clock = AgeClock::open(&data_dir.path);
    let owners = OwnersClient::new(this_node.dialer.clone(), session.clone());
    let destination = Destination::Session { control: session.clone(), stopped: stopped_tx };
    let reporting = vitals::report(this_node.clone(), data_dir.path.clone(), destination);
    let mut tasks = vec![
        removal_watch,
        restore_watch,
        session_client,
        gossip::spawn(this_node.clone(), &data_dir.path, &peer_listener, session, stopped.clone()),
        background::Lasting
            .spawn("certificate renewal", renewer(&this_node, &config.cluster_config).run()),
        background::Lasting.spawn("files upkeep", files.upkeep(None, age_clock.clone())),
        background::Lasting.spawn("contacts", refresh),
        background::Lasting.spawn("vitals", reporting),
        background::Lasting.spawn("output reports", owners.clone().report_own(output.clone())),
        background::Lasting.spawn(
            "output pruning",
            prune(output, this_node.clone(), owners, config.storage.output_bytes, age_clock),
        ),
    ];
    if let Some(limit) = config.exit_when_alone {
        let ending =
            super::alone::end_after(limit, registered.clone(), running.clone(), down.clone());
        tasks.push(background::Essential.spawn("exit when alone", ending));
    }

    let handle = WorkerHandle {
        info: Arc::new(info),
        running,
        registered: registered.clone(),
        condition: this_node.condition.subscribe(),
        down,
        stopped: stopped.clone(),
        api_proxy: Arc::new(api_proxy),
    };
    wait_registered(registered, stopped).await?;
    Ok((Worker { handle, peer_listener, forwarder, tasks }, supervisor_pid))
}

/// The listener for peers, which is open only if a socket is given.
async fn listen(
    config: &Config,
    data_dir: &DataDir,
    this_node: &Arc<NodeIdentity>,
    socket: Option<TcpListener>,
) -> Result<PeerListener, StartError> {
    let config = &config.cluster_config;
    let credentials = this_node.credentials.clone();
    let contacts = this_node.contacts.clone();
    let listener = PeerListener::new(&data_dir.path, config.clone(), credentials, contacts);
    if socket.is_some() {
        listener.serve(Arc::new(WorkerService(this_node.clone())));
        let opened = listener.open(socket).await;
        opened.map_err(|source| StartError::Peer { address: config.peer, source })?;
    }
    Ok(listener)
}

fn api_proxy(this_node: &NodeIdentity, session: watch::Receiver<Option<NodeId>>) -> ApiProxy {
    ApiProxy {
        dialer: this_node.dialer.clone(),
        contacts: this_node.contacts.clone(),
        session,
        searched: Default::default(),
        last: Mutex::default(),
    }
}

/// Removes output that exceeds the limits, while a control node can tell what still runs here.
async fn prune(
    output: Arc<Store>,
    this_node: Arc<NodeIdentity>,
    owners: OwnersClient,
    bytes_max: u64,
    age_clock: Arc<AgeClock>,
) {
    let mut next_question = Instant::now();
    loop {
        tokio::time::sleep(PRUNE_EVERY).await;
        if Instant::now() >= next_question && prune_orphans(&output, &owners, &age_clock).await {
            next_question = Instant::now() + ASK_EVERY;
        }

        // Mostly nothing is beyond the limits, and thousands of workers should not ask for that.
        if !prune_except(&output, bytes_max, &age_clock, None).await {
            continue;
        }
        // No supervisor has this id, so the answer includes all assigned attempts.
        let nobody = vec![0; 16];
        let recent_us = recent_us();
        let live = ask_placed_attempts(&this_node.dialer, &this_node.contacts, nobody).await;
        if let Some(attempts) = live {
            let live = Live { attempts, recent_us, owners: owners.clone() };
            prune_except(&output, bytes_max, &age_clock, Some(live)).await;
        }
    }
}

/// Removes the old output of deleted runs. Returns whether a control node has told which those are.
async fn prune_orphans(output: &Arc<Store>, owners: &OwnersClient, age_clock: &AgeClock) -> bool {
    let output = output.clone();
    let owners = owners.clone();
    let now_ms = age_clock.now_ms();
    let prune = move || remove_orphans(&output, now_ms, &|run| owners.is_deleted(run)).is_ok();
    tokio::task::spawn_blocking(prune).await.unwrap_or(false)
}

/// What still runs here according to a control node, and the way to ask it for owners.
struct Live {
    attempts: BTreeSet<Attempt>,
    /// As in [`ByOwner`].
    recent_us: Range<u64>,
    owners: OwnersClient,
}

/// Keeps the output of the `live` attempts, or of all. Returns whether that has mattered.
async fn prune_except(
    output: &Arc<Store>,
    bytes_max: u64,
    age_clock: &Arc<AgeClock>,
    live: Option<Live>,
) -> bool {
    let output = output.clone();
    let age_clock = age_clock.clone();
    let prune = move || {
        age_clock.save();
        let has_mattered = Cell::new(false);
        let is_live = |attempt| {
            has_mattered.set(true);
            live.as_ref().is_none_or(|live| live.attempts.contains(&attempt))
        };
        let pruned = match &live {
            None => make_room(&output, bytes_max, &is_live, None, &|| Ok(BTreeSet::new())),
            Some(Live { recent_us, owners, .. }) => {
                let find_owners = |runs: &[RunId]| owners.find(runs);
                let by_owner = ByOwner { find_owners: &find_owners, recent_us: recent_us.clone() };
                make_room(&output, bytes_max, &is_live, Some(&by_owner), &|| owners.kept())
            }
        };
        if let Err(error) = pruned {
            tracing::warn!(%error, "old output could not be removed");
        }
        has_mattered.get()
    };
    tokio::task::spawn_blocking(prune).await.unwrap_or(false)
}
