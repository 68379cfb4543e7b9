//! Gets the controllers of cgroup v2 for the cgroups of attempts.
//!
//! A cgroup that contains processes cannot hand controllers to its children, unless it is the root.
//! So the node's own processes first move into a leaf next to the attempts. Processes of other
//! programs are never moved: the node then runs its tasks without limits, and says so.

use std::fs;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::super::cgroupfs;
use super::super::mounts::LEAF;
use crate::spawn::Pid;

const SUBTREE: &str = "cgroup.subtree_control";

/// Enables a controller for the children of `base`, or explains why that is not possible.
pub(super) fn enable(base: &Path, controller: &str) -> Result<(), String> {
    let home = base.parent().unwrap_or(base);
    let lists = |file: &str| {
        let text = fs::read_to_string(home.join(file)).unwrap_or_default();
        text.split_whitespace().any(|name| name == controller)
    };
    let shown = home.display();
    if !lists("cgroup.controllers") {
        return Err(format!("the controller `{controller}` is not delegated to `{shown}`"));
    }
    let failed =
        |error| format!("cannot enable the controller `{controller}` in `{shown}`: {error}");
    let add = |dir: &Path| fs::write(dir.join(SUBTREE), format!("+{controller}")).map_err(failed);
    if !lists(SUBTREE) {
        vacate(home)?;
        add(home)?;
    }
    add(base)
}

/// Moves the processes of the node out of its cgroup.
fn vacate(home: &Path) -> Result<(), String> {
    let shown = home.display();
    let failed = |error| format!("cannot move into a cgroup below `{shown}`: {error}");
    let pids = processes(home).map_err(failed)?;
    // Only the root lacks this file.
    if pids.is_empty() || !home.join("cgroup.type").exists() {
        return Ok(());
    }
    if is_service(home) {
        // While tasks run, systemd could not start the daemon there again.
        return Err(format!("its unit lacks `DelegateSubgroup={LEAF}`, which needs systemd 254"));
    }
    if !pids.iter().all(|pid| is_this_program(*pid)) {
        return Err(format!("it shares the cgroup `{shown}` with other programs"));
    }
    cgroupfs::make(&home.join(LEAF))
        .and_then(|()| move_all(&pids, &home.join(LEAF)))
        .map_err(failed)
}

/// Leaves the cgroup above `base` as it was, unless something still needs its controllers.
pub(super) fn undo(base: &Path) {
    let home = base.parent().unwrap_or(base);
    let leaf = home.join(LEAF);
    let Ok(pids) = processes(&leaf) else { return };
    if is_service(home) {
        return;
    }

    let _ = fs::write(home.join(SUBTREE), "-memory -cpu -pids -io")
        .and_then(|()| move_all(&pids, home))
        .and_then(|()| fs::remove_dir(leaf));
}

fn is_service(home: &Path) -> bool {
    home.extension().is_some_and(|kind| kind == "service")
}

fn processes(cgroup: &Path) -> io::Result<Vec<Pid>> {
    cgroupfs::list(cgroupfs::open_dir(cgroup)?.as_fd())
}

fn move_all(pids: &[Pid], to: &Path) -> io::Result<()> {
    pids.iter().try_for_each(|pid| match fs::write(to.join("cgroup.procs"), pid.to_string()) {
        Err(error) if error.raw_os_error() == Some(libc::ESRCH) => Ok(()),
        moved => moved,
    })
}

/// Whether a process runs the same file as this one, or has ended.
fn is_this_program(pid: Pid) -> bool {
    let file =
        |of: &str| fs::metadata(format!("/proc/{of}/exe")).map(|file| (file.dev(), file.ino()));
    match file(&pid.to_string()) {
        Ok(other) => file("self").is_ok_and(|own| own == other),
        // 0 stands for a process in another pid namespace.
        Err(error) => pid != 0 && error.kind() == io::ErrorKind::NotFound,
    }
}
