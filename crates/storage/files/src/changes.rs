//! Tells what a task has created or changed in its directory, without reading a file.
//!
//! Like git, this goes by the inode, the size and both times of each entry. No program can set the
//! change time back, so an edit that keeps the size and the modification time is seen too.

use std::collections::HashSet;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;
use std::time::Duration;

use rustix::fs::{AtFlags, Dir, FileType, Stat, statat, unlinkat};
use rustix::io::Errno;
use rustix::time::{ClockId, clock_gettime};

use crate::error::Error;
use crate::{beneath, chunk, tree};

/// How many entries are looked at.
const VISITED_MAX: usize = 10 * tree::ENTRIES_MAX;
/// The kernel's clock for files moves on at least every 10 ms.
const TICK_WAITS_MAX: usize = 12;

/// The state of all entries of a directory at one moment, in eight bytes each.
#[derive(Clone, Debug, Default)]
pub struct Stamps(HashSet<[u8; 8]>);

/// An entry that is new or has changed.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) path: Vec<u8>,
    /// Unknown for a directory that may not be read.
    pub(crate) kind: FileType,
    pub(crate) bytes: u64,
}

impl Stamps {
    /// Notes the state of a directory, and returns once any change of it would get a later time.
    pub fn take(dir: &Path) -> Result<Stamps, Error> {
        let mut stamps = HashSet::new();
        let mut newest = (0, 0);
        walk(beneath::top(dir)?.as_fd(), |path, kind, stat| {
            stamps.insert(stamp(path, kind, stat));
            newest = newest.max((stat.st_ctime, stat.st_ctime_nsec as i64));
        })?;

        for _ in 0..TICK_WAITS_MAX {
            let now = clock_gettime(ClockId::RealtimeCoarse);
            if (now.tv_sec, now.tv_nsec) > newest {
                break;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(Stamps(stamps))
    }

    /// The form in which they are stored.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.0.iter().flatten().copied().collect()
    }

    /// Reads what [`Stamps::to_bytes`] has returned.
    pub fn from_bytes(bytes: &[u8]) -> Stamps {
        Stamps(bytes.as_chunks().0.iter().copied().collect())
    }

    /// Whether the entry with this path below `dir` is as it was.
    pub fn is_untouched(&self, dir: &Path, path: &[u8]) -> bool {
        beneath::top(dir).is_ok_and(|top| self.is_untouched_below(top.as_fd(), path))
    }

    pub(crate) fn is_untouched_below(&self, top: BorrowedFd<'_>, path: &[u8]) -> bool {
        let (parent, name) = beneath::split(path);
        let found =
            beneath::dir(top, parent).and_then(|dir| statat(dir, name, AtFlags::SYMLINK_NOFOLLOW));
        found.is_ok_and(|stat| {
            self.0.contains(&stamp(path, FileType::from_raw_mode(stat.st_mode), &stat))
        })
    }

    /// Notes in a tree of entries below `dir` which are not as they were. Without any stamps, it notes nothing.
    pub fn mark_written(&self, dir: &Path, tree: &mut tree::Tree) {
        if !self.0.is_empty() {
            tree.set_written(|path| !self.is_untouched(dir, path));
        }
    }

    /// The entries below `top` that are not as they were.
    pub(crate) fn changes(&self, top: BorrowedFd<'_>) -> Result<Vec<Change>, Error> {
        let mut changes = Vec::new();
        walk(top, |path, kind, stat| {
            if !self.0.contains(&stamp(path, kind, stat)) {
                let bytes = if kind == FileType::RegularFile { stat.st_size as u64 } else { 0 };
                changes.push(Change { path: path.to_vec(), kind, bytes });
            }
        })?;
        Ok(changes)
    }

    /// Removes each entry of a directory that has changed or is not wanted. Returns the paths that remain.
    pub fn clear(
        &self,
        dir: &Path,
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Result<HashSet<Vec<u8>>, Error> {
        let top = beneath::top(dir)?;
        let mut remaining = HashSet::new();
        let mut unwanted = Vec::new();
        walk(top.as_fd(), |path, kind, stat| {
            if self.0.contains(&stamp(path, kind, stat)) && is_wanted(path) {
                remaining.insert(path.to_vec());
            } else {
                unwanted.push((path.to_vec(), FileType::from_raw_mode(stat.st_mode)));
            }
        })?;

        for (path, kind) in unwanted.into_iter().rev() {
            let (parent, name) = beneath::split(&path);
            let flags =
                if kind == FileType::Directory { AtFlags::REMOVEDIR } else { AtFlags::empty() };
            let removed =
                beneath::dir(top.as_fd(), parent).and_then(|dir| unlinkat(dir, name, flags));
            removed.map_err(|error| Error::io("remove", &path, error))?;
        }
        Ok(remaining)
    }
}

/// The times and the size of a directory follow from its entries, which have stamps of their own.
fn stamp(path: &[u8], kind: FileType, stat: &Stat) -> [u8; 8] {
    let mut facts = path.to_vec();
    facts.extend(stat.st_ino.to_le_bytes());
    facts.extend(stat.st_mode.to_le_bytes());
    facts.extend(stat.st_gid.to_le_bytes());
    if kind != FileType::Directory {
        facts.extend(stat.st_size.to_le_bytes());
        facts.extend(stat.st_mtime.to_le_bytes());
        facts.extend(stat.st_mtime_nsec.to_le_bytes());
        facts.extend(stat.st_ctime.to_le_bytes());
        facts.extend(stat.st_ctime_nsec.to_le_bytes());
    }
    chunk::hash(&facts).as_chunks().0[0]
}

/// Visits everything below `top`, each directory before what is in it.
fn walk(top: BorrowedFd<'_>, mut visit: impl FnMut(&[u8], FileType, &Stat)) -> Result<(), Error> {
    let mut waiting = vec![(Vec::new(), None)];
    let mut visited = 0;
    while let Some((path, own_stat)) = waiting.pop() {
        let failed = |error| Error::io("read", &path, error);
        let dir = match (beneath::dir(top, &path), &own_stat) {
            (Err(Errno::ACCESS | Errno::PERM), Some(stat)) => {
                visit(&path, FileType::Unknown, stat);
                continue;
            }
            (opened, _) => opened.map_err(failed)?,
        };
        if let Some(stat) = &own_stat {
            visit(&path, FileType::Directory, stat);
        }

        for entry in Dir::read_from(&dir).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let name = entry.file_name();
            if name == c"." || name == c".." {
                continue;
            }
            visited += 1;
            if visited > VISITED_MAX {
                return Err(Error::Invalid("there are more than 2,000,000 files".to_owned()));
            }

            let below = beneath::join(&path, name.to_bytes());
            let stat = statat(&dir, name, AtFlags::SYMLINK_NOFOLLOW);
            let stat = stat.map_err(|error| Error::io("read", &below, error))?;
            match FileType::from_raw_mode(stat.st_mode) {
                FileType::Directory => waiting.push((below, Some(stat))),
                kind => visit(&below, kind, &stat),
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use super::*;

    fn directory(files: &[&str]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for file in files {
            let path = dir.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "old").unwrap();
        }
        dir
    }

    fn changed(stamps: &Stamps, dir: &Path) -> Vec<String> {
        let changes = stamps.changes(beneath::top(dir).unwrap().as_fd()).unwrap();
        let mut paths =
            Vec::from_iter(changes.into_iter().map(|one| String::from_utf8(one.path).unwrap()));
        paths.sort();
        paths
    }

    #[test]
    fn an_edit_that_keeps_size_and_time_is_a_change() {
        let dir = directory(&["a", "same"]);
        let path = dir.path().join("a");
        let modified = fs::metadata(&path).unwrap().modified().unwrap();
        let stamps = Stamps::from_bytes(&Stamps::take(dir.path()).unwrap().to_bytes());
        assert!(changed(&stamps, dir.path()).is_empty());

        fs::write(&path, "new").unwrap();
        File::open(&path).unwrap().set_modified(modified).unwrap();
        assert_eq!(changed(&stamps, dir.path()), ["a"]);
    }

    #[test]
    fn the_files_of_a_renamed_directory_are_changes() {
        let dir = directory(&["a/x", "b/x", "c/x"]);
        let stamps = Stamps::take(dir.path()).unwrap();
        fs::rename(dir.path().join("a"), dir.path().join("d")).unwrap();
        fs::rename(dir.path().join("b"), dir.path().join("a")).unwrap();
        fs::write(dir.path().join("c/y"), "").unwrap();
        assert_eq!(changed(&stamps, dir.path()), ["a", "a/x", "c/y", "d", "d/x"]);
    }

    #[test]
    fn clearing_leaves_only_what_is_wanted_and_unchanged_and_follows_no_link() {
        let outside = directory(&["precious"]);
        let dir = directory(&["d/same", "d/edited", "own/file"]);
        let stamps = Stamps::take(dir.path()).unwrap();
        fs::write(dir.path().join("d/edited"), "new").unwrap();
        fs::create_dir_all(dir.path().join("new/deep")).unwrap();
        std::os::unix::fs::symlink(outside.path(), dir.path().join("new/link")).unwrap();

        let remaining = stamps.clear(dir.path(), |path| !path.starts_with(b"own")).unwrap();
        assert_eq!(remaining, HashSet::from([b"d".to_vec(), b"d/same".to_vec()]));
        assert_eq!(changed(&Stamps::default(), dir.path()), ["d", "d/same"]);
        assert!(outside.path().join("precious").exists());
    }
}
