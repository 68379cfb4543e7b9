//! Finds what a download leaves of earlier runs among its own files. It never deletes anything.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use files::Tree;

use crate::failure::Failure;
use crate::show::out;

/// How many are named, and how many are looked for.
const NAMED_MAX: usize = 5;
const FOUND_MAX: usize = 10_000;

#[derive(Default)]
pub(super) struct Leftovers {
    paths: BTreeSet<PathBuf>,
    has_deleted_upload: bool,
    /// By the directory that holds their numbered directories.
    sweeps: BTreeMap<PathBuf, Numbered>,
}

#[derive(Default)]
struct Numbered {
    indices: BTreeSet<u32>,
    /// A file of an element, by which the directories of a sweep differ from other numbered ones.
    sample: PathBuf,
    replaces: bool,
}

impl Leftovers {
    /// Notes what is in `local`, but not in the directory `named` of `all`.
    pub(super) fn compare(
        &mut self,
        local: &Path,
        named: &Path,
        all: &Tree,
        was_uploaded: &dyn Fn(&Path) -> bool,
    ) {
        for entry in fs::read_dir(local).into_iter().flatten().flatten() {
            if self.paths.len() >= FOUND_MAX {
                return;
            }
            let here = entry.path();
            let there = named.join(entry.file_name());
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                self.compare(&here, &there, all, was_uploaded);
            } else if all.get(there.as_os_str().as_bytes()).is_none() {
                self.has_deleted_upload |= was_uploaded(&here);
                self.paths.insert(here);
            }
        }
    }

    /// Notes that the file `sample` goes to `dir`, which may be named after the index.
    pub(super) fn note_element(&mut self, dir: &Path, index: u32, sample: &Path) {
        let Some(parent) = dir.parent() else { return };
        if dir.ends_with(index.to_string()) {
            let sweep = self.sweeps.entry(Path::new(".").join(parent)).or_default();
            sweep.indices.insert(index);
            sweep.replaces |= dir.join(sample).exists();
            sample.clone_into(&mut sweep.sample);
        }
    }

    /// Names them. Fails if they would pass for results of a run with so many elements.
    pub(super) fn finish(&mut self, id: &str, elements: u64) -> Result<(), Failure> {
        let mut is_mixed = self.has_deleted_upload;
        for (parent, sweep) in &self.sweeps {
            // After a download of some elements, the other directories may well be of this run.
            if sweep.indices.len() as u64 != elements {
                continue;
            }
            // A sweep that starts further on, or replaces nothing, adds to the earlier one.
            let starts_anew =
                sweep.replaces && sweep.indices.first().is_some_and(|first| *first <= 1);
            for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
                let index = entry.file_name().to_str().and_then(|name| name.parse::<u32>().ok());
                let is_other = index.is_some_and(|index| !sweep.indices.contains(&index));
                if is_other && entry.path().join(&sweep.sample).exists() {
                    is_mixed |= starts_anew;
                    self.paths.insert(entry.path());
                }
            }
        }
        if self.paths.is_empty() {
            return Ok(());
        }

        let quoted =
            |path: &PathBuf| format!("`{}`", path.strip_prefix(".").unwrap_or(path).display());
        let names = Vec::from_iter(self.paths.iter().take(NAMED_MAX).map(quoted)).join(", ");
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
}
