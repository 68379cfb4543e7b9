//! Keeps elements whose files go into one directory from overwriting each other's.

use std::collections::{HashMap, HashSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use files::{Entry, Error, Tree};
use proto::api::ElementArtifacts;

use crate::failure::Failure;
use crate::show::out;

/// The files that have been written.
#[derive(Default)]
pub(crate) struct InPlace(Mutex<Written>);

#[derive(Default)]
struct Written {
    /// Each with the id of its element.
    files: HashMap<PathBuf, (String, Entry)>,
    /// What is said about the first file that two elements have.
    first_conflict: Option<String>,
    conflicts: u64,
}

impl InPlace {
    /// Leaves out the elements that have not succeeded. Half a result must not look like one, or replace its input.
    /// Returns whether any of them has files.
    pub(crate) fn drop_unsuccessful(elements: &mut Vec<ElementArtifacts>) -> bool {
        let dropped =
            elements.extract_if(.., |element| element.is_in_place && element.is_unsuccessful);
        let dropped = Vec::from_iter(dropped.filter(super::has_files));
        if let Some(ElementArtifacts { id, .. }) = dropped.first() {
            let more = if dropped.len() > 1 {
                format!(" and {} more", dropped.len() - 1)
            } else {
                String::new()
            };
            out::note(format!(
                "the files of `{id}`{more} are not fetched, for lack of success; `windlass artifact get '{id}' --to DIR` does"
            ));
        }
        !dropped.is_empty()
    }

    /// The part of an element's tree that replaces no other file of another element.
    pub(crate) fn claim(&self, element: &str, dir: &Path, tree: Tree) -> Result<Tree, Error> {
        let mut written = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut taken = HashSet::new();
        for (path, entry) in tree.entries().filter(|(_, entry)| **entry != Entry::Dir) {
            let here = dir.join(OsStr::from_bytes(path));
            let (other, known) =
                written.files.entry(here).or_insert_with(|| (element.to_owned(), entry.clone()));
            if known != entry {
                let path_text = String::from_utf8_lossy(path);
                let conflict = format!("`{other}` and `{element}` have both written `{path_text}`");
                written.first_conflict.get_or_insert(conflict);
                written.conflicts += 1;
                taken.insert(path);
            }
        }
        tree.filter(|path| !taken.contains(path))
    }

    /// Fails if a file of the run was not written.
    pub(crate) fn finish(&self, id: &str) -> Result<(), Failure> {
        let written = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(conflict) = &written.first_conflict else { return Ok(()) };
        let count = super::count_files(written.conflicts);
        Err(Failure::new(format!(
            "{conflict}; only the first is fetched, which leaves out {count}"
        ))
        .hint(format!("`windlass artifact get '{id}' --by-index` gives each element a directory")))
    }
}
