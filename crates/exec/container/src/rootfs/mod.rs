//! The shim for a root file system: namespaces, an overlay that takes the changes, and an init.
//!
//! All of it stays in the cgroup of the attempt, so the supervisor limits, signals and kills it as any other processes.
//! The shim becomes the task's user before it opens anything that the task names, so the kernel decides what that may be.

mod cache;
mod compression;
mod enter;
mod identity;
mod init;
mod mounts;
mod oci;
mod prepare;
mod sparse;
mod unpack;
mod writable;

use std::fs::File;
use std::io::Write;
use std::path::Path;

pub use cache::remove_unused_rootfs;
pub(crate) use enter::enter;
pub(crate) use identity::become_user;
pub use identity::{limit_itself, set_ids};
pub(crate) use init::PATH;
use model::{Ending, NotStarted, Outcome};
use rustix::fs::Mode;
use rustix::thread::UnshareFlags;

use crate::fork;
use crate::launch::{Task, cannot};
use crate::signals::{self, Signals};
use crate::state::{self, EndNote};

/// Runs the command, and returns when it has ended. `umask` is the task's.
pub(crate) fn run(task: &Task, umask: Mode, end: &EndNote) -> Result<Ending, NotStarted> {
    let mut note =
        File::create(task.dir.path().join(state::FIRST)).map_err(cannot("note its container"))?;
    let (image, user, command) = prepare::command(task, umask)?;
    identity::enter_user_namespace(user.uid, user.gid)?;
    fork::unshare(UnshareFlags::NEWPID).map_err(cannot("make a namespace for its processes"))?;
    let (lingers, linger) = std::io::pipe().map_err(cannot("make a pipe"))?;
    let signals = Signals::block().map_err(cannot("watch for signals"))?;
    let first = fork::spawn(|| {
        // The node's `/proc` has the pid under which the node knows this process.
        let pid = std::fs::read_link("/proc/self").unwrap_or_default();
        let cwd = command.get_current_dir().unwrap_or(Path::new("/"));
        let entered = mounts::enter(task, &image.dir, Path::new(&task.dir.name), cwd);
        let entered = entered.inspect(|()| _ = note.write_all(pid.as_os_str().as_encoded_bytes()));
        let ended = entered.and_then(|()| init::run(task, command, &signals, end, linger));
        signals::exit_code(&ended.unwrap_or_else(|why| {
            end.write(Outcome::from_ending(Ending::NotStarted(why)));
            Ending::Gone
        }))
    });
    let first = first.map_err(cannot("make a process"))?;
    signals.pass_on(first);
    Ok(fork::until_finished(first, lingers))
}
