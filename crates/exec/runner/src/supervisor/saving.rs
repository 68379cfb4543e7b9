//! How and where a task saves its checkpoints, and when it has last done so.
//!
//! This must never read a file of the task, or follow a link.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use model::Checkpoint;
use proto::job::Task;
use proto::supervisor::Staged;

/// How many entries are looked at. No checkpoint can have more.
const VISITED_MAX: usize = 200_000;

#[derive(Debug)]
pub(super) struct Saving {
    pub(super) checkpoint: Checkpoint,
    /// The exit codes that mean the same as 0.
    pub(super) success_codes: Vec<u8>,
    dir: PathBuf,
}

impl Saving {
    /// `None` for a task without checkpoints.
    pub(super) fn of(spec: &Task, staged: &Staged) -> Option<Saving> {
        Some(Saving {
            checkpoint: Checkpoint::from(spec.checkpoint.as_deref()?),
            success_codes: spec.success_codes.clone(),
            dir: PathBuf::from(&staged.checkpoint_dir),
        })
    }

    /// When a file in the directory has last changed, in Unix microseconds. This blocks.
    ///
    /// A removal does not count: a task that cleans up when it has finished would start anew without end.
    pub(super) fn written_us(&self) -> Option<u64> {
        let mut latest = None;
        let mut dirs = vec![self.dir.clone()];
        let mut visited = 0;
        while let Some(dir) = dirs.pop() {
            let entries = fs::read_dir(dir).into_iter().flatten().flatten();
            for entry in entries.take(VISITED_MAX - visited) {
                visited += 1;
                let Ok(found) = entry.metadata() else { continue };
                // The time of a private directory in a container has to stand for its files.
                if found.is_dir() && fs::read_dir(entry.path()).is_ok() {
                    dirs.push(entry.path());
                } else {
                    let seconds_us = found.ctime().unsigned_abs().saturating_mul(1_000_000);
                    let at_us = seconds_us.saturating_add(found.ctime_nsec().unsigned_abs() / 1000);
                    latest = latest.max(Some(at_us));
                }
            }
        }
        latest
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervisor::clock;

    #[test]
    fn a_file_counts_as_written_but_its_removal_does_not() {
        let dir = tempfile::tempdir().unwrap();
        let saving = Saving {
            checkpoint: Checkpoint::default(),
            success_codes: Vec::new(),
            dir: dir.path().to_owned(),
        };
        fs::create_dir(dir.path().join("deep")).unwrap();
        let before_us = clock::file_us();
        fs::write(dir.path().join("deep/state"), "1").unwrap();
        assert!(saving.written_us() >= Some(before_us));

        fs::remove_file(dir.path().join("deep/state")).unwrap();
        assert_eq!(saving.written_us(), None);
    }
}
