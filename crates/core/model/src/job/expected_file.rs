//! A file that a command names, as its submitter has it.
//!
//! Without a shared disk, a node may have an old copy of the working directory, and would silently run other code.
//! This is only a precaution: a node of an earlier release starts the task without it, so it needs no level.

use super::JobSpec;

/// A file in the working directory. A node that has had another content there since before the submission does not
/// start the task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectedFile {
    /// Relative to the working directory.
    pub path: String,
    /// What [`ExpectedFile::digest_with`] makes of its content.
    pub digest: u64,
    /// A file that was changed at this time or later may differ, as after an edit on a shared disk.
    pub since_ms: u64,
}

impl ExpectedFile {
    /// The most files of a task. Every attempt reads them.
    pub const COUNT_MAX: usize = 4;
    /// The maximum size of each.
    pub const BYTES_MAX: usize = 64 << 10;
    /// The maximum length of a path.
    pub const PATH_BYTES_MAX: usize = 255;
    /// The digest of no bytes.
    pub const EMPTY: u64 = 0xcbf2_9ce4_8422_2325;

    /// The digest after further bytes. It is FNV-1a, since a new process may neither allocate nor panic before it
    /// executes its program, and nobody gains from a collision.
    pub fn digest_with(digest: u64, bytes: &[u8]) -> u64 {
        let add =
            |digest: u64, byte: &u8| (digest ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        bytes.iter().fold(digest, add)
    }
}

impl JobSpec {
    /// Whether any of its tasks expects files.
    pub fn has_expected_files(&self) -> bool {
        self.tasks.iter().any(|task| !task.process.expected_files.is_empty())
    }

    /// Lets its tasks start whatever their files are.
    pub fn remove_expected_files(&mut self) {
        for task in self.tasks.iter_mut().filter(|task| !task.process.expected_files.is_empty()) {
            task.process.expected_files.clear();
        }
    }
}
