//! The worker part of a node, which is the same on control nodes and on worker-only nodes.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use model::Counted;
use node_base::data_dir::DataDir;
use node_base::error::StartError;
use node_base::info::Info;
use node_base::stopping::StopReason;
use node_cluster::files::Files;
use node_cluster::session::{ControlEndpoints, SessionClient};
use node_worker::exec::LocalExecs;
use node_worker::executor::SupervisorConnector;
use node_worker::hardware::gpus;
use node_worker::host_change::HostChangeGuard;
use node_worker::task;
use node_worker::task::{AssignmentSource, Images, LocalTasks, Signals, Staging};
use output_forwarding::{Forwarder, Origin};
use output_reader::LiveOutput;
use segments::Store;
use task_variables::gpus::Gpus;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::config::{ApiCertificate, Config};

/// How long a start waits for the supervisor before it continues in the background.
const SUPERVISOR_TIMEOUT: Duration = Duration::from_secs(10);

/// How the worker part is connected to the rest of its node and to the cluster.
pub(super) struct Links {
    /// The certificate of the cluster's authority, as PEM.
    pub(super) authority: String,
    /// The host at which other machines reach the tasks.
    pub(super) host: watch::Receiver<String>,
    pub(super) endpoints: ControlEndpoints,
    pub(super) assignments: AssignmentSource,
    pub(super) output: Arc<Store>,
    pub(super) live: Arc<LiveOutput>,
    pub(super) files: Arc<Files>,
    pub(super) execs: LocalExecs,
    /// Counts the running attempts.
    pub(super) running: Arc<AtomicU64>,
    /// Receives what is wrong with the node.
    pub(super) condition: watch::Sender<model::NodeCondition>,
    /// Becomes `true` when the tasks are to be stopped.
    pub(super) down: watch::Receiver<bool>,
    pub(super) stopped: watch::Sender<Option<StopReason>>,
}

/// A running worker part.
pub(super) struct WorkerPart {
    /// When the supervisor last sent a message, in milliseconds since boot.
    pub(super) last_contact_ms: Arc<AtomicU64>,
    /// The supervisor's process id; 0 while there is none.
    pub(super) supervisor_pid: watch::Receiver<u32>,
    /// Whether the node is registered with a leader.
    pub(super) registered: watch::Receiver<bool>,
    /// Keeps the session open.
    pub(super) session: JoinHandle<()>,
    /// `None` if output is not forwarded.
    pub(super) forwarder: Option<Forwarder>,
}

/// The variables by which a task finds this program and this node, to submit children.
fn children_env(config: &Config, authority: &str) -> Vec<(String, String)> {
    let api = &config.local_api;
    let scheme = if api.certificate.is_some() { "https" } else { "http" };
    let program = std::env::current_exe().unwrap_or_default();
    let directory = program.parent().and_then(|dir| dir.to_str());
    let certificate = api.certificate.as_ref().map(|certificate| match certificate {
        ApiCertificate::Issued => authority.to_owned(),
        ApiCertificate::File(path) => path.display().to_string(),
    });
    let url = format!("{scheme}://{}", api.address);
    task_variables::to_call_node(&url, certificate.as_deref(), directory)
}

/// Returns the node's GPUs as they change, and its other counted resources.
fn watch_gpus(config: &Config, data_dir: &DataDir) -> (watch::Receiver<Gpus>, Counted) {
    let declared_milli = config.counted.get(model::gpus::NAME);
    let mut counted = config.counted.clone();
    counted.sub(&Counted::of_gpus(declared_milli));

    let settings = gpus::Settings {
        device_dir: config.device_dir.clone().unwrap_or_else(|| "/dev".into()),
        declared: config
            .device_dir
            .is_none()
            .then_some((declared_milli / model::gpus::WHOLE) as usize),
        ..gpus::Settings::from_environment()
    };
    (system::blocking::in_place(|| gpus::watch(settings, &data_dir.path)), counted)
}

/// Starts the worker part. `life` tells this start of the daemon from earlier ones.
pub(super) fn start(
    config: &Config,
    data_dir: &DataDir,
    info: &Info,
    life: u32,
    links: Links,
) -> WorkerPart {
    let Links {
        authority,
        host,
        endpoints,
        assignments,
        output,
        live,
        files,
        execs,
        running,
        condition,
        down,
        stopped,
    } = links;

    let (gpus, counted) = watch_gpus(config, data_dir);
    let (worker_session, session) = SessionClient::start(info.node, endpoints);
    let reactor_config = reactor::worker::Config {
        life,
        node: info.node,
        name: config.name.clone(),
        capacity: info.capacity,
        counted,
        gpus: gpus.borrow().clone(),
        tasks_max: info.tasks_max,
        labels: config.labels.clone(),
        version: config.version.clone(),
        children_env: children_env(config, &authority),
        host: host.borrow().clone(),
    };
    let connector = SupervisorConnector::new(
        config.exe.clone(),
        data_dir.path.clone(),
        info.node,
        info.capacity,
    );

    let last_contact_ms = Arc::new(AtomicU64::new(0));
    let (pid_tx, supervisor_pid) = watch::channel(0);
    let (registered_tx, registered) = watch::channel(false);
    let images = Images::open(config.container_engine.clone(), &data_dir.path, info.node);
    let origin = Origin { cluster: info.cluster, node: info.node, name: info.name.clone() };
    let forwarder = Forwarder::start(origin, &data_dir.path.join("output"), &config.forward);
    let local = LocalTasks {
        forwarder: forwarder.clone(),
        assignments,
        output,
        live,
        execs,
        staging: Staging::open(
            files,
            images,
            config.container_engine.as_deref(),
            config.criu.as_deref(),
            &data_dir.path,
            info.node,
        ),
        engine: config.container_engine.clone(),
        host_change: HostChangeGuard::open(&data_dir.path),
        loads: task::load::watch(data_dir.path.clone()),
        health: config.health.clone().map(task::health::watch),
        gpus,
        host,
        supervisor_pid: pid_tx,
        last_contact_ms: last_contact_ms.clone(),
    };

    let signals = Signals { running, registered: registered_tx, condition, down };
    let worker = task::Task::new(reactor_config, connector, worker_session, signals, Some(local));
    task::spawn(worker, stopped);
    WorkerPart { last_contact_ms, supervisor_pid, registered, session, forwarder }
}

/// Waits until the node is registered, or has taken too long.
///
/// A slow supervisor is not an error: it may still have to prove that the processes of a former one
/// are gone. It is an error if no supervisor can be used.
pub(super) async fn wait_registered(
    mut registered: watch::Receiver<bool>,
    mut stopped: watch::Receiver<Option<StopReason>>,
) -> Result<(), StartError> {
    tokio::select! {
        // A worker part that fails closes this channel before `stopped` has the reason.
        Ok(_) = registered.wait_for(|registered| *registered) => {}
        () = tokio::time::sleep(SUPERVISOR_TIMEOUT) => {}
        why = stopped.wait_for(|why| why.is_some()) => {
            if let Ok(Some(StopReason::Failed(reason))) = why.as_deref() {
                return Err(StartError::Ended(reason.clone()));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn worker_part_that_ends_unregistered_fails_the_start() {
        let (worker, registered) = watch::channel(false);
        let (stop, stopped) = watch::channel(None);
        let mut waiting = Box::pin(wait_registered(registered, stopped));

        drop(worker);
        assert!(waiting.as_mut().now_or_never().is_none());
        stop.send_replace(Some(StopReason::Failed("it is a clone".to_owned())));
        assert!(matches!(waiting.await, Err(StartError::Ended(_))));
    }
}
