//! The supervisor process: it starts tasks, watches them, ends them, and keeps their outcomes until
//! the daemon has committed them.
//!
//! It outlives the daemon, so that upgrading or crashing the daemon costs no task. The *event loop*
//! is shared by a few threads, so that it goes on while one of them spawns a process. Output and
//! log are written by threads of their own, because the loop that kills tasks must never wait for a
//! disk. While there is work, only `Shutdown`, SIGKILL or the shutdown of the machine end the
//! process. Its parent, the *guard*, kills the remaining tasks if the supervisor is killed.
//!
//! It must stay small: tasks are spawned from its memory, and it runs on every node.

mod checkpoint;
mod clock;
mod connection;
mod contained;
mod daemon;
mod directories;
mod disk_probe;
mod due_stop;
mod end_batch;
mod engine_probe;
mod error;
mod event_loop;
mod guard;
mod held;
mod host_state;
mod hostfile;
mod lease;
mod leftovers;
mod lock;
mod log;
mod meter;
mod pending_starts;
mod poll;
mod port;
mod prepared_task;
mod prologue;
mod result_dirs;
mod running;
mod secrets;
mod start_errors;
mod startup;
mod stdin_files;
mod termination;
mod thread_loop;
mod threads;

pub use startup::attempts_max;

use std::ffi::OsString;
use std::process::ExitCode;

use crate::args::{self, Args};
use crate::spawn::forker;

/// Runs a supervisor, or one of the small processes around it, to its end if the `arguments` (without the program's name) ask for
/// one; returns `None` otherwise.
///
/// Call this before the process does anything else. Afterwards only SIGKILL ends it.
pub fn start(mut arguments: impl Iterator<Item = OsString>) -> Option<ExitCode> {
    let name = arguments.next()?;
    let begin = match name.to_str()? {
        args::SUPERVISOR => main as fn(&Args) -> ExitCode,
        args::GUARD => guard::main,
        crate::exec::EXEC => return Some(crate::exec::main()),
        crate::exec::connect::CONNECT => return Some(crate::exec::connect::main(arguments)),
        forker::FORKER => return Some(forker::main(crate::prologue::main)),
        directories::probe::PROBE => return Some(directories::probe::main(arguments)),
        container::ENTER => return Some(container::enter(arguments)),
        container::SHIM => return Some(container::shim(arguments)),
        container::criu::TRIAL => return Some(container::criu::trial(arguments)),
        _ => return None,
    };
    let Some(args) = Args::parse(arguments) else {
        eprintln!("`{}` is an internal command: `windlass up` runs it", name.display());
        return Some(ExitCode::from(2));
    };
    Some(begin(&args))
}

/// Runs a supervisor until it has nothing left to do.
///
/// It takes over the whole process: it blocks all signals, resets their dispositions, and changes
/// umask and limits. Nothing else may run in this process.
fn main(args: &Args) -> ExitCode {
    // Before any thread starts: a thread that does not block SIGCHLD would swallow it.
    if let Err(error) = startup::prepare_process().and_then(|()| log::start()) {
        eprintln!("cannot prepare the supervisor's process: {error}");
        return ExitCode::FAILURE;
    }
    let result = startup::prepare(args).and_then(|(event_loop, spawners)| {
        thread_loop::run(event_loop, spawners).map_err(error::Error::Loop)
    });
    let code = match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log::line(format_args!("{}", log::with_sources(&error)));
            ExitCode::FAILURE
        }
    };
    log::flush();
    code
}
