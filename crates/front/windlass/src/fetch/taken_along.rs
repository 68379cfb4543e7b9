//! Recognizes the outputs of earlier runs that an upload such as `.` has taken along, and that come back untouched.
//!
//! They would pass for results of the new run. The submission decides which files these are, so that a later download
//! finds the same, wherever it writes to and whatever has been deleted here since.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use files::{FileVersion, Original, Tree};
use serde::{Deserialize, Serialize};

use super::get;
use super::origins::Origins;

/// The uploaded files that were as a download had left them, by their paths in the task.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct TakenAlong(BTreeMap<String, Output>);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Output {
    content: u64,
    /// With nanoseconds, since a short task may write the same bytes again within a second.
    modified: (i64, u32),
}

impl TakenAlong {
    /// Notes those of the `uploaded` files that downloads from `directory` have written.
    pub(super) fn add(&mut self, directory: &Path, uploaded: &[&Original]) {
        if uploaded.is_empty() {
            return;
        }

        let places = BTreeSet::from_iter(uploaded.iter().map(|one| one.version.place));
        let fetched = Origins::times_of_fetched(directory, &places);
        for one in uploaded {
            if let Some(&modified) = fetched.get(&one.version.place) {
                self.0.insert(one.path.clone(), Output { content: one.version.content, modified });
            }
        }
    }

    /// Those that are untouched in `all`, and that the path or pattern `text` names. `uploads` are paths in the task.
    ///
    /// A file is an input if an upload names it, its directory, or a directory that `text` names too.
    pub(super) fn among<'a>(&self, all: &'a Tree, text: &str, uploads: &[PathBuf]) -> Vec<&'a str> {
        // Whoever asks for the whole directory wants its inputs too.
        if self.0.is_empty() || text.is_empty() {
            return Vec::new();
        }
        let Some(is_named) = get::matcher(text) else { return Vec::new() };

        let is_input = |path: &Path| {
            let mut around = uploads.iter().filter(|to| !to.is_empty() && path.starts_with(to));
            around.any(|to| {
                path.parent() == Some(to.as_path()) || is_named(to.as_os_str().as_encoded_bytes())
            })
        };
        let mut found = Vec::new();
        for (bytes, entry) in all.entries() {
            let Ok(path) = str::from_utf8(bytes) else { continue };
            let Some(output) = self.0.get(path) else { continue };
            let is_untouched = !all.is_written(bytes)
                && all.modified(bytes) == Some(output.modified)
                && FileVersion::of(Path::new(path), entry).content == output.content;
            if is_untouched && is_named(bytes) && !is_input(Path::new(path)) {
                found.push(path);
            }
        }
        found
    }
}
