//! Runs another command in the namespaces of a container.

use std::os::fd::AsFd;
use std::time::Duration;

use model::{Ending, NotStarted};
use rustix::fs::Mode;
use rustix::process::{Pid, PidfdFlags, geteuid, pidfd_open};
use rustix::thread::{ThreadNameSpaceType as Namespaces, move_into_thread_name_spaces};

use super::{fork, init, prepare};
use crate::launch::{Task, cannot};
use crate::signals::Signals;
use crate::state;

const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// How often a container is looked for that its shim is still making.
const TRIES_MAX: usize = 500;

pub(crate) fn enter(task: &Task, umask: Mode) -> Result<Ending, NotStarted> {
    let looks = std::iter::repeat_with(|| task.dir.read(state::FIRST).or_else(pause));
    let first = looks
        .take(TRIES_MAX)
        .flatten()
        .next()
        .and_then(|pid| Pid::from_raw(pid.trim().parse().ok().filter(|pid| *pid > 0)?));
    let first =
        first.ok_or_else(|| NotStarted::Refused("its container does not run yet".to_owned()))?;
    // From here on this is the task's user, who may have changed the note.
    let (_image, _, mut command) = prepare::command(task, umask)?;
    let mut namespaces =
        Namespaces::MOUNT | Namespaces::PROCESS_ID | Namespaces::INTER_PROCESS_COMMUNICATION;
    namespaces.set(Namespaces::USER, !geteuid().is_root());
    namespaces.set(Namespaces::NETWORK, task.container.network == "none");
    let entered = pidfd_open(first, PidfdFlags::empty())
        .and_then(|first| move_into_thread_name_spaces(first.as_fd(), namespaces));
    entered.map_err(cannot("enter its namespaces"))?;
    // The command gets the signals of its terminal by itself.
    let _signals = Signals::block().map_err(cannot("block signals"))?;
    let pid = command.spawn().map_err(|error| init::not_executed(&command, error))?.id();
    Ok(fork::wait(pid as i32).map_or(Ending::Gone, |(_, ending)| ending))
}

fn pause() -> Option<String> {
    std::thread::sleep(RETRY_INTERVAL);
    None
}
