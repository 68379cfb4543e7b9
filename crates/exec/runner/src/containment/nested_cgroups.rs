//! Visits the cgroups that a task has created inside its own, even while the task keeps creating,
//! removing and leaving them.

use std::ffi::{CStr, CString};
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::rc::Rc;

use rustix::fs::{Dir, FileType, Mode, OFlags, fstat, openat};

/// Stops the visit if a task creates cgroups faster than they are visited.
const CGROUPS_MAX: usize = 100_000;

/// Calls `act` for each cgroup inside `top`, at any depth. An error does not stop the visit; the
/// first one is returned. A cgroup that is removed meanwhile is not an error: only empty ones can
/// be removed.
pub(super) fn for_each(
    top: BorrowedFd<'_>,
    mut act: impl FnMut(BorrowedFd<'_>) -> io::Result<()>,
) -> io::Result<()> {
    let mut fault = Ok(());
    let mut seen = 0;
    // The cgroups to visit, each with its parent, which stays open until its last child is visited.
    let mut waiting: Vec<(Option<Rc<OwnedFd>>, CString)> =
        names(top)?.into_iter().map(|name| (None, name)).collect();

    while let Some((parent, name)) = waiting.pop() {
        seen += 1;
        if seen > CGROUPS_MAX {
            return Err(io::Error::other("a task keeps creating cgroups"));
        }

        let parent = parent.as_ref().map_or(top, |parent| parent.as_fd());
        let done = open(parent, &name).and_then(|dir| {
            let done = act(dir.as_fd());
            let inside = names(dir.as_fd())?;
            let dir = Rc::new(dir);
            waiting.extend(inside.into_iter().map(|name| (Some(Rc::clone(&dir)), name)));
            done
        });
        if let Err(error) = done
            && !is_gone(&error)
        {
            fault = fault.and(Err(error));
        }
    }
    fault
}

/// Whether there are cgroups inside this one: each adds a link to the usual two.
pub(super) fn has_any(dir: BorrowedFd<'_>) -> io::Result<bool> {
    Ok(fstat(dir)?.st_nlink != 2)
}

/// Whether an error means that the cgroup was removed.
pub fn is_gone(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ENODEV))
}

fn open(dir: BorrowedFd<'_>, name: &CStr) -> io::Result<OwnedFd> {
    let flags = OFlags::DIRECTORY | OFlags::RDONLY | OFlags::CLOEXEC;
    Ok(openat(dir, name, flags, Mode::empty())?)
}

/// The names of the cgroups directly inside, which may be any bytes.
fn names(dir: BorrowedFd<'_>) -> io::Result<Vec<CString>> {
    let mut names = Vec::new();
    if has_any(dir)? {
        for entry in Dir::read_from(dir)? {
            let entry = entry?;
            let name = entry.file_name();
            if entry.file_type() == FileType::Directory && name != c"." && name != c".." {
                names.push(name.to_owned());
            }
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStrExt;

    use super::*;

    /// Ordinary directories will do: they count links in the same way.
    fn dir() -> (tempfile::TempDir, OwnedFd) {
        let dir = tempfile::tempdir().unwrap();
        let opened = std::fs::File::open(dir.path()).unwrap().into();
        (dir, opened)
    }

    #[test]
    fn all_cgroups_are_visited_at_any_depth_and_with_any_name() {
        let (dir, top) = dir();
        let mut path = dir.path().to_owned();
        for _ in 0..300 {
            path.push("d");
            std::fs::create_dir(&path).unwrap();
        }
        std::fs::create_dir(dir.path().join(std::ffi::OsStr::from_bytes(b"\xff"))).unwrap();
        let mut turns = 0;
        let count = |_: BorrowedFd<'_>| {
            turns += 1;
            Ok(())
        };
        for_each(top.as_fd(), count).unwrap();
        assert_eq!(turns, 301);
    }

    #[test]
    fn an_error_does_not_stop_the_visit_and_a_removed_cgroup_is_no_error() {
        let (dir, top) = dir();
        for name in ["a", "b", "c"] {
            std::fs::create_dir(dir.path().join(name)).unwrap();
        }
        for (errno, is_fault) in [(libc::EOPNOTSUPP, true), (libc::ENODEV, false)] {
            let mut turns = 0;
            let fail = |_: BorrowedFd<'_>| {
                turns += 1;
                Err(io::Error::from_raw_os_error(errno))
            };
            assert_eq!(for_each(top.as_fd(), fail).is_err(), is_fault);
            assert_eq!(turns, 3);
        }
    }
}
