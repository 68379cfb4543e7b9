//! Keeps a download from replacing local work, which exists nowhere else.
//!
//! A file that was written here after the submission is kept. For a file that was uploaded from its place, the record of
//! its versions decides instead: a rerun sends the old upload again, so an edit from before its submission counts too.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use files::{Entry, Error, FileVersion, Tree};
use proto::api::{ElementArtifacts, GetRunResponse};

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
    /// When the run was submitted, by the clock of the cluster.
    submitted_ms: u64,
    /// The same by the clock of this machine, if it has submitted the run.
    submitted_here_ms: Option<u64>,
    is_rerun: bool,
    /// The versions of uploaded files that may be replaced.
    known: BTreeSet<FileVersion>,
    /// Two runs of a command that end together would otherwise both find its files unchanged. They have the same first file.
    lock_of_first: OnceLock<Option<File>>,
    /// The same for all runs that replace uploaded files.
    lock_of_uploads: OnceLock<Option<File>>,
    /// Each with whether the element that would have replaced it has not succeeded.
    kept: BTreeMap<PathBuf, bool>,
}

impl Edits {
    pub(super) fn new(destination: &Destination, run: &GetRunResponse) -> Edits {
        let recorded = record::read_versions(&destination.family).unwrap_or_default();
        let summary = run.run.clone().unwrap_or_default();
        Edits {
            family: destination.family.clone(),
            suffix: format!(".run-{}", summary.run),
            submitted_ms: summary.submitted_ms,
            submitted_here_ms: destination.submitted_ms,
            is_rerun: run.rerun_of != 0,
            known: recorded.into_iter().chain(destination.uploaded.iter().copied()).collect(),
            lock_of_first: OnceLock::new(),
            lock_of_uploads: OnceLock::new(),
            kept: BTreeMap::new(),
        }
    }

    /// Gives another name to each file of an element's tree that would replace local work in `dir`.
    pub(super) fn spare(
        &mut self,
        element: &ElementArtifacts,
        dir: &Path,
        tree: Tree,
    ) -> Result<Tree, Error> {
        let mut spared = BTreeSet::new();
        let mut fetched = Vec::new();
        for (path, entry) in tree.entries().filter(|(_, entry)| **entry != Entry::Dir) {
            let here = dir.join(OsStr::from_bytes(path));
            let version = FileVersion::of(&here, entry);
            self.lock_of_first.get_or_init(|| record::lock(&format!("{:x}.lock", version.place)));
            let was_uploaded = self.was_uploaded(version.place);
            if was_uploaded {
                self.lock_of_uploads.get_or_init(|| record::lock("lock"));
                if self.known.insert(version) {
                    fetched.push(version);
                }
            }

            let Ok(local) = here.symlink_metadata() else { continue };
            if local.is_dir() {
                continue;
            }
            let is_same = || FileVersion::read(&here).is_ok_and(|found| found == version);
            let is_replaceable = if element.is_unsuccessful {
                is_same()
            } else if was_uploaded {
                FileVersion::read(&here).is_ok_and(|found| self.known.contains(&found))
            } else {
                !self.is_newer(&local, element, tree.modified(path)) || is_same()
            };
            if !is_replaceable {
                spared.insert(path);
                self.kept.insert(here, element.is_unsuccessful);
            }
        }

        record::add_versions(&self.family, &fetched);
        if spared.is_empty() {
            return Ok(tree);
        }
        tree.with_suffix(&spared, &self.suffix)
    }

    pub(super) fn was_uploaded(&self, place: u64) -> bool {
        let next = self.known.range(FileVersion { place, content: 0 }..).next();
        next.is_some_and(|version| version.place == place)
    }

    /// Whether a local file was written after the work began that has left an artifact, which was `modified` then.
    fn is_newer(
        &self,
        local: &Metadata,
        element: &ElementArtifacts,
        modified: Option<(i64, u32)>,
    ) -> bool {
        // A rerun brings uploads and results from before its own submission.
        let local_modified = (local.mtime(), local.mtime_nsec() as u32);
        if self.is_rerun && modified.is_some_and(|modified| local_modified > modified) {
            return true;
        }

        let is_inherited = self.is_rerun && element.placed_ms < self.submitted_ms;
        let begun_ms = if is_inherited {
            element.placed_ms
        } else {
            self.submitted_here_ms.unwrap_or(self.submitted_ms)
        };
        // Unlike the time of modification, this one is set by a `mv` too, and never by the clock of a node.
        let changed_ms = local.ctime().saturating_mul(1000) + local.ctime_nsec() / 1_000_000;
        changed_ms > begun_ms as i64
    }

    /// Fails if a file was written beside its place. Where failures `are_reported` anyway, their files do not count.
    pub(super) fn finish(&self, are_reported: bool) -> Result<(), Failure> {
        let suffix = &self.suffix;
        for path in self.kept.keys().take(NAMED_MAX) {
            let path = path.strip_prefix(".").unwrap_or(path).display();
            out::note(format!("`{path}` is kept, and that of the run is `{path}{suffix}`"));
        }

        let of_failures = self.kept.values().filter(|is_unsuccessful| **is_unsuccessful).count();
        let (count, which) = if of_failures < self.kept.len() {
            (self.kept.len() - of_failures, "written here in the meantime")
        } else if of_failures > 0 && !are_reported {
            (of_failures, "with what a failure has left")
        } else {
            return Ok(());
        };
        let count = super::count_files(count as u64);
        Err(Failure::new(format!("the run would replace {count} {which}"))
            .hint(format!("merge each `NAME{suffix}` into `NAME`, or move it there")))
    }
}
