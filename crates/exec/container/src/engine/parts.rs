//! Prepares the parts of an attempt's directory that its container mounts.
//!
//! It must only be called for a task of the node's own user, whose directory nobody else can change.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown};
use std::path::{Path, PathBuf};

use model::NotStarted;

use crate::launch::{Task, cannot};

/// Makes the parts that are missing, as directories, and opens all of them to the container's user.
pub(super) fn prepare(task: &Task) -> Result<(), NotStarted> {
    let uid = task.container.user.split(':').next().and_then(|user| user.parse().ok());
    for volume in &task.container.volumes {
        let Some(part) = volume.part() else { continue };
        let opened = make(Path::new(&task.launch.work_dir), part).and_then(|path| open(path, uid));
        opened.map_err(cannot(format!("mount `{}`", volume.source)))?;
    }
    Ok(())
}

/// The engine would follow a link, and an earlier task may have left one among its artifacts.
fn make(work_dir: &Path, part: &str) -> io::Result<PathBuf> {
    let mut path = work_dir.to_owned();
    for name in Path::new(part) {
        path.push(name);
        match fs::symlink_metadata(&path) {
            Ok(found) if found.is_symlink() => return Err(io::Error::other("it is a link")),
            Err(error) if error.kind() == io::ErrorKind::NotFound => fs::create_dir(&path)?,
            found => _ = found?,
        }
    }
    Ok(path)
}

/// The user of an image is not known here, so everybody gets the rights of the owner, except for
/// private files. The directory of the attempt keeps the other users of the node out.
fn open(top: PathBuf, uid: Option<u32>) -> io::Result<()> {
    let mut paths = vec![top];
    while let Some(path) = paths.pop() {
        let found = fs::symlink_metadata(&path)?;
        if found.is_dir() || found.is_file() && found.mode() & 0o004 != 0 {
            fs::set_permissions(&path, Permissions::from_mode((found.mode() >> 6 & 0o7) * 0o111))?;
        } else if found.is_file() {
            // Only root can give a file away.
            let _ = lchown(&path, uid, None);
        }
        if found.is_dir() {
            for entry in fs::read_dir(&path)? {
                paths.push(entry?.path());
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_is_opened_but_no_link_is_followed() {
        let dir = tempfile::tempdir().unwrap();
        let path = make(dir.path(), "a/b").unwrap();
        for (name, mode) in [("a/b/public", 0o644), ("a/b/private", 0o600), ("beside", 0o644)] {
            fs::write(dir.path().join(name), "").unwrap();
            fs::set_permissions(dir.path().join(name), Permissions::from_mode(mode)).unwrap();
        }
        std::os::unix::fs::symlink("../..", path.join("up")).unwrap();
        open(path, None).unwrap();
        let mode = |name| fs::metadata(dir.path().join(name)).unwrap().mode() & 0o777;
        let modes = ["a/b", "a/b/public", "a/b/private", "beside"].map(mode);
        assert_eq!(modes, [0o777, 0o666, 0o600, 0o644]);
        assert!(make(dir.path(), "a/b/up/beside").is_err());
    }
}
