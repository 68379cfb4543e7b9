//! Runs another command in the namespaces of a container.

use std::os::fd::AsFd;

use model::{Ending, NotStarted};
use rustix::fs::Mode;
use rustix::process::{PidfdFlags, geteuid, pidfd_open};
use rustix::thread::{ThreadNameSpaceType as Namespaces, move_into_thread_name_spaces};

use super::{init, prepare};
use crate::fork;
use crate::launch::{Task, cannot};
use crate::signals::Signals;

pub(crate) fn enter(task: &Task, umask: Mode) -> Result<Ending, NotStarted> {
    let first = task.first_process()?;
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
