//! What a shim does before it makes or enters any namespace.

use std::process::Command;

use model::NotStarted;
use rustix::fs::Mode;

use super::cache::{self, Image};
use super::identity::{self, User};
use super::init;
use crate::launch::{Task, cannot};

/// Becomes the task's user, in that user's directory; returns the task's files, its user in them, and its command.
pub(super) fn command(task: &Task, umask: Mode) -> Result<(Image, User, Command), NotStarted> {
    let home = task.dir.make_home(task.launch.uid).and_then(std::env::set_current_dir);
    home.map_err(cannot("make a directory for its container"))?;
    if task.launch.is_other_user {
        identity::become_user(&task.launch).map_err(cannot("become its user"))?;
    }
    let image = cache::open(&task.container.rootfs)
        .map_err(cannot(format!("use the root file system `{}`", task.container.rootfs)))?;
    let user = User::of(task, &image.dir, &image.config.user)?;
    let command = init::command(task, &image.config, &user, umask)?;
    Ok((image, user, command))
}
