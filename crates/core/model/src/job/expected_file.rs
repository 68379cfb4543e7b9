//! A file that a command names, as its submitter has it.
//!
//! Without a shared disk, a node may have an old copy of the working directory, and would silently run other code.
//! This is only a precaution: a node of an earlier release starts the task without it, so the task needs no level.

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
    /// Whether it expects files. Only its first task can.
    pub fn has_expected_files(&self) -> bool {
        self.tasks.first().is_some_and(|task| !task.process.expected_files.is_empty())
    }

    /// Takes them out. They describe one submission, so they travel beside the job, and a repeated submission has the
    /// same job.
    pub fn take_expected_files(&mut self) -> Vec<ExpectedFile> {
        if !self.has_expected_files() {
            return Vec::new();
        }
        std::mem::take(&mut self.tasks[0].process.expected_files)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TaskSpec;

    #[test]
    fn a_job_needs_a_level_only_while_it_has_them() {
        let plain =
            JobSpec { tasks: vec![TaskSpec::new(vec!["true".to_owned()])], ..JobSpec::default() };
        let file = ExpectedFile { path: "crunch".to_owned(), digest: 1, since_ms: 2 };
        let mut job = plain.clone();
        job.tasks[0].process.expected_files.push(file.clone());
        assert!(job.level() > plain.level());

        assert_eq!(job.take_expected_files(), [file]);
        assert_eq!(job, plain);
    }
}
