//! Starts a node with its API and runs it until it is stopped.
//!
//! ```text
//!  bind ──> node::start ──> publish token, ready file ──> serve ──> SIGTERM, Ctrl-C: tasks keep running
//!   │            │                                          ├─────> `down`: tasks have ended
//!   │            │                                          ├─────> its disk works again: restart
//!   error        error                                      └─────> the node failed: exit code 1
//! ```

use std::net::SocketAddr;
use std::num::NonZero;
use std::path::Path;
use std::time::Duration;

use client::failure::Failure;
use model::{Actor, Cause, Hinted, StartFault};
use node::{Node, NodeHandle, StartError, StopReason, failed_start};
use sd_notify::NotifyState;
use system::process::Process;
use tokio::runtime::{Builder, Handle};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::api_listener::{ApiListener, ApiServer, advertised_host};
use crate::keyspace_listener::KeyspaceListener;
use crate::ready::Ready;
use crate::restart::Program;
use crate::traces::Traces;
use crate::{Config, Ended, watchdog};

/// The module for `--log`.
const LOG_TARGET: &str = concat!("windlass::", module_path!());

/// Heartbeats and commits need little CPU time, and tasks run in other processes.
const THREADS: usize = 2;
/// The API has a thread for each CPU, up to this number. They are its own, so that clients cannot delay commits.
const API_THREADS_MAX: usize = 8;
/// Each worker and each client has a connection, and the usual soft limit is 1,024. Tasks do not inherit this.
const OPEN_FILES: u64 = 1 << 17;
/// How long the node may take to close its files.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the supervisor may take to exit after the last task.
const SUPERVISOR_EXIT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long blocking threads, for example those reading output, may take at the end.
const RUNTIME_EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// PID 1 of a container; when it exits, all other processes are killed.
const INIT_PID: u32 = 1;

/// Why the node shuts down.
enum ShutdownCause {
    /// Ctrl-C.
    Interrupt,
    /// SIGTERM or SIGHUP.
    Signal,
    /// The node has stopped by itself.
    NodeStopped(StopReason),
    /// The API can no longer be reached.
    ApiFailed(Failure),
}

/// Serves until the node is stopped. `on_ready` is called once clients can call it.
pub fn serve(config: Config, on_ready: impl FnOnce(&Ready)) -> Result<Ended, Failure> {
    system::limits::adopt(&format!("NOFILE={}", system::limits::open_files().max(OPEN_FILES)));
    let api_listener = ApiListener::at(config.api, config.tls.clone(), &config.node.data_dir)?;
    let runtime = Builder::new_multi_thread()
        .worker_threads(THREADS)
        .enable_all()
        .build()
        .map_err(|error| Failure::new(format!("cannot start: {error}")))?;
    let cpus = std::thread::available_parallelism().map_or(1, NonZero::get);
    let api_runtime = Builder::new_multi_thread()
        .worker_threads(cpus.clamp(THREADS, API_THREADS_MAX))
        .thread_name("api")
        .enable_all()
        .build()
        .map_err(|error| Failure::new(format!("cannot start: {error}")))?;
    watchdog::start(runtime.handle().clone())
        .map_err(|error| Failure::new(format!("cannot start a thread: {error}")))?;
    let mut was_ready = false;
    let on_ready = |ready: &Ready| {
        was_ready = true;
        on_ready(ready);
    };
    let result = runtime.block_on(run_node(config, api_listener, api_runtime.handle(), on_ready));
    api_runtime.shutdown_timeout(RUNTIME_EXIT_TIMEOUT);
    if result.is_err() && !was_ready {
        // A start that fails leaves threads behind, whose timers would panic before the process has ended.
        std::mem::forget(runtime);
    } else {
        runtime.shutdown_timeout(RUNTIME_EXIT_TIMEOUT);
    }
    result
}

async fn run_node(
    mut config: Config,
    api_listener: ApiListener,
    api_runtime: &Handle,
    on_ready: impl FnOnce(&Ready),
) -> Result<Ended, Failure> {
    if let Some(path) = &config.ready_file {
        // A ready file from an earlier start would mislead programs that wait for it.
        let _ = std::fs::remove_file(path);
    }
    let program = Program::find();
    // From here on signals are handled instead of killing the process.
    let mut signals = Signals::new()?;
    let public_url = config.node.public_url.clone();
    let addr = api_listener.addr;
    let advertised = advertised_host(&config.node.cluster_config);
    config.node.api_address = api_listener.advertised_address(&config.node.cluster_config);
    config.node.local_api = api_listener.local_api();
    let keyspace = config.keyspace.map(|keyspace| KeyspaceListener::at(keyspace, &mut config.node));
    let keyspace = keyspace.transpose()?;
    let data_dir = config.node.data_dir.clone();
    let mut node = tokio::select! {
        node = node::start(config.node) => node.map_err(|error| start_failure(&data_dir, &error))?,
        failure = background::failure() => return Err(Failure::new(format!("cannot start: {failure}"))),
        // A start may take long, for example with a slow disk or leftovers of an earlier supervisor.
        _ = signals.next() => return Ok(Ended::Stopped),
    };
    let traces = Traces::start(&mut node, config.collector);
    let keyspace = keyspace.map(|listener| listener.open(&node, advertised.clone())).transpose()?;
    let mut api = {
        let _on_its_threads = api_runtime.enter();
        ApiServer::open(&node, api_listener, advertised, config.redirect, public_url).inspect_err(
            |failure| failed_start::note(&data_dir, StartFault::Api, &failure.text()),
        )?
    };
    api.until_prepared().await;
    failed_start::clear(&data_dir);
    let keyspace_url = keyspace.as_ref().map(|keyspace| keyspace.url.clone());
    let ready = describe(&node, addr, api.speaks_tls(), keyspace_url);
    let ready_file = config.ready_file.as_deref().map(|path| ready.write(path)).transpose()?;
    ready.write_copy();
    notify_systemd(&[NotifyState::Ready]);
    on_ready(&ready);
    let info = node.info();
    tracing::info!(target: LOG_TARGET, node = %info.node, name = info.name, %addr, version = info.version, "the node serves");

    let stopped = async {
        let why = stopped_or_failed(node.stopped()).await;
        // Its watchers would not notice that the keys no longer change.
        drop(keyspace);
        node.until_exit(why).await
    };
    let cause = until_shutdown(&node, stopped, &mut api, &mut signals).await;
    // systemd would kill a process that says that it stops, and then stays.
    if !matches!(cause, ShutdownCause::NodeStopped(StopReason::Restart)) {
        notify_systemd(&[NotifyState::Stopping]);
    }
    drop(ready_file);
    let result = shut_down(node, api, cause, program, &mut signals).await;
    traces.end().await;
    result
}

/// Converts the error, and notes it for `doctor`.
fn start_failure(data_dir: &Path, error: &StartError) -> Failure {
    let failure = Failure::from_error(error);
    if let Some(fault) = failed_start::fault_of(error) {
        failed_start::note(data_dir, fault, &failure.text());
    }
    failure
}

/// Waits until the node has to shut down.
async fn until_shutdown(
    node: &Node,
    stopped: impl Future<Output = StopReason>,
    api: &mut ApiServer,
    signals: &mut Signals,
) -> ShutdownCause {
    let cause = tokio::select! {
        cause = signals.next() => cause,
        why = stopped => ShutdownCause::NodeStopped(why),
        failure = api.failed() => ShutdownCause::ApiFailed(failure),
    };
    match cause {
        ShutdownCause::Interrupt | ShutdownCause::Signal if std::process::id() == INIT_PID => {
            end_tasks(node, signals).await
        }
        cause => cause,
    }
}

/// Waits until the node has stopped by itself, or has to stop because a background task has failed.
async fn stopped_or_failed(stopped: impl Future<Output = StopReason>) -> StopReason {
    let failure = tokio::select! {
        // Lasting tasks return when the node stops, which is no failure of theirs.
        biased;
        why = stopped => match background::first_panic() {
            // The part that has stopped the node may only have seen a channel close.
            Some(panic) => panic,
            None => return why,
        },
        failure = background::failure() => failure,
    };
    StopReason::Failed(failure.to_string())
}

/// Closes the API and the node.
async fn shut_down(
    node: Node,
    api: ApiServer,
    cause: ShutdownCause,
    program: Program,
    signals: &mut Signals,
) -> Result<Ended, Failure> {
    let tasks = node.running();
    let down = matches!(cause, ShutdownCause::NodeStopped(StopReason::Down));
    tracing::info!(target: LOG_TARGET, tasks, down, "the node goes down");
    api.close().await;

    let supervisor = Process::open(node.supervisor_pid());
    match cause {
        ShutdownCause::Interrupt => {
            close(node, signals).await;
            Ok(Ended::Interrupted { tasks })
        }
        ShutdownCause::Signal => {
            close(node, signals).await;
            Ok(Ended::Stopped)
        }
        ShutdownCause::NodeStopped(StopReason::Closed) => Ok(Ended::Stopped),
        ShutdownCause::NodeStopped(StopReason::Down) => {
            close(node, signals).await;
            // A caller that waits for this process may then delete the data directory.
            if let Some(supervisor) = supervisor {
                supervisor.exits_within(SUPERVISOR_EXIT_TIMEOUT);
            }
            Ok(Ended::Stopped)
        }
        ShutdownCause::NodeStopped(StopReason::Restart) => tokio::select! {
            // The new daemon would not know of a signal that has arrived while the API closed.
            biased;
            _ = signals.next() => Ok(Ended::Stopped),
            () = std::future::ready(()) => Err(program.restart()),
        },
        ShutdownCause::NodeStopped(StopReason::Failed(why)) => {
            let failure = Hinted::from(why);
            let why = failure.message();
            let hint = failure.hint().unwrap_or(
                "its tasks continue; `windlass up` takes them over when the cause is fixed",
            );
            Err(Failure::new(format!("the node cannot continue: {why}")).hint(hint))
        }
        ShutdownCause::ApiFailed(failure) => {
            close(node, signals).await;
            Err(failure)
        }
    }
}

/// When PID 1 of a container exits, all tasks are killed. So they are stopped first, with their grace period, as by
/// `windlass down`. A second signal skips the wait.
async fn end_tasks(node: &Node, signals: &mut Signals) -> ShutdownCause {
    let because = Cause::new(Actor::Signal, "its container stops");
    match node.part() {
        NodeHandle::Control(handle) => handle.down(because).await,
        NodeHandle::Worker(handle) => {
            if let Err(refused) = handle.down(&because) {
                tracing::warn!(target: LOG_TARGET, %refused, "the tasks do not end with the container");
            }
        }
    }
    let stopped = async { node.until_exit(stopped_or_failed(node.stopped()).await).await };
    tokio::select! {
        why = stopped => ShutdownCause::NodeStopped(why),
        end = signals.next() => end,
    }
}

/// Reports the status to systemd, if it started the node.
fn notify_systemd(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::warn!(target: LOG_TARGET, %error, "cannot notify systemd");
    }
}

/// Closes the node. Everything acknowledged is already on disk, so this may be cut short.
async fn close(node: Node, signals: &mut Signals) {
    tokio::select! {
        () = node.close() => {}
        _ = signals.next() => tracing::warn!(target: LOG_TARGET, "ended by a second signal"),
        () = tokio::time::sleep(CLOSE_TIMEOUT) => tracing::warn!(target: LOG_TARGET, "the node took too long to shut down"),
    }
}

/// What is announced about the node.
fn describe(node: &Node, addr: SocketAddr, tls: bool, keyspace: Option<String>) -> Ready {
    let info = node.info();
    Ready {
        api: addr,
        tls,
        keyspace,
        peer: node.peer_address(),
        cluster: info.cluster.to_string(),
        roles: info.roles.to_string(),
        controls: info.roles.control,
        data_dir: info.data_dir.clone(),
        node_id: info.node.to_string(),
        node_name: info.name.clone(),
        supervisor_pid: node.supervisor_pid(),
    }
}

/// The signals that stop a node.
struct Signals {
    interrupt: Signal,
    terminate: Signal,
    hangup: Signal,
    /// Handled so that exceeding the file size limit becomes a write error instead of killing the process.
    _file_size: Signal,
}

impl Signals {
    fn new() -> Result<Signals, Failure> {
        let watch = |kind| {
            signal(kind).map_err(|error| Failure::new(format!("cannot watch for signals: {error}")))
        };
        Ok(Signals {
            interrupt: watch(SignalKind::interrupt())?,
            terminate: watch(SignalKind::terminate())?,
            hangup: watch(SignalKind::hangup())?,
            _file_size: watch(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw()))?,
        })
    }

    async fn next(&mut self) -> ShutdownCause {
        tokio::select! {
            _ = self.interrupt.recv() => ShutdownCause::Interrupt,
            _ = self.terminate.recv() => ShutdownCause::Signal,
            _ = self.hangup.recv() => ShutdownCause::Signal,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    /// This is one test, because a process has one record of failures.
    #[tokio::test]
    async fn a_failed_task_stops_the_node_but_an_orderly_stop_is_no_failure() {
        background::Lasting.spawn("gossip", async {}).await.unwrap();
        assert_eq!(stopped_or_failed(ready(StopReason::Down)).await, StopReason::Down);

        background::Lasting.spawn("voters", async { panic!("on purpose") });
        let failed = StopReason::Failed("the background task `voters` has panicked".into());
        assert_eq!(stopped_or_failed(pending()).await, failed);
        assert_eq!(stopped_or_failed(ready(StopReason::Closed)).await, failed);
    }
}
