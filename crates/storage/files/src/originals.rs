//! Recognizes a file that comes back unchanged to where it was uploaded from.
//!
//! A local command would not have touched it. Writing it would undo what has happened to it since.
//! The same holds for one that comes back changed, if it has been edited here too.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use crate::chunk::{self, CHUNK_BYTES};
use crate::error::Error;
use crate::tree::{Attributes, Entry, Tree};

/// A file or a link of an upload.
#[derive(Clone, Debug)]
pub struct Original {
    /// Where it is in the task's directory.
    pub path: String,
    /// Stands for its place on this machine, its content, its mode and its time.
    pub fingerprint: u64,
    /// The same with its path in the task's directory for that place.
    pub fingerprint_in_task: u64,
    /// What it was when it was read.
    pub version: FileVersion,
}

/// One content of a file or a link on this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileVersion {
    /// Stands for its absolute path.
    pub place: u64,
    /// Stands for its bytes, or for its target.
    pub content: u64,
}

impl FileVersion {
    /// That which `entry` would be at `path`.
    pub fn of(path: &Path, entry: &Entry) -> FileVersion {
        FileVersion {
            place: fingerprint(&absolute(path), &Entry::Dir, None),
            content: fingerprint(Path::new(""), entry, None),
        }
    }

    /// That which is at `path`. Anything but a file or a link counts as a directory.
    pub fn read(path: &Path) -> io::Result<FileVersion> {
        let meta = path.symlink_metadata()?;
        if meta.is_symlink() {
            let target = fs::read_link(path)?.into_os_string().into_vec();
            return Ok(FileVersion::of(path, &Entry::Link(target)));
        }
        if !meta.is_file() {
            return Ok(FileVersion::of(path, &Entry::Dir));
        }

        let file = File::open(path)?;
        let mut chunks = Vec::new();
        let mut chunk = Vec::new();
        while (&file).take(CHUNK_BYTES as u64).read_to_end(&mut chunk)? > 0 {
            chunks.push(chunk::hash(&chunk));
            chunk.clear();
        }
        Ok(FileVersion::of(path, &Entry::File { is_executable: false, bytes: meta.len(), chunks }))
    }
}

impl Tree {
    /// The files of an upload that was read from `source`, and is at `to` in this tree.
    pub fn originals(&self, source: &Path, to: &str) -> Vec<Original> {
        let source = absolute(source);
        let files = self.entries_with_attributes().filter(|(_, entry, _)| **entry != Entry::Dir);
        let original = |(path, entry, attributes): (&[u8], &Entry, Option<Attributes>)| {
            let below = Path::new(OsStr::from_bytes(path)).strip_prefix(to).ok()?;
            Some(Original {
                path: String::from_utf8_lossy(path).into_owned(),
                fingerprint: fingerprint(&source.join(below), entry, attributes),
                fingerprint_in_task: fingerprint_in_task(path, entry, attributes),
                version: FileVersion::of(&source.join(below), entry),
            })
        };
        files.filter_map(original).collect()
    }

    /// Leaves out each file that has one of these fingerprints in `dir`, unless it is missing there.
    pub fn without_originals(self, dir: &Path, known: &BTreeSet<u64>) -> Result<Tree, Error> {
        if known.is_empty() {
            return Ok(self);
        }

        let dir = absolute(dir);
        let mut rest = Tree::default();
        for (path, entry, attributes) in self.entries_with_attributes() {
            let here = dir.join(OsStr::from_bytes(path));
            let is_original = known.contains(&fingerprint(&here, entry, attributes));
            if !is_original || here.symlink_metadata().is_err() {
                rest.insert_with(path, entry.clone(), attributes)?;
            }
        }
        Ok(rest)
    }

    /// Whether the file with this path has one of these fingerprints in its task.
    pub fn is_original(&self, path: &[u8], known: &BTreeSet<u64>) -> bool {
        let is_known = |entry: &Entry| {
            known.contains(&fingerprint_in_task(path, entry, self.attributes(path)))
        };
        !known.is_empty() && self.get(path).is_some_and(is_known)
    }

    /// Whether there are files among the named paths, and each is such an original that the task has not written.
    pub fn are_originals(&self, is_named: impl Fn(&[u8]) -> bool, known: &BTreeSet<u64>) -> bool {
        let mut named = self
            .entries()
            .filter(|(path, entry)| **entry != Entry::Dir && is_named(path))
            .peekable();
        named.peek().is_some()
            && named.all(|(path, _)| !self.is_written(path) && self.is_original(path, known))
    }

    /// Appends `suffix` to the names of these files and links.
    pub fn with_suffix(&self, paths: &BTreeSet<&[u8]>, suffix: &str) -> Result<Tree, Error> {
        let mut tree = self.filter(|path| !paths.contains(path))?;
        for (path, entry, attributes) in self.entries_with_attributes() {
            if paths.contains(path) {
                tree.insert_with(&[path, suffix.as_bytes()].concat(), entry.clone(), attributes)?;
            }
        }
        Ok(tree)
    }
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(Path::new(".").join(path)).unwrap_or_else(|_| path.to_owned())
}

fn fingerprint_in_task(path: &[u8], entry: &Entry, attributes: Option<Attributes>) -> u64 {
    fingerprint(Path::new(OsStr::from_bytes(path)), entry, attributes)
}

/// Only whole seconds count, since the file system of a node may keep no more.
fn fingerprint(path: &Path, entry: &Entry, attributes: Option<Attributes>) -> u64 {
    let mut facts = Vec::new();
    for name in path.components() {
        facts.extend(name.as_os_str().as_bytes());
        facts.push(0);
    }
    match entry {
        Entry::Dir => facts.push(b'd'),
        Entry::File { chunks, .. } => facts.extend(chunks.as_flattened()),
        Entry::Link(target) => facts.extend(target),
    }
    if let Some(Attributes { mode, modified: (seconds, _), .. }) = attributes {
        facts.extend(mode.to_le_bytes());
        facts.extend(seconds.to_le_bytes());
    }
    u64::from_le_bytes(chunk::hash(&facts).as_chunks().0[0])
}
