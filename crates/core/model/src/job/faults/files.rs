//! Faults in the uploads and the artifacts of a task.

use super::Faults;
use crate::job::{TaskFiles, TaskSpec, Upload, normal_path};

/// The longest path of Linux, in bytes.
const PATH_BYTES_MAX: usize = 4095;

impl Faults {
    pub(super) fn files(&mut self, task: &TaskSpec) {
        let Some(TaskFiles { uploads, artifacts, .. }) = task.files.get() else { return };
        for (field, count) in [("files", uploads.len()), ("artifacts", artifacts.len())] {
            self.check(
                count <= TaskFiles::ENTRIES_MAX,
                field,
                "has more than 1,000 entries; name their directory",
            );
        }
        for Upload { path, tree, attributes } in uploads.iter().take(TaskFiles::ENTRIES_MAX) {
            self.check(path.len() <= 2 * PATH_BYTES_MAX, "files", "has a path that is too long");
            let is_whole = tree.is_some() || attributes.is_none();
            self.check(is_whole, "files", "has `attributes` without a `tree`");
            if tree.is_none()
                && let Err(invalid) = Upload::parts(path)
            {
                self.add("files", &invalid.to_string());
            }
        }
        for (at, path) in artifacts.iter().enumerate().take(TaskFiles::ENTRIES_MAX) {
            if path.is_empty() || path.len() > PATH_BYTES_MAX || normal_path(path).is_none() {
                self.add(
                    task.files.artifact_field(at),
                    &format!("`{path}` is not a path within the task's directory"),
                );
            }
        }
    }
}
