//! Finds what a download leaves of earlier runs among its own files. It never deletes anything.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use files::{Entry, Tree};

use super::origins::{Maker, Origins};
use crate::failure::Failure;
use crate::show::out;

/// How many are named, and how many are looked for.
const NAMED_MAX: usize = 5;
const FOUND_MAX: usize = 10_000;
/// How many names are looked for in each numbered directory.
const SAMPLES_MAX: usize = 100;

pub(super) struct Leftovers {
    origins: Origins,
    /// Each with whether it would pass for a result.
    paths: BTreeMap<PathBuf, bool>,
    /// By the directory that holds their numbered directories.
    sweeps: BTreeMap<PathBuf, Numbered>,
}

#[derive(Default)]
struct Numbered {
    indices: BTreeSet<u32>,
    /// Names in the directories of its elements, by which those differ from other numbered ones.
    samples: BTreeSet<PathBuf>,
    /// Whether its elements have items, so that an index means something else in each run.
    has_items: bool,
    replaces: bool,
}

impl Numbered {
    /// Whether it takes the place of an earlier sweep. Otherwise it adds to that, or repeats chosen elements.
    fn starts_anew(&self) -> bool {
        let (Some(&first), Some(&last)) = (self.indices.first(), self.indices.last()) else {
            return false;
        };
        let is_range = first < last && (last - first) as usize == self.indices.len() - 1;
        self.replaces && first <= 1 && (is_range || self.has_items)
    }
}

impl Leftovers {
    pub(super) fn new(origins: Origins) -> Leftovers {
        Leftovers { origins, paths: BTreeMap::new(), sweeps: BTreeMap::new() }
    }

    pub(super) fn origins(&self) -> &Origins {
        &self.origins
    }

    /// Notes what is in `local`, but not in the directory `named` of `all`. `inputs` are the paths in the task
    /// that the user has uploaded on purpose.
    pub(super) fn compare(
        &mut self,
        local: &Path,
        named: &Path,
        all: &Tree,
        inputs: &[PathBuf],
        was_uploaded: &dyn Fn(&Path) -> bool,
    ) {
        for entry in fs::read_dir(local).into_iter().flatten().flatten() {
            if self.paths.len() >= FOUND_MAX {
                return;
            }
            let here = entry.path();
            let there = named.join(entry.file_name());
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                self.compare(&here, &there, all, inputs, was_uploaded);
            } else if all.get(there.as_os_str().as_bytes()).is_none() {
                let is_input = inputs.iter().any(|input| there.starts_with(input))
                    && !self.origins.was_fetched(&here);
                let is_result = !is_input && was_uploaded(&here);
                *self.paths.entry(here).or_default() |= is_result;
            }
        }
    }

    /// Notes what earlier downloads have left of a path or pattern, as [`Origins::remaining`] finds it.
    pub(super) fn compare_with_earlier(
        &mut self,
        local: &Path,
        text: &str,
        all: &Tree,
        originals: &BTreeSet<u64>,
    ) {
        for (path, is_result) in self.origins.remaining(local, text, all, originals) {
            *self.paths.entry(path).or_default() |= is_result;
        }
    }

    /// Notes that `tree` is written to `dir`.
    pub(super) fn note_brought(&mut self, dir: &Path, tree: &Tree, maker: Maker) {
        self.origins.note_brought(dir, tree, maker);
    }

    /// Notes that the `tree` of an element goes to `dir`, which may be named after the index.
    pub(super) fn note_element(&mut self, dir: &Path, index: u32, has_item: bool, tree: &Tree) {
        let Some(parent) = dir.parent() else { return };
        if !dir.ends_with(index.to_string()) {
            return;
        }

        let sweep = self.sweeps.entry(Path::new(".").join(parent)).or_default();
        sweep.indices.insert(index);
        sweep.has_items |= has_item;
        for (path, _) in tree.entries().filter(|(_, entry)| **entry != Entry::Dir) {
            let path = Path::new(OsStr::from_bytes(path));
            // A file that is replaced tells most, so there is always room for the first.
            let is_first_replaced = !sweep.replaces && dir.join(path).exists();
            sweep.replaces |= is_first_replaced;
            if is_first_replaced || sweep.samples.len() < SAMPLES_MAX {
                sweep.samples.extend(path.iter().next().map(PathBuf::from));
            }
        }
    }

    /// Names them. Fails if they would pass for results of a run with so many elements.
    pub(super) fn finish(&mut self, id: &str, elements: u64) -> Result<(), Failure> {
        self.find_larger_sweeps(elements);
        // Another element or another `--get` may have brought what one lacks.
        self.paths.retain(|path, _| !self.origins.is_brought(path));
        let is_mixed = self.paths.values().any(|is_result| *is_result);
        self.origins.write(is_mixed);

        // A failure names only what has to go.
        self.paths.retain(|_, is_result| *is_result == is_mixed);
        if self.paths.is_empty() {
            return Ok(());
        }

        let quoted =
            |path: &PathBuf| format!("`{}`", path.strip_prefix(".").unwrap_or(path).display());
        let names = Vec::from_iter(self.paths.keys().take(NAMED_MAX).map(quoted)).join(", ");
        let more = if self.paths.len() > NAMED_MAX { " and more" } else { "" };
        let text = format!("among the fetched files, but not from `{id}`: {names}{more}");
        if is_mixed {
            return Err(Failure::new(text).hint(format!(
                "delete them, or get a clean copy with `windlass artifact get '{id}' --to DIR`"
            )));
        }
        out::note(text);
        Ok(())
    }

    /// Notes the numbered directories that belong to none of so many elements.
    fn find_larger_sweeps(&mut self, elements: u64) {
        let replaced = self.origins.replaced_runs();
        for (parent, sweep) in &self.sweeps {
            // After a download of some elements, the other directories may well be of this run.
            if sweep.indices.len() as u64 != elements {
                continue;
            }
            for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
                let index = entry.file_name().to_str().and_then(|name| name.parse::<u32>().ok());
                let Some(index) = index.filter(|index| !sweep.indices.contains(index)) else {
                    continue;
                };

                let dir = entry.path();
                let is_alike = sweep.samples.iter().any(|name| dir.join(name).exists());
                // Files with other names may be those of another stage, unless this run replaces theirs.
                let runs = self.origins.runs_in(&dir, index);
                if is_alike || !runs.is_disjoint(&replaced) {
                    self.paths.insert(dir, sweep.starts_anew());
                } else if !runs.is_empty() {
                    self.paths.entry(dir).or_default();
                }
            }
        }
    }
}
