//! Runs one attempt in a container, or in namespaces from which CRIU can dump it.
//!
//! The supervisor starts a *shim* in place of the task's program. The shim has the container started, passes output and
//! signals on, and notes how it ended. Then the supervisor has the [`Remains`] removed, whatever became of the shim.
//! Everything here blocks, and knows nothing of other attempts.
//!
//! It must never call a container gone that may still run.

mod asked;
pub mod criu;
mod dump;
pub mod engine;
mod fork;
mod handlers;
mod launch;
mod network;
mod processes;
mod remains;
mod rootfs;
mod signals;
mod state;

use std::ffi::OsString;
use std::process::ExitCode;

pub use asked::Asked;
pub use dump::Handover;
pub use fork::children_cpu_us;
pub use handlers::{blocks, handlers};
pub use launch::{ENTER, SHIM, shim_environment, shim_variable};
use model::{Ending, NotStarted, Outcome};
pub use network::Network;
pub use remains::Remains;
pub use rootfs::{limit_itself, remove_unused_rootfs, set_ids};
pub use signals::{Signals, send_named_signal, unblock as unblock_signals};
pub use state::StateDir;

/// The process name of a shim, of the init that it forks, and of a process that enters a container.
pub const SHIM_NAME: &std::ffi::CStr = c"task-shim";

/// Runs a shim to its end. The process must have no other threads.
pub fn shim(command: impl Iterator<Item = OsString>) -> ExitCode {
    let Some(task) = launch::Task::from_environment(command.collect()) else {
        eprintln!("`{SHIM}` is an internal command: the supervisor runs it");
        return ExitCode::from(2);
    };
    let _ = rustix::thread::set_name(SHIM_NAME);
    let umask = rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o077));
    let end = match task.dir.create() {
        Ok(end) => end,
        Err(error) => {
            eprintln!("windlass: cannot make a directory for its container: {error}");
            return ExitCode::from(125);
        }
    };
    let ended = if !task.container.image.is_empty() {
        engine::run(&task, &end)
    } else if task.launch.dump_key.is_some() {
        criu::run(&task, umask, &end)
    } else {
        rootfs::run(&task, umask, &end)
    };
    let ending = ended.unwrap_or_else(|why| {
        let ending = Ending::NotStarted(why);
        end.write(Outcome::from_ending(ending.clone()));
        ending
    });
    // If the disk was too full for the note, this is all that the supervisor learns.
    signals::end_like(&ending)
}

/// Runs another command in the container of an attempt, given the variables of its shim. The process must have no other
/// threads.
pub fn enter(command: impl Iterator<Item = OsString>) -> ExitCode {
    let Some(mut task) = launch::Task::from_environment(command.collect()) else {
        eprintln!("`{ENTER}` is an internal command: `windlass exec` runs it");
        return ExitCode::from(2);
    };
    let _ = rustix::thread::set_name(SHIM_NAME);
    task.container.entrypoint = Some(String::new());
    task.launch.nice = None;
    task.launch.has_terminal = false;
    let umask = rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o077));
    let ended = if !task.container.image.is_empty() {
        engine::enter(&task)
    } else if task.launch.dump_key.is_some() {
        criu::enter(&task, umask)
    } else {
        rootfs::enter(&task, umask)
    };
    let (why, code) = match ended {
        Ok(ending) => return ExitCode::from(signals::exit_code(&ending)),
        Err(NotStarted::NotFound(why)) => (why, 127),
        Err(NotStarted::NotExecutable(why)) => (why, 126),
        Err(
            NotStarted::Refused(why)
            | NotStarted::NoDirectory(why)
            | NotStarted::Transient(why)
            | NotStarted::Postponed(why)
            | NotStarted::Unreachable(why),
        ) => (why, 125),
        Err(NotStarted::Withdrawn) => return ExitCode::from(125),
    };
    eprintln!("windlass: {why}");
    ExitCode::from(code)
}

/// Enters the network of the container of an attempt, given the variables of its shim. The process must have no other
/// threads.
pub fn enter_network() -> Result<Network, String> {
    let task = launch::Task::from_environment(Vec::new()).ok_or("it has no container")?;
    network::enter(&task).map_err(|why| match why {
        NotStarted::Refused(why) | NotStarted::Transient(why) => why,
        other => format!("{other:?}"),
    })
}
