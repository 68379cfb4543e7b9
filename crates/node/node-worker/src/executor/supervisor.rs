//! Connects to the supervisor of the data directory, which runs processes, and launches it.

use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::time::Duration;

use backoff::Backoff;
use model::{Hint, Hinted, NodeId, Resources, level, versions};
use proto::supervisor::Hello;
use runner::client;
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open, pidfd_send_signal};
use tokio::net::UnixStream;
use tokio::time::Instant;

use super::Connector;
use super::socket::SocketConnection;
use node_base::error::StartError;

/// Connects to the supervisor, and launches one if necessary.
#[derive(Debug)]
pub struct SupervisorConnector {
    exe: PathBuf,
    data_dir: PathBuf,
    node: NodeId,
    capacity: Resources,
    /// The supervisor that this process launched, so that it can be reaped.
    child: Option<Child>,
    /// Launches since a supervisor last answered.
    launches: u32,
    silence: Option<Silence>,
    old_supervisor: OldSupervisor,
}

/// How long a supervisor has been listening without answering a greeting.
#[derive(Clone, Copy, Debug)]
struct Silence {
    whole_periods: u32,
    period_start: Instant,
}

/// What happened to a supervisor of an older version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum OldSupervisor {
    /// There was none, or it has work.
    #[default]
    InUse,
    /// It was idle and has exited.
    Replaced,
    /// It could not be made to exit.
    Stuck,
}

/// Why no supervisor can be used.
#[derive(Debug, thiserror::Error)]
enum ConnectError {
    #[error(
        "the supervisor in this data directory uses protocol version {theirs}, this binary {ours}{hint}",
        hint = Hint("end its tasks with `windlass down` of the version that started it")
    )]
    Version { theirs: u32, ours: u32 },
    #[error("{0}")]
    TooOld(Hinted),
    #[error(transparent)]
    Client(#[from] client::Error),
}

/// The pauses between attempts to connect.
const RETRIES: Backoff = Backoff::ms(2, 100);
/// The pause before each launch after the first, in milliseconds.
const RELAUNCH_MS: u64 = 2_000;
/// Silence is counted in periods of at least this length, so that a long pause of the daemon counts only once.
const SILENT_PERIOD: Duration = Duration::from_secs(9);
/// A supervisor is killed after this many, because nobody renews its lease meanwhile.
const SILENT_PERIODS_MAX: u32 = 2;
/// What a supervisor of the previous release reports as its level.
const PREVIOUS_SUPERVISOR_LEVEL: u32 = 7;
/// How long a start waits to learn the version of a supervisor.
const VERSION_TIMEOUT: Duration = Duration::from_secs(2);
/// How long an idle supervisor gets to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a supervisor of a former incarnation gets to end its tasks, which have grace periods.
const FORMER_EXIT_TIMEOUT: Duration = Duration::from_secs(60);

impl Connector for SupervisorConnector {
    type Connection = SocketConnection;

    async fn connect(&mut self) -> Result<SocketConnection, String> {
        self.reach().await.map_err(|error| error.to_string())
    }

    /// An older version offers less to tasks.
    fn should_replace(&self, connection: &SocketConnection) -> bool {
        self.old_supervisor != OldSupervisor::Stuck
            && connection.hello.version == proto::SUPERVISOR_VERSION
            && connection.hello.level < level::HIGHEST
    }

    async fn replace(&mut self, connection: SocketConnection) {
        tracing::info!("the supervisor of an older version has nothing to do, and is replaced");
        // Set before the wait: if this future is dropped while waiting, the supervisor exits all
        // the same.
        self.old_supervisor = OldSupervisor::Replaced;
        if let Err(error) = stop_idle(connection).await {
            tracing::warn!(%error, "the supervisor of an older version stays");
            self.old_supervisor = OldSupervisor::Stuck;
        }
    }

    fn kill_unresponsive(&self, connection: SocketConnection) {
        kill_unresponsive(&connection.stream);
    }

    fn unreachable(&self) -> String {
        let log = self.data_dir.join(client::LOG);
        format!("no supervisor could be reached to end the tasks; see `{}`", log.display())
    }
}

impl SupervisorConnector {
    /// For the supervisor of this data directory, which `exe` launches.
    pub fn new(
        exe: PathBuf,
        data_dir: PathBuf,
        node: NodeId,
        capacity: Resources,
    ) -> SupervisorConnector {
        SupervisorConnector {
            exe,
            data_dir,
            node,
            capacity,
            child: None,
            launches: 0,
            silence: None,
            old_supervisor: OldSupervisor::default(),
        }
    }

    /// Connects to the supervisor of this data directory, or launches one. It retries for as long
    /// as necessary: a new supervisor answers only after it has proved that nothing of the former
    /// one is left.
    async fn reach(&mut self) -> Result<SocketConnection, ConnectError> {
        let mut pauses = RETRIES;
        loop {
            match self.greet().await {
                Ok(connection)
                    if self.should_replace(&connection) && connection.hello.held.is_empty() =>
                {
                    self.replace(connection).await;
                    continue;
                }
                Ok(mut connection) if connection.hello.version == proto::SUPERVISOR_VERSION => {
                    check_age(&connection.hello).map_err(ConnectError::TooOld)?;
                    self.launches = 0;
                    connection.replaced_idle = self.take_replaced();
                    return Ok(connection);
                }
                Ok(connection) => {
                    return Err(ConnectError::Version {
                        theirs: connection.hello.version,
                        ours: proto::SUPERVISOR_VERSION,
                    });
                }
                Err(error) => tracing::debug!(%error, "no supervisor answers yet"),
            }

            if self.child_has_exited() {
                if self.launches > 0 {
                    tracing::warn!(
                        launches = self.launches,
                        log = %self.data_dir.join(client::LOG).display(),
                        "the supervisor ends before it answers; its log says why; trying again"
                    );
                    tokio::time::sleep(Duration::from_millis(RELAUNCH_MS)).await;
                }
                self.launches += 1;
                self.child = Some(client::launch(&self.exe, &self.data_dir, self.node)?);
            }
            tokio::time::sleep(pauses.failed()).await;
        }
    }

    /// Whether an idle supervisor was replaced since the last connection. Resets the flag.
    fn take_replaced(&mut self) -> bool {
        let has = self.old_supervisor == OldSupervisor::Replaced;
        if has {
            self.old_supervisor = OldSupervisor::InUse;
        }
        has
    }

    /// Whether no supervisor that this process launched is running.
    fn child_has_exited(&mut self) -> bool {
        match &mut self.child {
            None => true,
            Some(child) => !matches!(child.try_wait(), Ok(None)),
        }
    }

    async fn greet(&mut self) -> io::Result<SocketConnection> {
        let silence = self.silence.take();
        let stream = client::connect(&self.data_dir).map_err(io::Error::other)?;
        let stream = UnixStream::from_std(stream)?;

        // This is decided before the wait, which each event of the session cancels.
        let mut silence =
            silence.unwrap_or(Silence { whole_periods: 0, period_start: Instant::now() });
        if silence.period_start.elapsed() >= SILENT_PERIOD {
            silence.whole_periods += 1;
            silence.period_start = Instant::now();
        }
        if silence.whole_periods >= SILENT_PERIODS_MAX {
            kill_unresponsive(&stream);
            return Err(io::ErrorKind::TimedOut.into());
        }
        self.silence = Some(silence);

        let greeted = SocketConnection::greet(stream, self.capacity).await;
        if !matches!(&greeted, Err(error) if error.kind() == io::ErrorKind::TimedOut) {
            self.silence = None;
        }
        greeted
    }
}

/// Fails if the supervisor of this directory is busy and too old. A start asks this before it changes
/// any data, so that the former version can still see those tasks to their end.
pub async fn refuse_old_supervisor(data_dir: &Path, capacity: Resources) -> Result<(), StartError> {
    let Ok(stream) = client::connect(data_dir) else { return Ok(()) };
    let Ok(stream) = UnixStream::from_std(stream) else { return Ok(()) };
    match tokio::time::timeout(VERSION_TIMEOUT, SocketConnection::greet(stream, capacity)).await {
        Ok(Ok(connection)) => check_age(&connection.hello).map_err(StartError::OldSupervisor),
        // It is checked again when the worker part reaches it.
        Ok(Err(_)) | Err(_) => Ok(()),
    }
}

/// Refuses a supervisor from before the previous release, unless it is idle and can be replaced.
fn check_age(hello: &Hello) -> Result<(), Hinted> {
    if hello.level >= PREVIOUS_SUPERVISOR_LEVEL || hello.held.is_empty() {
        return Ok(());
    }
    let version = if hello.level == PREVIOUS_SUPERVISOR_LEVEL - 1 { "0.2.0" } else { "0.1.0" };
    Err(Hinted::new(
        versions::too_old("the supervisor of this node's tasks", version, "this binary"),
        "its tasks go on; start the former version again, run `windlass node drain`, and upgrade when they have ended",
    ))
}

/// Kills the supervisor at the other end. Its guard then ends the tasks.
fn kill_unresponsive(stream: &UnixStream) {
    tracing::error!("the supervisor does not respond, and is killed with its tasks");
    let guard = parent_of(stream);
    if let Err(error) = process_of(stream).and_then(|process| process.as_ref().map_or(Ok(()), kill))
    {
        tracing::error!(%error, "cannot kill the supervisor");
    }

    // The guard may have been stopped together with the supervisor.
    if let Some(guard) = guard {
        let _ = kill_process(guard, Signal::CONT);
    }
}

/// The parent of the process at the other end.
fn parent_of(stream: &UnixStream) -> Option<Pid> {
    let pid = stream.peer_cred().ok()?.pid()?;
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"))?;
    Pid::from_raw(parent.trim().parse().ok()?)
}

/// Ends an idle supervisor, and kills it if it does not exit in time.
async fn stop_idle(mut connection: SocketConnection) -> io::Result<()> {
    let Some(process) = process_of(&connection.stream)? else { return Ok(()) };
    let _ = tokio::time::timeout(EXIT_TIMEOUT, connection.shut_down()).await;
    kill(&process)
}

/// Ends the supervisor of this directory and its tasks, and returns how many tasks there were. One
/// that does not exit in time is killed; the next one proves that nothing of it is left.
pub async fn stop_former_supervisor(data_dir: &Path) -> Result<u64, StartError> {
    let failed = |error: io::Error| StartError::FormerSupervisor(error.to_string());
    let Ok(stream) = client::connect(data_dir) else { return Ok(0) };
    let stream = UnixStream::from_std(stream).map_err(failed)?;
    let Some(process) = process_of(&stream).map_err(failed)? else { return Ok(0) };
    let connection = SocketConnection::greet(stream, Resources::default()).await;
    let held = connection.as_ref().map_or(0, |connection| connection.hello.held.len() as u64);
    tracing::warn!(tasks = held, "the supervisor of a former incarnation ends, with its tasks");
    if let Ok(mut connection) = connection {
        let _ = tokio::time::timeout(FORMER_EXIT_TIMEOUT, connection.shut_down()).await;
    }
    kill(&process).map(|()| held).map_err(failed)
}

/// A handle to the process at the other end; `None` if it has exited. It has to be opened before
/// the process ends, so that the process id cannot be reused.
fn process_of(stream: &UnixStream) -> io::Result<Option<OwnedFd>> {
    let pid = stream.peer_cred()?.pid().and_then(Pid::from_raw);
    let pid = pid.ok_or_else(|| io::Error::other("its supervisor has no number"))?;
    match pidfd_open(pid, PidfdFlags::empty()) {
        Err(rustix::io::Errno::SRCH) => Ok(None),
        process => Ok(Some(process?)),
    }
}

fn kill(process: &OwnedFd) -> io::Result<()> {
    match pidfd_send_signal(process, Signal::KILL) {
        Ok(()) | Err(rustix::io::Errno::SRCH) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
