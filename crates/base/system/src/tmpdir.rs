//! Chooses and makes the `TMPDIR` of a batch job. The caller runs as the job's user.
//!
//! Scripts say `cd $TMPDIR; …; rm -rf *`. So the directory must exist, and unless the user has
//! chosen it, it must never be one that is shared, such as `/tmp` itself.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};

/// The later ones are for a `/tmp` that is full, read-only or missing.
const PARENTS: [&str; 3] = ["/tmp", "/var/tmp", "/dev/shm"];
const PREFIX: &str = "windlass-job-";

/// Where the private directory with this id may be. The paths are short, since that of a socket
/// in it is limited to 107 bytes.
pub fn private_paths(id: u64) -> [PathBuf; 3] {
    PARENTS.map(|parent| Path::new(parent).join(format!("{PREFIX}{id:016x}")))
}

/// Whether a path is in the private directory of any job.
pub fn is_private(path: &Path) -> bool {
    let mut below = PARENTS.iter().filter_map(|parent| path.strip_prefix(parent).ok());
    below.any(|rest| rest.to_string_lossy().starts_with(PREFIX))
}

/// Makes the private directory with this id, unless it exists, and returns its path.
pub fn make_private(id: u64) -> io::Result<PathBuf> {
    let user = rustix::process::geteuid().as_raw();
    let mut reasons = Vec::new();
    for path in private_paths(id) {
        let made = DirBuilder::new().mode(0o700).create(&path);
        // Another user may have taken the name.
        if fs::symlink_metadata(&path).is_ok_and(|found| found.is_dir() && found.uid() == user) {
            return Ok(path);
        }
        if let Err(error) = made {
            reasons.push(format!("`{}`: {error}", path.display()));
        }
    }
    Err(io::Error::other(format!("cannot make a TMPDIR: {}", reasons.join("; "))))
}

/// Makes a directory that the user has named, unless it exists, and checks that it is writable.
pub fn make_named(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    Ok(access(path, Access::WRITE_OK | Access::EXEC_OK)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_in_place_of_the_private_directory_is_not_followed() {
        let target = tempfile::tempdir().unwrap();
        let id = crate::now_us() ^ (u64::from(std::process::id()) << 40);
        let [first, ..] = private_paths(id);
        std::os::unix::fs::symlink(target.path(), &first).unwrap();

        let made = make_private(id).unwrap();
        fs::remove_file(&first).unwrap();
        fs::remove_dir(&made).unwrap();
        assert!(made != first && is_private(&made.join("below")) && !is_private(target.path()));
    }

    #[test]
    fn a_file_or_an_empty_name_is_no_directory() {
        assert!(make_named(Path::new("")).is_err() && make_named(Path::new("/bin/sh")).is_err());
    }
}
