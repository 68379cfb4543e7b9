//! The process that runs a command inside of a running attempt, for `windlass exec`.
//!
//! The daemon starts it, and exchanges frames with it on its standard streams. It joins the attempt's cgroups, so the
//! command has the task's limits and ends with it. It must never look at the task's processes for what to do, since
//! they may have changed it.

mod command;
pub mod connect;
mod listener;
mod sock_diag;
mod streams;

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitCode;
use std::time::Duration;

use proto::frame::{self, Decoder};
use proto::job::exec_output::Kind;
use proto::job::{ExecInput, ExecOutput, exec_input};
use proto::supervisor::{Description, ExecOrder};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process_group, pidfd_open};
pub(crate) use streams::{Input, Streams};

use crate::guests::GuestBook;

/// The hidden command that runs this process.
pub const EXEC: &str = "__exec";
/// How long a command has between SIGHUP and SIGKILL.
const HANG_UP_GRACE: Duration = Duration::from_secs(1);

pub(crate) fn main() -> ExitCode {
    let _ = rustix::thread::set_name(c"task-exec");
    // A signal for the task reaches the command as well, whose end is then reported.
    let _signals = container::Signals::block();
    let last = run().unwrap_or_else(|error| Kind::Error(error.to_string()));
    if send(io::stdout(), last).is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn run() -> io::Result<Kind> {
    let mut daemon = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    let ExecOrder { attempt, command } = read_frame(&mut daemon)?;
    let attempt = attempt.unwrap_or_default();
    let wanted = command.unwrap_or_default();
    // If the attempt can still be joined afterwards, this is its book.
    let book = GuestBook::open(&attempt.guest_book);
    join(&attempt)?;

    let mut command = command::new(&attempt, &wanted)?;
    let (streams, mut input) =
        Streams::open(&mut command, wanted.terminal, attempt.user.as_ref().map(|user| user.uid))?;
    let mut child = match command.spawn() {
        Ok(child) => child,
        Err(error) => {
            let message =
                format!("cannot execute `{}`: {error}\n", command.get_program().display());
            send(io::stdout(), Kind::Stderr(message.into()))?;
            let code = if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 };
            return Ok(Kind::ExitCode(code));
        }
    };
    // The command holds the child's ends of the streams.
    drop(command);

    let pid = Pid::from_child(&child);
    std::thread::Builder::new().name("input".to_owned()).spawn(move || {
        pass_input(daemon, &mut input);
        drop(input);
        let _ = kill_process_group(pid, Signal::HUP);
        std::thread::sleep(HANG_UP_GRACE);
        let _ = kill_process_group(pid, Signal::KILL);
    })?;

    // Without a reader, the command is about to be hung up on.
    let _ = streams.copy(&pidfd_open(pid, PidfdFlags::empty())?, |kind| send(io::stdout(), kind));
    let status = child.wait()?;
    let _ = book.and_then(|mut book| book.add(container::children_cpu_us()));
    let code = status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(125);
    Ok(Kind::ExitCode(code.unsigned_abs()))
}

/// The supervisor looks for processes that are left only after the main one has ended. So if that one is still there
/// afterwards, this one cannot be missed.
fn join(attempt: &Description) -> io::Result<()> {
    let joined =
        attempt.cgroups.iter().try_for_each(|dir| fs::write(format!("{dir}/cgroup.procs"), "0"));
    let stat = fs::read_to_string(format!("/proc/{}/stat", attempt.pid)).unwrap_or_default();
    if stat.rsplit_once(") ").is_none_or(|(_, rest)| rest.starts_with('Z')) {
        return Err(io::Error::other("it has ended"));
    }
    joined.map_err(|error| io::Error::other(format!("cannot enter its cgroup: {error}")))
}

/// Reads one frame, and nothing of the next.
pub(crate) fn read_frame<M: prost::Message + Default>(daemon: &mut impl Read) -> io::Result<M> {
    let mut length = [0; 4];
    let mut frame = Vec::new();
    daemon.read_exact(&mut length)?;
    daemon.take(u32::from_le_bytes(length).into()).read_to_end(&mut frame)?;
    Ok(M::decode(&frame[..])?)
}

pub(crate) fn send(mut daemon: impl Write, kind: Kind) -> io::Result<()> {
    daemon.write_all(&frame::encode(&ExecOutput::from(kind)))?;
    daemon.flush()
}

/// Why no more input comes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum InputEnd {
    /// The client has left for good.
    HungUp,
    /// The daemon has closed its side.
    Closed,
}

pub(crate) fn pass_input(mut daemon: impl Read, input: &mut Input) -> InputEnd {
    let mut decoder = Decoder::<ExecInput>::new();
    let mut buffer = vec![0; 64 << 10];
    while let Ok(length @ 1..) = daemon.read(&mut buffer) {
        decoder.push(&buffer[..length]);
        while let Ok(Some(ExecInput { kind: Some(kind) })) = decoder.next_message() {
            match kind {
                exec_input::Kind::Stdin(bytes) => input.write(&bytes),
                exec_input::Kind::Resize(size) => input.resize(size),
                exec_input::Kind::HangUp(_) => return InputEnd::HungUp,
            }
        }
    }
    InputEnd::Closed
}
