//! The guard: the supervisor's parent, which outlives it and kills what it leaves behind.
//!
//! When a supervisor dies, the kernel kills the main process of each task, but not their children.
//! The next supervisor would kill those. But if the daemon was killed too, there is no next
//! supervisor, and once the lease is over the same work may start on another node.
//!
//! Orphans below a dead supervisor are re-parented to the guard, whatever they do to hide, and the
//! guard exits only when it has no child left. So it needs no disk, lock or record for them, and cannot kill
//! what another supervisor has started.
//!
//! It also continues a supervisor that a signal has stopped, since that would enforce no lease or timeout.
//!
//! It must do nothing else, so that only SIGKILL ends it: no runtime, no protocol, and no other
//! thread while it waits.

use std::io;
use std::process::{Command, ExitCode, ExitStatus};
use std::time::Duration;

use container::{Remains, StateDir};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use super::{lock, log, startup};
use crate::args::{self, Args};
use crate::client;
use crate::containment::predecessor::Predecessor;
use crate::containment::{kill_children, lower_oom_score};

/// A name of its own, so that `killall windlass` spares the guard, which then kills the tasks.
const NAME: &std::ffi::CStr = c"task-guard";
/// How often, and how soon after each other, the first checks for children are done.
const FIRST_CHECKS: (u32, Duration) = (20, Duration::from_millis(1));
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Runs a supervisor to its end, and kills what it leaves behind.
pub(super) fn main(args: &Args) -> ExitCode {
    let ended = startup::prepare_process().and_then(|()| supervise(args));
    kill_descendants(args);
    remove_containers(args);
    if ended.as_ref().is_ok_and(ExitStatus::success) {
        return ExitCode::SUCCESS;
    }
    // Without the log's thread nothing is logged.
    let _ = log::start();
    match ended {
        Ok(status) => log::line(format_args!(
            "guard: the supervisor ended ({status}), and its tasks are gone"
        )),
        Err(error) => log::line(format_args!("guard: cannot start the supervisor: {error}")),
    }
    log::flush();
    ExitCode::FAILURE
}

fn supervise(args: &Args) -> io::Result<ExitStatus> {
    // SAFETY: a simple system call with a constant, null-terminated string.
    unsafe { libc::prctl(libc::PR_SET_NAME, NAME.as_ptr()) };
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(args::SUPERVISOR);
    args.append_to(&mut command);
    client::detach(&mut command);
    let mut supervisor = command.spawn()?;
    lower_oom_score();

    continue_whenever_stopped(Pid::from_child(&supervisor));
    supervisor.wait()
}

/// Returns when the child has exited, without reaping it. The stops of a debugger are not reported to a parent, so one
/// can still attach.
fn continue_whenever_stopped(child: Pid) {
    let events = WaitIdOptions::EXITED | WaitIdOptions::STOPPED | WaitIdOptions::NOWAIT;
    while let Ok(Some(status)) = waitid(WaitId::Pid(child), events) {
        if !status.stopped() || kill_process(child, Signal::CONT).is_err() {
            return;
        }
    }
}

/// Kills all descendants of this process, until there are none.
fn kill_descendants(args: &Args) {
    let mut checks = 0;
    while kill_children() {
        checks += 1;
        if checks <= FIRST_CHECKS.0 {
            std::thread::sleep(FIRST_CHECKS.1);
            continue;
        }
        // Processes that fork faster than they are found, or that are frozen, have to be killed
        // through their cgroup. If the next supervisor runs already, it does that.
        lock::try_with_lock(&args.data_dir, || {
            let _ = Predecessor::read(&args.data_dir, args.node_id).kill();
        });
        std::thread::sleep(CHECK_INTERVAL);
    }
}

/// Removes the containers of an engine, which are no descendants. If the next supervisor runs already, it does that.
fn remove_containers(args: &Args) {
    let mut all = Vec::new();
    lock::try_with_lock(&args.data_dir, || all = Remains::all(&StateDir::within(&args.data_dir)));
    for remains in &all {
        let _ = remains.kill();
    }
    all.iter().for_each(Remains::remove_container);
}
