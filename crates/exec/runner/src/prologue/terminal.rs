//! Gives a command a terminal, once the node has brought the streams of its client.
//!
//! A process beside the command passes them on, so the command is the main process as in any other task. Nothing of it
//! reaches the supervisor, so nothing is stored.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::{Duration, Instant};

use proto::job::ExecCommand;
use proto::job::exec_output::Kind;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::sockopt::socket_peercred;
use rustix::process::{self, Pid, PidfdFlags, Signal, WaitOptions};

use crate::exec::{Input, Streams, pass_input, read_frame, send};

/// How long a task waits for its client.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a command has between SIGHUP and SIGKILL.
const HANG_UP_GRACE: Duration = Duration::from_secs(3);

/// Waits at the abstract socket `name`. A shim passes the terminal on, and does not take it as its own.
pub(super) fn attach(name: &str, command: &mut Command, has_shim: bool) -> io::Result<()> {
    let mut daemon = File::from(OwnedFd::from(accept(name)?));
    let ExecCommand { terminal, term, .. } = read_frame(&mut daemon)?;
    let (streams, input) = Streams::open(command, Some(terminal.unwrap_or_default()), None)?;
    if !term.is_empty() {
        command.env(if has_shim { container::shim_variable("TERM") } else { "TERM".into() }, term);
    }
    let main = process::pidfd_open(process::getpid(), PidfdFlags::empty())?;
    let _signals = container::Signals::block();
    if fork_orphan()? {
        // It holds the other end of the terminal.
        *command = Command::new("");
        let _ = rustix::thread::set_name(c"task-terminal");
        let _ = relay(&daemon, streams, input, &main);
        std::process::exit(0);
    }
    container::unblock_signals();
    if !has_shim {
        // SAFETY: the command is executed without a fork.
        unsafe { command.pre_exec(|| Ok(process::ioctl_tiocsctty(io::stdin())?)) };
    }
    Ok(())
}

/// Anybody can connect to an abstract socket, but only the node's user counts.
fn accept(name: &str) -> io::Result<UnixStream> {
    let listener = UnixListener::bind_addr(&SocketAddr::from_abstract_name(name)?)?;
    let begun = Instant::now();
    let own = process::geteuid();
    while let Some(left) = ATTACH_TIMEOUT.checked_sub(begun.elapsed()) {
        let left = Timespec::try_from(left).ok();
        if poll(&mut [PollFd::new(&listener, PollFlags::IN)], left.as_ref()) == Ok(1) {
            let (stream, _) = listener.accept()?;
            if socket_peercred(&stream).is_ok_and(|peer| peer.uid == own || peer.uid.is_root()) {
                return Ok(stream);
            }
        }
    }
    Err(io::Error::other("its terminal was gone when it started"))
}

/// Forks a process that is no child of the command, which might wait for it; returns whether this is the new one.
fn fork_orphan() -> io::Result<bool> {
    // SAFETY: this process has one thread, so its copies may do anything.
    let fork = || match unsafe { libc::fork() } {
        ..0 => Err(io::Error::last_os_error()),
        pid => Ok(Pid::from_raw(pid)),
    };
    match fork()? {
        Some(between) => Ok(process::waitpid(Some(between), WaitOptions::empty()).map(|_| false)?),
        None if matches!(fork(), Ok(None)) => Ok(true),
        None => std::process::exit(0),
    }
}

fn relay(daemon: &File, streams: Streams, input: Input, main: &OwnedFd) -> io::Result<()> {
    send(daemon, Kind::Opened(0))?;
    let from_daemon = daemon.try_clone()?;
    let to_end = main.try_clone()?;
    std::thread::Builder::new().name("input".to_owned()).spawn(move || {
        pass_input(from_daemon, input);
        let _ = process::pidfd_send_signal(&to_end, Signal::HUP);
        std::thread::sleep(HANG_UP_GRACE);
        let _ = process::pidfd_send_signal(&to_end, Signal::KILL);
    })?;
    if streams.copy(main, |kind| send(daemon, kind)).is_err() {
        // The terminal is closed, which is a hang-up.
        let grace = Timespec::try_from(HANG_UP_GRACE).ok();
        let _ = poll(&mut [PollFd::new(main, PollFlags::IN)], grace.as_ref());
        return Ok(process::pidfd_send_signal(main, Signal::KILL)?);
    }
    // Closing the terminal would hang up on a command that has only closed its streams.
    poll(&mut [PollFd::new(main, PollFlags::IN)], None)?;
    send(daemon, Kind::ExitCode(0))
}
