//! Ensures that only one supervisor serves a data directory: it holds a file lock until its process
//! has ended, and each child inherits the lock until it executes its program.
//!
//! So the owner of the lock knows that no child of a dead supervisor is still on its way into a
//! cgroup. A child that hangs in `execve` would keep the next supervisor out for as long as that
//! takes. If such children are all that is left of a supervisor, they are killed.

use std::fs::{File, OpenOptions};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use rustix::fs::{FlockOperation, flock};
use rustix::process::{Pid as RustixPid, Signal, kill_process};

use super::error::Error;
use super::{clock, log};
use crate::containment::has_executed;
use crate::spawn::Pid;

/// The lock file in the data directory.
const LOCK: &str = "supervisor.lock";
/// How long to wait for another supervisor, which may be about to exit.
const WAIT_US: u64 = 10_000_000;
/// How long to wait for inherited locks before looking at who holds them.
const LATE_US: u64 = 1_000_000;
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Takes the lock, which is released only by the end of this process.
pub(super) fn take(data_dir: &Path) -> Result<(), Error> {
    let path = data_dir.join(LOCK);
    let file =
        open(&path).map_err(|source| Error::Path { what: "open", path: path.clone(), source })?;
    let begin = clock::boot_us();
    let mut late_at = begin + LATE_US;
    while flock(&file, FlockOperation::NonBlockingLockExclusive).is_err() {
        let now = clock::boot_us();
        if now >= begin + WAIT_US {
            return Err(Error::Locked(path));
        }
        if now >= late_at {
            late_at = now + LATE_US;
            kill_unexecuted_children(&file);
        }
        std::thread::sleep(RETRY_INTERVAL);
    }
    keep_open(file);
    Ok(())
}

/// Keeps a file open until the process ends.
pub(super) fn keep_open(file: File) {
    std::mem::forget(file);
}

/// Runs `action` under the lock, unless a supervisor holds it.
pub(super) fn try_with_lock(data_dir: &Path, action: impl FnOnce()) {
    let Ok(file) = open(&data_dir.join(LOCK)) else { return };
    if flock(&file, FlockOperation::NonBlockingLockExclusive).is_ok() {
        action();
    }
}

fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)
}

/// Kills the children of a dead supervisor, if nothing else holds the lock. A living supervisor is
/// recognised because it has executed a program; its children lose the lock when they do.
fn kill_unexecuted_children(file: &File) {
    let holders = holders(file).unwrap_or_default();
    if holders.iter().any(|pid| has_executed(*pid)) {
        return;
    }
    for pid in holders {
        log::line(format_args!(
            "killing {pid}, which a dead supervisor left before it executed its program"
        ));
        if let Some(pid) = RustixPid::from_raw(pid) {
            let _ = kill_process(pid, Signal::KILL);
        }
    }
}

/// The processes that hold the lock. This compares links, not files: a `stat` of a file on a dead
/// server would hang as well.
fn holders(file: &File) -> io::Result<Vec<Pid>> {
    let wanted = fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))?;
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc")?.flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else {
            continue;
        };
        if holds(&entry.path(), &wanted) {
            found.push(pid);
        }
    }
    Ok(found)
}

/// Whether a process has the locked file open. One that merely waits for the lock does not count.
fn holds(process: &Path, wanted: &PathBuf) -> bool {
    let files = fs::read_dir(process.join("fd")).into_iter().flatten().flatten();
    let mut same = files.filter(|file| fs::read_link(file.path()).is_ok_and(|to| to == *wanted));
    same.any(|file| {
        let info = fs::read_to_string(process.join("fdinfo").join(file.file_name()));
        info.is_ok_and(|info| info.contains("FLOCK"))
    })
}
