//! Starts a worker-only node. It has no journal and no state, and accepts no connections from
//! peers.
//!
//! It opens a session with any control node, and gets all other information from control nodes too.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use model::{Cause, Refused};
use output::{LiveOutput, LocalOutput};
use peer::renew;
use proto::peer::{Contacts as Asked, request, response};
use proto::record;
use runner::output::Store;
use tokio::sync::watch;
use tonic::body::Body;

use super::shutdown::{spawn_removal_watch, spawn_shutdown};
use super::worker_part::{self, Links, WorkerPart, wait_registered};
use crate::cluster::api_proxy::ApiProxy;
use crate::cluster::commit::check_lengths;
use crate::cluster::files::Files;
use crate::cluster::identity::NodeIdentity;
use crate::cluster::leader::{ask_node, ask_placed_attempts};
use crate::cluster::recovery;
use crate::cluster::session::ControlEndpoints;
use crate::data_dir::DataDir;
use crate::error::StartError;
use crate::exec::LocalExecs;
use crate::info::{Config, Info, StopReason};
use crate::upkeep::sweep_output;
use crate::worker::AssignmentSource;

/// How often the addresses of the control nodes are refreshed.
const CONTACTS_EVERY: Duration = Duration::from_secs(30);
/// How often old output is removed.
const SWEEP_EVERY: Duration = Duration::from_secs(10);

/// A running worker-only node.
pub(super) struct Worker {
    pub(super) handle: WorkerHandle,
    tasks: Vec<tokio::task::JoinHandle<()>>,
}

impl Worker {
    pub(super) fn close(self) {
        self.tasks.iter().for_each(tokio::task::JoinHandle::abort);
    }
}

/// The interface to a worker-only node. Cheap to clone.
#[derive(Clone)]
pub struct WorkerHandle {
    info: Arc<Info>,
    running: Arc<AtomicU64>,
    registered: watch::Receiver<bool>,
    down: watch::Sender<bool>,
    stopped: watch::Receiver<Option<StopReason>>,
    api_proxy: Arc<ApiProxy>,
}

impl WorkerHandle {
    /// The properties of the node that do not change while it runs.
    pub fn info(&self) -> &Info {
        &self.info
    }

    /// The number of attempts that run on this node.
    pub fn running(&self) -> u64 {
        self.running.load(Ordering::Relaxed)
    }

    /// Whether the node is registered with a leader.
    pub fn is_registered(&self) -> bool {
        *self.registered.borrow()
    }

    /// Shuts the node down: its tasks are stopped, and then it ends.
    pub fn down(&self, because: &Cause) -> Result<(), Refused> {
        check_lengths(because)?;
        let Cause { actor, reason } = because;
        // This does not appear in the cluster's audit: the cluster accepts from a worker only what
        // concerns its tasks.
        tracing::info!(actor, reason, "the node was told to go down");
        self.down.send_replace(true);
        Ok(())
    }

    /// Forwards an HTTP request to a control node, which also checks its token.
    pub async fn forward_request(
        &self,
        request: http::Request<Body>,
    ) -> Result<http::Response<Body>, Refused> {
        self.api_proxy.answer(request).await
    }

    /// Waits until the node has stopped.
    pub async fn stopped(&self) -> StopReason {
        let mut stopped = self.stopped.clone();
        match stopped.wait_for(|stopped| stopped.is_some()).await {
            Ok(stopped) => stopped.clone().unwrap_or(StopReason::Closed),
            Err(_) => StopReason::Closed,
        }
    }
}

pub(super) async fn start(
    config: Config,
    data_dir: &DataDir,
    this_node: Arc<NodeIdentity>,
) -> Result<(Worker, watch::Receiver<u32>), StartError> {
    recovery::begin_incarnation(&data_dir.path, this_node.incarnation()).await?;
    let info = Info::new(&config, &data_dir.path, &this_node);
    let running = Arc::new(AtomicU64::new(0));
    let (down, down_rx) = watch::channel(false);
    let (closed, closed_rx) = watch::channel(false);
    let (stopped_tx, stopped) = watch::channel(None);
    let output = Arc::new(Store::open(data_dir.path.join("output")));
    let live = Arc::new(LiveOutput::default());
    let local = Some(LocalOutput { store: output.clone(), live: live.clone() });
    let (dialer, contacts) = (this_node.dialer.clone(), this_node.contacts.clone());
    let (at, session) = watch::channel(None);
    let api_proxy = ApiProxy {
        dialer: dialer.clone(),
        contacts: contacts.clone(),
        session,
        last: Mutex::default(),
    };
    let removal_watch = spawn_removal_watch(&this_node, stopped_tx.clone());
    let files = Files::open(&data_dir.path, config.storage.for_files(), this_node.clone(), None)?;
    let links = Links {
        authority: peer::files::certificate_pem(&this_node.credentials.trust().authority),
        endpoints: ControlEndpoints::Remote {
            dialer: dialer.clone(),
            contacts: contacts.clone(),
            local,
            at,
        },
        execs: LocalExecs::new(info.node, dialer.clone(), None),
        assignments: AssignmentSource::Remote { dialer, contacts },
        output: output.clone(),
        live,
        files: files.clone(),
        running: running.clone(),
        down: closed_rx,
        stopped: stopped_tx,
    };
    let life = data_dir.next_life()?;
    let WorkerPart { supervisor_pid, registered, session: session_client, .. } =
        worker_part::start(&config, data_dir, &info, life, links);
    spawn_shutdown(down_rx, None, closed);
    let certify = renew::RemoteCertifier {
        dialer: this_node.dialer.clone(),
        credentials: this_node.credentials.clone(),
    };
    let renewer = renew::Renewer {
        credentials: this_node.credentials.clone(),
        files: this_node.files.clone(),
        certify: Arc::new(certify),
    };
    let tasks = vec![
        removal_watch,
        session_client,
        tokio::spawn(renewer.run()),
        tokio::spawn(files.upkeep(None)),
        tokio::spawn(refresh_contacts(this_node.clone(), config.name.clone())),
        tokio::spawn(sweep(output, this_node.clone(), config.storage.output_bytes)),
    ];
    let handle = WorkerHandle {
        info: Arc::new(info),
        running,
        registered: registered.clone(),
        down,
        stopped: stopped.clone(),
        api_proxy: Arc::new(api_proxy),
    };
    wait_registered(registered, stopped).await?;
    Ok((Worker { handle, tasks }, supervisor_pid))
}

/// Announces this node's name once, and regularly updates the addresses of the control nodes.
async fn refresh_contacts(this_node: Arc<NodeIdentity>, name: String) {
    let member = record::Member {
        node_id: this_node.node().to_bytes(),
        name,
        control: this_node.roles.control,
        worker: this_node.roles.worker,
        ..record::Member::default()
    };
    let set = record::command::Kind::SetMember(record::SetMember { member: Some(member) });
    let mut introduced = false;
    loop {
        for (node, _) in this_node.contacts.all() {
            if !introduced {
                let command = record::Command { kind: Some(set.clone()) };
                let asked =
                    ask_node(&this_node.dialer, node, request::Kind::Command(command)).await;
                introduced = asked.is_ok();
            }
            let response =
                ask_node(&this_node.dialer, node, request::Kind::Contacts(Asked {})).await;
            if let Ok(response::Kind::Contacts(list)) = response {
                this_node.contacts.update_from_peer(list);
                break;
            }
        }
        tokio::time::sleep(CONTACTS_EVERY).await;
    }
}

/// Removes output that exceeds the limits, while a control node can tell what still runs here.
async fn sweep(output: Arc<Store>, this_node: Arc<NodeIdentity>, bytes_max: u64) {
    loop {
        tokio::time::sleep(SWEEP_EVERY).await;
        // No supervisor has this id, so the answer includes all assigned attempts.
        let nobody = vec![0; 16];
        let live = ask_placed_attempts(&this_node.dialer, &this_node.contacts, nobody).await;
        let Some(live) = live else { continue };
        let output = output.clone();
        let swept = tokio::task::spawn_blocking(move || {
            sweep_output(&output, bytes_max, &|attempt| live.contains(&attempt))
        });
        if let Ok(Err(error)) = swept.await {
            tracing::warn!(%error, "old output could not be removed");
        }
    }
}
