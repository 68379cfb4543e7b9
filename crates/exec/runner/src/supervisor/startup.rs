//! What a supervisor does before its event loop: it locks the data directory, proves that nothing
//! of an earlier supervisor is left, and only then listens for daemons.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::time::Duration;

use container::StateDir;
use model::{NodeId, SupervisorId};
use rustix::fs::Mode;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use segments::{Config, Writer};

use super::daemon::Daemon;
use super::disk_probe::DiskProbe;
use super::error::Error;
use super::event_loop::{Disk, EventLoop, Identity};
use super::poll::Poll;
use super::prepared_task::Host;
use super::result_dirs::ResultDirs;
use super::threads::THREADS;
use super::{clock, contained, lock, log};
use crate::args::Args;
use crate::client::socket_path;
use crate::containment::predecessor::Predecessor;
use crate::containment::{Containment, Kind, lower_oom_score, record};
use crate::spawn::Spawner;
use crate::user;

const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// The highest signal number on Linux.
const SIGNALS: i32 = 64;
/// Descriptors that the supervisor itself needs.
const SUPERVISOR_FILES: u64 = 64;
/// Descriptors that a running attempt needs at most: its two pipes, its file for standard
/// input, and three for its cgroup.
const FILES_PER_ATTEMPT: u64 = 6;

/// Prepares everything that the event loop needs.
pub(super) fn prepare(args: &Args) -> Result<(EventLoop, Vec<Spawner>), Error> {
    let data_dir = &args.data_dir;
    let path = |what| move |source| Error::Path { what, path: data_dir.clone(), source };
    let made = DirBuilder::new().recursive(true).mode(0o700).create(data_dir);
    made.map_err(path("make the directory"))?;
    lock::take(data_dir)?;

    kill_predecessor(data_dir, args.node_id);
    let containers = StateDir::within(data_dir);
    contained::remove_all(&containers);

    let reset_oom = lower_oom_score();
    let user = user::own();
    let spawners = (0..THREADS).map(|_| Spawner::new(reset_oom));
    let mut spawners: Vec<Spawner> = spawners.collect::<Result<_, _>>().map_err(Error::Process)?;
    let running_max = raise_file_limit().map_err(Error::Process)?;

    let containment = open_containment(args, &mut spawners[0])?;
    let limit_bases: Vec<&Path> = containment.limit_bases().collect();
    record::write(data_dir, containment.kind(), containment.base(), &limit_bases)
        .map_err(path("record the cgroups in"))?;

    let config = Config { dir: data_dir.join("output"), ..Config::default() };
    let writer = Writer::start(config).map_err(path("write output in"))?;
    let poll = Poll::new().map_err(Error::Process)?;
    let waker = poll.waker().map_err(Error::Process)?;
    let probe =
        DiskProbe::start(data_dir.clone(), clock::boot_us(), waker).map_err(Error::Process)?;
    let (listener, socket) = listen(data_dir).map_err(path("listen in"))?;
    log::line(format_args!("serves `{}`, containment {}", data_dir.display(), containment.kind()));

    let node_id = args.node_id;
    let host = Host {
        node_id,
        user,
        result_dirs: ResultDirs::new(data_dir, node_id),
        containers,
        memory_bytes: 0,
        script_dirs: ResultDirs::for_scripts(data_dir, node_id),
        closes_devices: containment.closes_devices(),
        measured: model::Controllers::MEASURABLE.without(containment.enforcement().0),
    };
    let identity = Identity { supervisor_id: SupervisorId(uuid::Uuid::new_v4()), host };
    let daemon = Daemon::new(listener);
    let disk = Disk { writer, probe };
    let event_loop = EventLoop::new(identity, socket, daemon, poll, disk, containment, running_max);
    Ok((event_loop, spawners))
}

/// Prepares the process that tasks are spawned from: all signals are blocked and at their defaults,
/// orphans are re-parented to this process, and inherited descriptors are closed on exec.
pub(super) fn prepare_process() -> io::Result<()> {
    // SAFETY: simple system calls on local values. No other thread relies on signal handlers, and
    // blocked signals are never delivered.
    unsafe {
        let mut all = std::mem::zeroed::<libc::sigset_t>();
        libc::sigfillset(&mut all);
        libc::pthread_sigmask(libc::SIG_SETMASK, &all, std::ptr::null_mut());
        // The C library reserves two signals and refuses to touch them, hence the raw system call.
        // The kernel's own structure has at most four words, and all zeros mean the default action.
        let default = [0_u64; 4];
        let nothing: *mut u64 = std::ptr::null_mut();
        for signal in 1..=SIGNALS {
            libc::syscall(libc::SYS_rt_sigaction, signal, default.as_ptr(), nothing, 8);
        }
        libc::syscall(libc::SYS_close_range, 3, u32::MAX, libc::CLOSE_RANGE_CLOEXEC);
        if libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) < 0 {
            return Err(io::Error::last_os_error());
        }
    }
    rustix::process::umask(Mode::from_raw_mode(0o077));
    Ok(())
}

/// Kills what an earlier supervisor left behind, until it is proved gone, however long that takes.
fn kill_predecessor(data_dir: &Path, node_id: NodeId) {
    let predecessor = Predecessor::read(data_dir, node_id);
    let mut reported = String::new();
    let mut clean_checks = 0;
    loop {
        let remaining = match predecessor.kill() {
            Ok(remaining) if remaining.is_empty() => {
                clean_checks += 1;
                if clean_checks >= predecessor.checks() {
                    return;
                }
                std::thread::sleep(RETRY_INTERVAL);
                continue;
            }
            Ok(remaining) => format!("processes {remaining:?}"),
            Err(error) => format!("what is left cannot be listed: {error}"),
        };
        clean_checks = 0;
        if remaining != reported {
            log::line(format_args!(
                "degraded: an earlier supervisor's tasks are not gone: {remaining}"
            ));
            reported = remaining;
        }
        std::thread::sleep(RETRY_INTERVAL);
    }
}

/// Opens the requested containment, or the best that works here.
fn open_containment(args: &Args, spawner: &mut Spawner) -> Result<Containment, Error> {
    if let Some(kind) = args.containment {
        return Ok(Containment::open(kind, args.node_id, spawner)?);
    }
    for kind in [Kind::V2, Kind::V1] {
        match Containment::open(kind, args.node_id, spawner) {
            Ok(containment) => return Ok(containment),
            Err(error) => {
                log::line(format_args!("{}", log::with_sources(&error)));
            }
        }
    }
    Ok(Containment::open(Kind::Weak, args.node_id, spawner)?)
}

/// Raises the soft limit of open files to the hard one; returns how many attempts can run with it.
fn raise_file_limit() -> io::Result<usize> {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    setrlimit(Resource::Nofile, raised)?;
    // "Unlimited" counts as more files than anyone needs.
    let most = attempts_max(limit.maximum.unwrap_or(1 << 20));
    Ok(usize::try_from(most).unwrap_or(usize::MAX).min(1 << 20))
}

/// How many attempts can run at once under a supervisor with this limit of open files.
pub fn attempts_max(files: u64) -> u64 {
    (files.saturating_sub(SUPERVISOR_FILES) / FILES_PER_ATTEMPT).max(1)
}

/// Listens for daemons. Only the owner can enter the directory, and so reach the socket.
fn listen(data_dir: &Path) -> io::Result<(UnixListener, PathBuf)> {
    let (dir, path) = socket_path(data_dir)?;
    match std::fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = UnixListener::bind(&path)?;
    listener.set_nonblocking(true)?;
    // The path goes through the directory's descriptor, so that has to stay open.
    lock::keep_open(dir);
    Ok((listener, path))
}
