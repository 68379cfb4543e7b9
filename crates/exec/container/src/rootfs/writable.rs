//! Makes the directories writable that every container needs, in a root file system of another user.
//!
//! In a user namespace, an overlay cannot copy a directory whose owner is unknown there, and so cannot add to it. But a
//! directory that is in the upper layer from the start is merged with the lower one, and keeps its own owner. The lower
//! one is still read with the rights of the task's user.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags, ResolveFlags};

/// Makes what exists of `dirs` in `upper`, and an empty file there for each of `files`, which are about to be replaced.
pub(super) fn prepare(
    lower: &File,
    upper: &Path,
    dirs: &[&Path],
    files: &[&Path],
) -> io::Result<()> {
    for dir in dirs {
        make_dirs(lower, upper, dir)?;
    }
    for (dir, name) in files.iter().filter_map(|file| file.parent().zip(file.file_name())) {
        if let Some(dir) = make_dirs(lower, upper, dir)? {
            File::create(dir.join(name))?;
        }
    }
    Ok(())
}

/// Returns where `dir` is in `upper`, if `lower` has all of it.
fn make_dirs(lower: &File, upper: &Path, dir: &Path) -> io::Result<Option<PathBuf>> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let open = |dir| rustix::fs::openat2(lower, dir, flags, Mode::empty(), ResolveFlags::IN_ROOT);
    let Some((part, found)) = dir.ancestors().find_map(|part| Some((part, open(part).ok()?)))
    else {
        return Ok(None);
    };
    // A directory in place of a link would hide where that leads.
    let real = |fd: i32| fs::read_link(format!("/proc/self/fd/{fd}"));
    let found = real(found.as_raw_fd())?;
    let top = real(lower.as_raw_fd())?;
    // The user may be unable to reach `lower` by its path.
    let mut from = PathBuf::from(format!("/proc/self/fd/{}", lower.as_raw_fd()));
    let mut to = upper.to_owned();
    for name in found.strip_prefix(top).map_err(io::Error::other)? {
        from.push(name);
        to.push(name);
        if !to.exists() {
            fs::create_dir(&to)?;
            fs::set_permissions(&to, Permissions::from_mode(fs::metadata(&from)?.mode() | 0o700))?;
        }
    }
    Ok((part == dir).then_some(to))
}
