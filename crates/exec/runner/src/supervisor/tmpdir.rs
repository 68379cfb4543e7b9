//! Removes the private `TMPDIR` of a batch job, which its prologue or one of its steps has made.
//!
//! Only an empty directory is removed. A later job or the user may still want what a job has left
//! there, as they would in `/tmp`.

use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;

use model::job::slurm::TMPDIR_ID;
use proto::job::{Task, Variable};

use crate::user::User;

/// The private directory of one attempt.
#[derive(Debug)]
pub(super) struct Tmpdir {
    id: u64,
    uid: u32,
    /// Whether the attempt runs the script, and does not only hold a further node of the job.
    runs_script: bool,
}

impl Tmpdir {
    /// `None` if the task is no part of a batch job.
    pub(super) fn of(spec: &mut Task, runs_script: bool, user: &User) -> Option<Tmpdir> {
        let given = spec.env.iter().find(|variable| variable.name == TMPDIR_ID);
        let id = match given.and_then(|variable| variable.value.parse().ok()) {
            Some(id) => id,
            // An older leader names no directory.
            None if runs_script => {
                let (_, id) = uuid::Uuid::new_v4().as_u64_pair();
                spec.env.push(Variable { name: TMPDIR_ID.to_owned(), value: id.to_string() });
                id
            }
            None => return None,
        };
        Some(Tmpdir { id, uid: user.uid, runs_script })
    }

    /// Removes it if it is empty. The processes of the attempt must have ended.
    pub(super) fn remove(&self) {
        for path in system::tmpdir::private_paths(self.id) {
            let is_own = fs::symlink_metadata(&path)
                .is_ok_and(|found| found.is_dir() && found.uid() == self.uid);
            if is_own && (self.runs_script || !is_used_by_script(&path)) {
                let _ = fs::remove_dir(&path);
            }
        }
    }
}

/// Nodes on one machine share the directory, and the script may outlast the other members. It holds a lock.
fn is_used_by_script(path: &Path) -> bool {
    let flags = libc::O_DIRECTORY | libc::O_NOFOLLOW;
    File::options()
        .read(true)
        .custom_flags(flags)
        .open(path)
        .is_ok_and(|dir| dir.try_lock().is_err())
}
