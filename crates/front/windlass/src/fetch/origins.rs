//! Remembers which run each downloaded file stems from.
//!
//! Names cannot tell an old result from an input, or from a file of the user that matches the same pattern. A file
//! that no download has written, or that was changed since, must never count as a result.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use files::{Entry, FileVersion, Tree};
use model::job::sweep::is_pattern;
use proto::api::RunSummary;
use serde::{Deserialize, Serialize};

use super::{get, record};

/// How many files are remembered for one directory; those of the latest runs.
const FILES_MAX: usize = 50_000;
/// How many of them one download compares. Each element may look at all of them.
const COMPARISONS_MAX: usize = 5_000_000;

/// The files that downloads from one directory have written, by their absolute paths.
pub(super) struct Origins {
    directory: PathBuf,
    run: Run,
    earlier: BTreeMap<String, Origin>,
    /// Those of this download.
    brought: BTreeMap<String, Maker>,
    comparisons_left: usize,
}

/// The files that are as the downloads of other runs have left them.
pub(super) struct OfOtherRuns {
    directory: PathBuf,
    paths: BTreeSet<PathBuf>,
}

impl OfOtherRuns {
    /// Whether one of them is at this path, or below it.
    pub(super) fn has_any_at(&self, path: &Path) -> bool {
        let absolute: PathBuf = self.directory.join(path).components().collect();
        self.paths.range(absolute.clone()..).next().is_some_and(|next| next.starts_with(&absolute))
    }
}

/// The time of submission tells the runs of different clusters apart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Run {
    submitted_ms: u64,
    number: u64,
}

/// The element that has left a file.
#[derive(Clone, Copy)]
pub(super) struct Maker {
    pub(super) has_succeeded: bool,
    pub(super) index: Option<u32>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
struct Origin {
    run: Run,
    has_succeeded: bool,
    /// That of its element, by which its numbered directory differs from one that the user has named `2024`.
    index: Option<u32>,
    stamp: Stamp,
}

/// The size of a file, and the seconds and nanoseconds of its modification.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Stamp(u64, i64, i64);

impl Origins {
    /// For a download of `run` whose relative paths start in `directory`, which is absolute.
    pub(super) fn read(directory: PathBuf, run: &RunSummary) -> Origins {
        Origins {
            earlier: Origins::recorded(&directory),
            directory,
            run: Run { submitted_ms: run.submitted_ms, number: run.run },
            brought: BTreeMap::new(),
            comparisons_left: COMPARISONS_MAX,
        }
    }

    /// The files of other runs that `text` names and `all` lacks, each with whether it would pass for a result.
    /// `local` is where a path arrives, or the directory in which a pattern starts.
    ///
    /// They pass for results if the element brings only new versions of files of the same run, or nothing. An element
    /// that brings anything else adds to a collection. The `originals` of its upload, such as a `.gitkeep`, do not count.
    pub(super) fn remaining(
        &mut self,
        local: &Path,
        text: &str,
        all: &Tree,
        originals: &BTreeSet<u64>,
    ) -> Vec<(PathBuf, bool)> {
        if self.earlier.is_empty() {
            return Vec::new();
        }
        let (Some(top), Some(is_named)) = (self.key(local), get::matcher(text)) else {
            return Vec::new();
        };

        // A path is `here` and a rest on this machine, and `there` and the same rest in the task.
        let (here, there) = if is_pattern(text) { (format!("{top}/"), "") } else { (top, text) };
        let fixed = text[there.len()..].split(['*', '?', '[', '{', '\\']).next();
        let start = format!("{here}{}", fixed.unwrap_or_default());

        let mut replaced = BTreeSet::new();
        for (path, _) in
            all.entries().filter(|(path, entry)| **entry != Entry::Dir && is_named(path))
        {
            if all.is_original(path, originals) {
                continue;
            }
            let rest = String::from_utf8_lossy(path.get(there.len()..).unwrap_or_default());
            replaced.insert(self.earlier.get(&format!("{here}{rest}")).map(|origin| origin.run));
        }

        let mut remaining = Vec::new();
        for (key, origin) in self.earlier.range(start.clone()..) {
            if !key.starts_with(&start) || self.comparisons_left == 0 {
                break;
            }
            self.comparisons_left -= 1;

            let rest = &key[here.len()..];
            let path = format!("{there}{rest}");
            let is_lacking = is_named(path.as_bytes()) && all.get(path.as_bytes()).is_none();
            if !is_lacking || origin.run == self.run || Stamp::of(key) != Some(origin.stamp) {
                continue;
            }

            // What only a failure leaves, such as the log of a crash, is no result.
            let is_result = origin.has_succeeded || !replaced.is_empty();
            let is_repeated = replaced.iter().all(|run| *run == Some(origin.run));
            let shown = local.join(rest.trim_start_matches('/'));
            remaining.push((shown.components().collect(), is_result && is_repeated));
        }
        remaining
    }

    /// The files of all runs but those that were submitted at these times.
    pub(super) fn of_other_runs(&self, own: &BTreeSet<u64>) -> OfOtherRuns {
        let others = self.earlier.iter().filter(|(key, origin)| {
            !own.contains(&origin.run.submitted_ms) && Stamp::of(key) == Some(origin.stamp)
        });
        let paths = others.map(|(key, _)| PathBuf::from(key)).collect();
        OfOtherRuns { directory: self.directory.clone(), paths }
    }

    /// The other runs of which an element with this index has files in `dir`, as they were fetched.
    pub(super) fn runs_in(&self, dir: &Path, index: u32) -> BTreeSet<Run> {
        let Some(top) = self.key(dir) else { return BTreeSet::new() };
        let start = format!("{top}/");
        let within =
            self.earlier.range(start.clone()..).take_while(|(key, _)| key.starts_with(&start));
        let others = within.filter(|(key, origin)| {
            origin.index == Some(index)
                && origin.run != self.run
                && Stamp::of(key) == Some(origin.stamp)
        });
        others.map(|(_, origin)| origin.run).collect()
    }

    /// The runs whose files this download replaces.
    pub(super) fn replaced_runs(&self) -> BTreeSet<Run> {
        let replaced = self.brought.keys().filter_map(|key| self.earlier.get(key));
        replaced.map(|origin| origin.run).collect()
    }

    /// Whether a file is as an earlier download has left it.
    pub(super) fn was_fetched(&self, path: &Path) -> bool {
        let Some(key) = self.key(path) else { return false };
        self.earlier.get(&key).is_some_and(|origin| Stamp::of(&key) == Some(origin.stamp))
    }

    /// When the files at these `places` were modified, for those that are as a download from `directory` has left them.
    pub(super) fn times_of_fetched(
        directory: &Path,
        places: &BTreeSet<u64>,
    ) -> BTreeMap<u64, (i64, u32)> {
        let mut times = BTreeMap::new();
        for (key, origin) in Origins::recorded(directory) {
            let place = FileVersion::of(Path::new(&key), &Entry::Dir).place;
            if places.contains(&place) && Stamp::of(&key) == Some(origin.stamp) {
                let Stamp(_, seconds, nanoseconds) = origin.stamp;
                times.insert(place, (seconds, nanoseconds as u32));
            }
        }
        times
    }

    /// Notes that this download writes `tree` to `dir`.
    pub(super) fn note_brought(&mut self, dir: &Path, tree: &Tree, maker: Maker) {
        for (path, _) in tree.entries().filter(|(_, entry)| **entry != Entry::Dir) {
            if let Some(key) = self.key(&dir.join(OsStr::from_bytes(path))) {
                self.brought.insert(key, maker);
            }
        }
    }

    pub(super) fn is_brought(&self, path: &Path) -> bool {
        self.key(path).is_some_and(|key| self.brought.contains_key(&key))
    }

    /// Records what this download has written. If that `is_mixed` with old results, the files stay with the run of
    /// those, so that the next download finds the same.
    pub(super) fn write(&self, is_mixed: bool) {
        if self.brought.is_empty() {
            return;
        }

        // Another download may have ended meanwhile.
        let mut all = Origins::recorded(&self.directory);
        for (key, &Maker { has_succeeded, index }) in &self.brought {
            let Some(stamp) = Stamp::of(key) else { continue };
            let run = match self.earlier.get(key) {
                Some(origin) if is_mixed => origin.run,
                _ => self.run,
            };
            all.insert(key.clone(), Origin { run, has_succeeded, index, stamp });
        }

        let mut latest = Vec::from_iter(all);
        latest.sort_by_key(|(_, origin)| Reverse(origin.run));
        latest.truncate(FILES_MAX);
        if let Ok(bytes) = serde_json::to_vec(&latest) {
            record::write_origins(&self.directory, &bytes);
        }
    }

    fn recorded(directory: &Path) -> BTreeMap<String, Origin> {
        let bytes = record::read_origins(directory).unwrap_or_default();
        let list: Vec<(String, Origin)> = serde_json::from_slice(&bytes).unwrap_or_default();
        BTreeMap::from_iter(list)
    }

    /// `None` for a name that is not UTF-8.
    fn key(&self, path: &Path) -> Option<String> {
        let absolute: PathBuf = self.directory.join(path).components().collect();
        absolute.into_os_string().into_string().ok()
    }
}

impl Stamp {
    fn of(path: &str) -> Option<Stamp> {
        let found = Path::new(path).symlink_metadata().ok()?;
        Some(Stamp(found.len(), found.mtime(), found.mtime_nsec()))
    }
}
