//! Keeps a task of another user from getting more through the engine, which acts as root, than that user has.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use proto::supervisor::Rlimit;

use crate::launch::Task;

/// Refuses the settings that are not allowed for a task of another user than the node's.
pub(super) fn check(task: &Task) -> Result<(), String> {
    let launch = &task.launch;
    let container = &task.container;
    if !launch.is_other_user {
        return Ok(());
    }

    let only = |what: &str| Err(format!("only a task of the node's own user may {what}"));
    if task.traits().is_rootless {
        return only("use a rootless engine");
    }
    if !container.user.is_empty() {
        return only("choose the user in an image");
    }
    if !["", "bridge", "host", "none"].contains(&container.network.as_str()) {
        return only("join a network of the engine");
    }
    if launch.nice.is_some_and(|nice| nice < 0) || launch.ulimits.iter().any(is_raised) {
        return only("have a negative nice value or raise a ulimit in an image");
    }

    // That user could put a link in the place of a part before the engine mounts it.
    if container.mounts_parts() {
        return only("mount a part of its directory");
    }
    for volume in container.volumes.iter().filter(|volume| !task.owns(volume)) {
        if !volume.is_path() {
            return only("use a volume of the engine");
        }
        check_path(Path::new(&volume.source), &launch.groups).map_err(|why| {
            format!("cannot mount `{}` for another user than the node's: {why}", volume.source)
        })?;
    }
    Ok(())
}

fn is_raised(ulimit: &Rlimit) -> bool {
    let mut own = libc::rlimit64 { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the call writes one limit.
    unsafe { libc::getrlimit64(ulimit.number as _, &mut own) };
    ulimit.hard > own.rlim_max
}

/// The user must be able to reach the path, and nobody but root may be able to make it lead elsewhere before the engine
/// has mounted it.
fn check_path(path: &Path, groups: &[u32]) -> Result<(), String> {
    let mut above = None;
    for part in path.ancestors().collect::<Vec<_>>().into_iter().rev() {
        let found = fs::symlink_metadata(part).map_err(|error| error.to_string())?;
        if found.is_symlink() {
            return Err(format!("`{}` is a symbolic link", part.display()));
        }
        if let Some((dir, mode, owner, group)) =
            above.replace((part, found.mode(), found.uid(), found.gid()))
        {
            let dir = dir.display();
            let may_enter = if groups.contains(&group) { 0o010 } else { 0o001 };
            let is_sticky = mode & 0o1000 != 0 && found.uid() == 0;
            if owner != 0 || (mode & 0o022 != 0 && !is_sticky) {
                return Err(format!(
                    "users other than root can modify `{dir}`; mount that directory instead"
                ));
            }
            if mode & may_enter == 0 {
                return Err(format!("the user may not enter `{dir}`"));
            }
        }
    }
    Ok(())
}
