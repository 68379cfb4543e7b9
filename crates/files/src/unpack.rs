//! Writes a tree into a directory.

use std::fs::File;
use std::io::Write;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::Path;

use bytes::Bytes;
use rustix::fs::{
    AtFlags, Gid, Mode, OFlags, Uid, chownat, mkdirat, openat, renameat, symlinkat, unlinkat,
};
use rustix::io::Errno;

use crate::beneath;
use crate::chunk::{self, Hash};
use crate::error::Error;
use crate::tree::{Entry, Tree};

/// Writes the entries of a tree below `dir`, as the user and group of `owner` if there is one.
/// `read` is asked for [`Tree::chunks`] in their order.
///
/// A file that is there is replaced once the new one is complete. A link that is there is never
/// followed.
pub fn unpack(
    tree: &Tree,
    dir: &Path,
    owner: Option<(u32, u32)>,
    mut read: impl FnMut(&Hash) -> Result<Bytes, Error>,
) -> Result<(), Error> {
    let top = beneath::top(dir)?;
    let unfinished = format!(".windlass-{}.new", std::process::id());
    let mut last: Option<(&[u8], OwnedFd)> = None;
    for (path, entry) in tree.entries() {
        let (parent, name) = beneath::split(path);
        let failed = |error| Error::io("write", path, error);
        let dir = match last.take() {
            Some((known, dir)) if known == parent => dir,
            _ => beneath::dir(top.as_fd(), parent).map_err(|error| match error {
                Errno::NOTDIR | Errno::LOOP => {
                    Error::invalid(parent, "is in the way: it is not a directory")
                }
                error => failed(error),
            })?,
        };
        let dir = last.insert((parent, dir)).1.as_fd();
        let written = match entry {
            Entry::Dir => match mkdirat(dir, name, Mode::from_raw_mode(0o777)) {
                Err(Errno::EXIST) => Ok(()),
                made => made.map_err(failed),
            },
            Entry::Link(target) => symlinkat(&target[..], dir, &unfinished).map_err(failed),
            Entry::File { is_executable, bytes, chunks } => {
                create(dir, &unfinished, *is_executable).map_err(failed).and_then(|mut file| {
                    chunks.iter().zip(chunk::sizes(*bytes)).try_for_each(|(hash, size)| match read(
                        hash,
                    )? {
                        chunk if chunk.len() == size => {
                            file.write_all(&chunk).map_err(|error| Error::io("write", path, error))
                        }
                        _ => Err(Error::invalid(path, "has another size than its list says")),
                    })
                })
            }
        };
        if *entry != Entry::Dir {
            let placed =
                written.and_then(|()| renameat(dir, &unfinished, dir, name).map_err(failed));
            placed.inspect_err(|_| _ = unlinkat(dir, &unfinished, AtFlags::empty()))?;
        } else {
            written?;
        }
        if let Some((uid, gid)) = owner {
            let (uid, gid) = (Some(Uid::from_raw(uid)), Some(Gid::from_raw(gid)));
            chownat(dir, name, uid, gid, AtFlags::SYMLINK_NOFOLLOW).map_err(failed)?;
        }
    }
    Ok(())
}

fn create(dir: BorrowedFd<'_>, name: &str, is_executable: bool) -> Result<File, Errno> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    openat(dir, name, flags, Mode::from_raw_mode(if is_executable { 0o777 } else { 0o666 }))
        .map(File::from)
}
