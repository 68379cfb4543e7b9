//! Keeps a download from replacing an uploaded file that has been changed here since.
//!
//! Such a change exists nowhere else. What the run or one of its reruns has sent or fetched may be replaced.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use files::{Entry, Error, FileVersion, Tree};

use super::{Destination, record};
use crate::failure::Failure;
use crate::show::out;

/// How many of the files are named.
const NAMED_MAX: usize = 10;

/// The local changes that one download meets.
pub(super) struct Edits {
    family: String,
    /// What the name of a fetched file gets if it is written beside the local one.
    suffix: String,
    /// The versions of uploaded files that may be replaced.
    known: BTreeSet<FileVersion>,
    /// Two runs that end together would otherwise both find the file unchanged.
    lock: OnceLock<Option<File>>,
    kept: BTreeSet<PathBuf>,
}

impl Edits {
    pub(super) fn new(destination: &Destination, run: u64) -> Edits {
        let recorded = record::read_versions(&destination.family).unwrap_or_default();
        Edits {
            family: destination.family.clone(),
            suffix: format!(".run-{run}"),
            known: recorded.into_iter().chain(destination.uploaded.iter().copied()).collect(),
            lock: OnceLock::new(),
            kept: BTreeSet::new(),
        }
    }

    /// Gives another name to each file of the tree that would replace a local change in `dir`.
    pub(super) fn spare(&mut self, dir: &Path, tree: Tree) -> Result<Tree, Error> {
        if self.known.is_empty() {
            return Ok(tree);
        }

        let mut edited = BTreeSet::new();
        let mut fetched = Vec::new();
        for (path, entry) in tree.entries().filter(|(_, entry)| **entry != Entry::Dir) {
            let here = dir.join(OsStr::from_bytes(path));
            let version = FileVersion::of(&here, entry);
            if !self.was_uploaded(version.place) {
                continue;
            }

            self.lock.get_or_init(record::lock);
            if self.known.insert(version) {
                fetched.push(version);
            }
            let is_replaceable = match FileVersion::read(&here) {
                Ok(local) => self.known.contains(&local),
                Err(error) => error.kind() == ErrorKind::NotFound,
            };
            if !is_replaceable {
                edited.insert(path);
                self.kept.insert(here);
            }
        }
        record::add_versions(&self.family, &fetched);
        tree.with_suffix(&edited, &self.suffix)
    }

    fn was_uploaded(&self, place: u64) -> bool {
        let next = self.known.range(FileVersion { place, content: 0 }..).next();
        next.is_some_and(|version| version.place == place)
    }

    /// Fails if a file was written beside its place.
    pub(super) fn finish(&self) -> Result<(), Failure> {
        if self.kept.is_empty() {
            return Ok(());
        }

        let suffix = &self.suffix;
        for path in self.kept.iter().take(NAMED_MAX) {
            let path = path.strip_prefix(".").unwrap_or(path).display();
            out::note(format!("`{path}` is kept, and that of the run is `{path}{suffix}`"));
        }
        let count = super::count_files(self.kept.len() as u64);
        Err(Failure::new(format!("the run would replace {count} changed here since the upload"))
            .hint(format!("merge each `NAME{suffix}` into `NAME`, or move it there")))
    }
}
