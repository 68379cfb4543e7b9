//! Gives a command a terminal, once the node has brought the streams of its client.
//!
//! A process beside the command passes them on, so the command is the main process as in any other task. Nothing of it
//! reaches the supervisor, so nothing is stored.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use proto::job::ExecCommand;
use proto::job::exec_output::Kind;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{self, Pid, PidfdFlags, Signal, WaitOptions};

use super::terminal_client::Client;
use crate::exec::{Input, InputEnd, Streams, pass_input, send};

/// How long a task waits for its client to come back, as after a restart of the daemon.
const RETURN_TIMEOUT: Duration = Duration::from_secs(60);
/// How often output that waits for the client checks whether the command has ended.
const END_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How long a command has between SIGHUP and SIGKILL.
const HANG_UP_GRACE: Duration = Duration::from_secs(3);

/// Waits at the abstract socket `name`. A shim passes the terminal on, and does not take it as its own.
pub(super) fn attach(name: &str, command: &mut Command, has_shim: bool) -> io::Result<()> {
    let (client, ExecCommand { terminal, term, .. }) = Client::wait_at(name)?;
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
        let _ = relay(&Arc::new(client), streams, input, &main);
        std::process::exit(0);
    }
    container::unblock_signals();
    if !has_shim {
        // SAFETY: the command is executed without a fork.
        unsafe { command.pre_exec(|| Ok(process::ioctl_tiocsctty(io::stdin())?)) };
    }
    Ok(())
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

fn relay(client: &Arc<Client>, streams: Streams, input: Input, main: &OwnedFd) -> io::Result<()> {
    // If this fails, the client comes back or is given up.
    let _ = send(&*client.connection(), Kind::Opened(0));
    let returning = client.clone();
    std::thread::Builder::new().name("attach".to_owned()).spawn(move || returning.serve())?;

    let typing = client.clone();
    let to_end = main.try_clone()?;
    std::thread::Builder::new().name("input".to_owned()).spawn(move || {
        pass_keys(&typing, input);
        let _ = process::pidfd_send_signal(&to_end, Signal::HUP);
        std::thread::sleep(HANG_UP_GRACE);
        let _ = process::pidfd_send_signal(&to_end, Signal::KILL);
    })?;

    streams.copy(main, |kind| show(client, &kind, main))?;
    // Closing the terminal would hang up on a command that has only closed its streams.
    poll(&mut [PollFd::new(main, PollFlags::IN)], None)?;
    send(&*client.connection(), Kind::ExitCode(0))
}

/// Returns when the client has left, or has stayed away for too long.
fn pass_keys(client: &Client, mut input: Input) {
    let mut connection = client.connection();
    while pass_input(&*connection, &mut input) == InputEnd::Closed {
        let Some(next) = client.next_after(&connection, RETURN_TIMEOUT) else { return };
        connection = next;
    }
}

/// Sends output. While the client is away, this holds it back until the command has ended.
fn show(client: &Client, output: &Kind, main: &OwnedFd) -> io::Result<()> {
    loop {
        let connection = client.connection();
        let Err(error) = send(&*connection, output.clone()) else { return Ok(()) };
        let at_once = Timespec::default();
        if poll(&mut [PollFd::new(main, PollFlags::IN)], Some(&at_once)) == Ok(1) {
            return Err(error);
        }
        client.next_after(&connection, END_CHECK_INTERVAL);
    }
}
