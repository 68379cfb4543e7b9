//! Opens what lies beneath a directory without following a symbolic link on the way.
//!
//! The directory may belong to another user, who can change it at any moment.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use rustix::fs::{Mode, OFlags, openat};
use rustix::io::Result;

use crate::error::Error;

const DIRECTORY: OFlags = OFlags::RDONLY.union(OFlags::DIRECTORY).union(OFlags::CLOEXEC);

/// Opens the top directory, whose own path may have links.
pub(crate) fn top(path: &Path) -> std::result::Result<OwnedFd, Error> {
    let path = if path.is_empty() { Path::new(".") } else { path };
    rustix::fs::open(path, DIRECTORY, Mode::empty())
        .map_err(|error| Error::io("open", path.as_os_str().as_bytes(), error))
}

/// Opens a directory; the empty path is `top` itself.
pub(crate) fn dir(top: BorrowedFd<'_>, path: &[u8]) -> Result<OwnedFd> {
    let step = |dir: BorrowedFd<'_>, name: &[u8]| {
        openat(
            dir,
            if name.is_empty() { b"." } else { name },
            DIRECTORY | OFlags::NOFOLLOW,
            Mode::empty(),
        )
    };
    let mut names = path.split(|byte| *byte == b'/');
    let first = step(top, names.next().unwrap_or_default())?;
    names.try_fold(first, |dir, name| step(dir.as_fd(), name))
}

/// Opens files one after the other. Those in the same directory need only one call each.
#[derive(Default)]
pub(crate) struct Opener {
    /// The directory of the last file, and its path.
    last: Option<(Vec<u8>, OwnedFd)>,
}

impl Opener {
    /// Opens a file for reading, always below the same `top`. A pipe in its place must not block.
    pub(crate) fn file(&mut self, top: BorrowedFd<'_>, path: &[u8]) -> Result<OwnedFd> {
        let (parent, name) = split(path);
        let last = match self.last.take() {
            Some(last) if last.0 == parent => last,
            _ => (parent.to_vec(), dir(top, parent)?),
        };
        let (_, dir) = self.last.insert(last);
        let flags =
            OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
        openat(dir, name, flags, Mode::empty())
    }
}

/// The directory of a path, and its last name.
pub(crate) fn split(path: &[u8]) -> (&[u8], &[u8]) {
    path.iter()
        .rposition(|byte| *byte == b'/')
        .map_or((&[], path), |at| (&path[..at], &path[at + 1..]))
}

/// Joins two paths, each of which may be empty.
pub(crate) fn join(above: &[u8], below: &[u8]) -> Vec<u8> {
    let slash: &[u8] = if above.is_empty() || below.is_empty() { b"" } else { b"/" };
    [above, slash, below].concat()
}
