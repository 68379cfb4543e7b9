//! Starts and stops a node.
//!
//! A control node has the journal, the state and history. A worker-only node has none of these and
//! asks control nodes. Both run tasks in the same way.

mod alone;
mod api_address;
mod background;
mod contacts;
mod control;
mod failed_disk;
mod gossip;
mod name;
#[cfg(feature = "noop-workers")]
mod noop_workers;
mod open_journal;
mod parts;
mod rehearsal;
mod sealing_key;
mod shutdown;
pub mod simulated;
mod worker;
mod worker_part;

use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use futures::future::{FutureExt, LocalBoxFuture};
use node_services::WorkerHandle;
use peer::Authority;
use tokio::sync::{mpsc, watch};

use crate::config::Config;
use crate::recovery;
use node_base::data_dir::DataDir;
use node_base::error::StartError;
use node_base::info::Info;
use node_base::stopping::StopReason;
use node_base::{memory, traces};
use node_cluster::gossip::search;
use node_cluster::identity::NodeIdentity;
use node_cluster::{peer_listener, renewal};
use node_services::Handle;

/// A running node. Stop it with [`Node::close`].
pub struct Node {
    part: Inner,
    supervisor_pid: watch::Receiver<u32>,
    api_certificate_until_s: Arc<AtomicU64>,
    /// Released after all files in it are closed.
    _data_dir: DataDir,
}

enum Inner {
    Control(Box<control::Control>),
    Worker(Box<worker::Worker>),
}

/// The interface to a node, depending on its roles.
#[derive(Clone)]
pub enum NodeHandle {
    /// A control node, which answers all requests.
    Control(Handle),
    /// A worker-only node.
    Worker(WorkerHandle),
}

/// Starts a node. Returns once a leader is known, everything committed is applied, and the worker
/// part is registered or has taken too long.
///
/// The future is boxed so that the node is compiled in this crate, and not in the caller's.
pub fn start(config: Config) -> LocalBoxFuture<'static, Result<Node, StartError>> {
    Box::pin(start_parts(config))
}

async fn start_parts(mut config: Config) -> Result<Node, StartError> {
    memory::limit_arenas();
    let data_dir = DataDir::open(&config.data_dir)?;
    node_base::twin::check_none(&data_dir.path).await?;
    recovery::check_finished(&data_dir.path)?;
    if node_base::data_dir::is_rehearsal(&data_dir.path) {
        rehearsal::isolate(&mut config)?;
    }
    node_worker::executor::refuse_old_supervisor(&data_dir.path, config.capacity).await?;

    // Only a node that needs a new certificate has to wait for the right time.
    if data_dir.identity()?.is_none() || config.local_api.certificate.is_some() {
        renewal::wait_for_clock().await;
    }
    open_journal::choose(&mut config, &data_dir).await?;

    // A node has to send its address when it joins, and its peers know the former one.
    let joins = config.cluster_config.join.is_some();
    let is_member = joins || data_dir.identity()?.is_some_and(|identity| identity.joined);
    let socket =
        if is_member && listens(&data_dir, &config) || config.cluster_config.peer_address_given {
            Some(peer_listener::bind_early(&data_dir.path, &mut config.cluster_config)?)
        } else {
            None
        };
    let this_node = open_identity(&mut config, &data_dir, socket.as_ref()).await?;

    if config.on_leader.is_some() && !this_node.roles.control {
        tracing::warn!("`--on-leader` has no effect: a node that is only a worker never leads");
    }
    if config.exit_when_alone.is_some() && this_node.roles.control {
        tracing::warn!("`--exit-when-alone` has no effect: it is for a node that is only a worker");
    }

    open_journal::remember(&config, &data_dir, &this_node)?;
    recovery::rejoin(&data_dir.path, this_node.incarnation()).await?;
    let api_certificate_until_s = this_node.api_certificate_until_s.clone();
    let (part, supervisor_pid) = if this_node.roles.control {
        let (part, pid) = control::start(config, &data_dir, this_node, socket).await?;
        (Inner::Control(Box::new(part)), pid)
    } else {
        let socket = if config.cluster_config.peer_address_given {
            socket
        } else {
            // Frees the port before the worker starts.
            drop(socket);
            None
        };
        let (part, pid) = worker::start(config, &data_dir, this_node, socket).await?;
        (Inner::Worker(Box::new(part)), pid)
    };
    Ok(Node { part, supervisor_pid, api_certificate_until_s, _data_dir: data_dir })
}

/// Finds out who this node is, and gives it its name and a valid certificate.
async fn open_identity(
    config: &mut Config,
    data_dir: &DataDir,
    socket: Option<&TcpListener>,
) -> Result<Arc<NodeIdentity>, StartError> {
    let is_new = data_dir.identity()?.is_none();
    if config.is_named_after_host
        && !is_new
        && let Some(name) = name::stored(&data_dir.path)
    {
        config.name = name;
    }

    let cluster_config = &config.cluster_config;
    let set_aside = || recovery::set_journal_aside(&data_dir.path);
    let this_node = NodeIdentity::open(data_dir, &config.name, cluster_config, socket, set_aside);
    let this_node = Arc::new(this_node.await?);
    if config.is_named_after_host {
        name::store(&data_dir.path, &config.name);
    }

    renewal::at_start(&this_node, cluster_config).await?;
    if is_new {
        // A control node may advertise an address in another network than the one that this node has joined by.
        search::once(&this_node).await;
    }
    Ok(this_node)
}

/// Whether peers have to connect to this node. A worker-only node listens only on request.
fn listens(data_dir: &DataDir, config: &Config) -> bool {
    config
        .cluster_config
        .requested_roles()
        .map_or_else(|| has_journal(&data_dir.path), |roles| roles.control)
}

fn has_journal(data_dir: &Path) -> bool {
    data_dir.join("journal").exists()
}

impl Node {
    /// The interface to the node.
    pub fn part(&self) -> NodeHandle {
        match &self.part {
            Inner::Control(control) => NodeHandle::Control(control.handle.clone()),
            Inner::Worker(worker) => NodeHandle::Worker(worker.handle.clone()),
        }
    }

    /// The properties of the node that do not change while it runs.
    pub fn info(&self) -> &Info {
        match &self.part {
            Inner::Control(control) => control.handle.info(),
            Inner::Worker(worker) => worker.handle.info(),
        }
    }

    /// The address at which peers reach this node; empty while it does not listen.
    pub fn peer_address(&self) -> String {
        match &self.part {
            Inner::Control(control) => control.parts.peers.peer_listener.address().borrow().clone(),
            Inner::Worker(worker) => worker.peer_listener.address().borrow().clone(),
        }
    }

    /// The cluster's authority, to certify the API listener with; `None` on worker-only nodes.
    pub fn authority(&self) -> Option<Arc<Authority>> {
        match &self.part {
            Inner::Control(control) => control.parts.this_node.authority.clone(),
            Inner::Worker(_) => None,
        }
    }

    /// Where the API notes for `doctor` when the certificate from its files expires, in Unix seconds.
    pub fn api_certificate_until_s(&self) -> Arc<AtomicU64> {
        self.api_certificate_until_s.clone()
    }

    /// The number of attempts that run on this node.
    pub fn running(&self) -> u64 {
        match &self.part {
            Inner::Control(control) => control.handle.running(),
            Inner::Worker(worker) => worker.handle.running(),
        }
    }

    /// Waits until the node has stopped.
    pub async fn stopped(&self) -> StopReason {
        match &self.part {
            Inner::Control(control) => control.handle.stopped().await,
            Inner::Worker(worker) => worker.handle.stopped().await,
        }
    }

    /// Waits until the daemon of a stopped node should exit, and returns the final reason. That is at
    /// once, unless a control node has to wait for a disk that takes no writes.
    pub async fn until_exit(&self, why: StopReason) -> StopReason {
        match (&self.part, why) {
            (Inner::Control(control), StopReason::Failed(failure)) => {
                failed_disk::keep_working(control, self.supervisor_pid.clone(), failure)
                    .boxed_local()
                    .await
            }
            (_, why) => why,
        }
    }

    /// The records for traces, if tracing is enabled. They can be taken once.
    pub fn take_traces(&mut self) -> Option<mpsc::Receiver<traces::Record>> {
        match &mut self.part {
            Inner::Control(control) => control.traced.take(),
            Inner::Worker(_) => None,
        }
    }

    /// The process id of the supervisor; 0 while there is none.
    pub fn supervisor_pid(&self) -> u32 {
        *self.supervisor_pid.borrow()
    }

    /// Stops the node and leaves its tasks to the supervisor.
    pub async fn close(self) {
        match self.part {
            Inner::Control(control) => control.close().await,
            Inner::Worker(worker) => worker.close().await,
        }
    }
}
