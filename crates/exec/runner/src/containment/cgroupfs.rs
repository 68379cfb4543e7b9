//! File operations on cgroup directories, for both v1 and v2.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags, openat};

use super::{nested_cgroups, procfs};
use crate::spawn::Pid;

pub(super) fn open_dir(path: &Path) -> io::Result<OwnedFd> {
    let flags = OFlags::DIRECTORY | OFlags::RDONLY | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::empty())?)
}

pub(super) fn open(dir: impl AsFd, name: &str, flags: OFlags) -> io::Result<File> {
    Ok(File::from(openat(dir, name, flags | OFlags::CLOEXEC, Mode::empty())?))
}

pub(super) fn write(dir: impl AsFd, name: &str, text: &str) -> io::Result<()> {
    let file = open(dir, name, OFlags::WRONLY)?;
    rustix::io::write(file, text.as_bytes())?;
    Ok(())
}

/// The text of a short file.
pub(super) fn read(dir: impl AsFd, name: &str) -> io::Result<String> {
    io::read_to_string(open(dir, name, OFlags::RDONLY)?)
}

/// Whether an open file of `name value` lines contains `line`.
pub(super) fn has_line(file: BorrowedFd<'_>, line: &[u8]) -> io::Result<bool> {
    let mut buffer = [0; 256];
    let length = rustix::io::pread(file, &mut buffer, 0)?;
    Ok(buffer[..length].split(|byte| *byte == b'\n').any(|found| found == line))
}

/// The processes of a cgroup and all cgroups inside it, as far as they can be listed.
pub(super) fn processes(dir: BorrowedFd<'_>) -> Vec<Pid> {
    let mut found = BTreeSet::new();
    let mut add = |dir: BorrowedFd<'_>| {
        found.extend(list(dir)?);
        Ok(())
    };
    // An error in one cgroup must not hide the processes of the others.
    let _ = add(dir);
    let _ = nested_cgroups::for_each(dir, add);
    // 0 stands for a process in another pid namespace, which cannot be signalled from here.
    found.remove(&0);
    found.into_iter().collect()
}

/// Whether no process is listed in a cgroup or any cgroup inside it. Reliable only while no process
/// can move between them.
pub(super) fn has_no_processes(dir: BorrowedFd<'_>) -> io::Result<bool> {
    let mut none = list(dir)?.is_empty();
    nested_cgroups::for_each(dir, |dir| {
        none &= list(dir)?.is_empty();
        Ok(())
    })?;
    Ok(none)
}

/// The processes in this cgroup itself.
///
/// The file is opened each time, because v1 returns the same list for an open file for up to a
/// second.
pub(super) fn list(dir: BorrowedFd<'_>) -> io::Result<Vec<Pid>> {
    let numbers = |text: String| text.lines().filter_map(|line| line.parse().ok()).collect();
    match read(dir, "cgroup.procs") {
        // A threaded cgroup of v2 lists only threads.
        Err(error) if error.raw_os_error() == Some(libc::EOPNOTSUPP) => {
            let threads: Vec<Pid> = numbers(read(dir, "cgroup.threads")?);
            Ok(threads.into_iter().filter_map(procfs::process_of).collect())
        }
        listed => listed.map(numbers),
    }
}

/// Removes a cgroup and all cgroups inside it. None of them may contain a process.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    let gone = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
    let mut inside = vec![path.to_owned()];
    let mut next = 0;
    while let Some(dir) = inside.get(next) {
        next += 1;
        let entries = match fs::read_dir(dir) {
            Err(error) if gone(&error) && next > 1 => continue,
            entries => entries?,
        };
        // Cgroups that disappear meanwhile are no problem.
        let dirs = entries.flatten().filter(|entry| entry.file_type().is_ok_and(|t| t.is_dir()));
        let dirs: Vec<PathBuf> = dirs.map(|entry| entry.path()).collect();
        inside.extend(dirs);
    }
    // The list has parents before children.
    for dir in inside.drain(1..).rev() {
        match fs::remove_dir(dir) {
            Err(error) if !gone(&error) => return Err(error),
            _ => {}
        }
    }
    fs::remove_dir(path)
}

/// Creates a cgroup, unless it exists.
pub(super) fn make(path: &Path) -> io::Result<()> {
    match fs::create_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        made => made,
    }
}
