//! Keeps what a run has written to a named file before its cluster was restored.
//!
//! The run may have finished after the snapshot. It runs again, and may not get the same result, as when it has
//! consumed its input. Appending instead would leave its rows in the file twice.

use std::fs::{self, File};
use std::io;

/// Copies a file that is not empty to `.NAME.before-INCARNATION`, unless an earlier attempt has done so.
///
/// The copy is hidden, so that a pattern such as `part-*` does not match it too.
pub(super) fn keep_copy(name: &str, incarnation: &str) -> io::Result<()> {
    let (dir, file) = name.split_at(name.rfind('/').map_or(0, |at| at + 1));
    let copy = format!("{dir}.{file}.before-{incarnation}");
    let has_content = fs::metadata(name).is_ok_and(|meta| meta.is_file() && meta.len() > 0);
    // A name such as `/dev/stdout` may lead to a file too.
    let is_descriptor = ["/dev/std", "/dev/fd/", "/proc/"].iter().any(|dir| name.starts_with(dir));
    if !has_content || is_descriptor || fs::exists(&copy)? {
        return Ok(());
    }

    // Renaming the file itself would lose its links and its mode. An interrupted copy must not count.
    let part = format!("{copy}.{}", uuid::Uuid::new_v4());
    let copied = fs::copy(name, &part)
        .and_then(|_| File::open(&part)?.sync_all())
        .and_then(|()| fs::rename(&part, &copy));
    copied.map_err(|error| {
        let _ = fs::remove_file(&part);
        io::Error::other(format!(
            "cannot keep its content from before the restore in `{copy}`: {error}"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_attempt_leaves_the_copy_alone() {
        let dir = tempfile::tempdir().unwrap();
        let name = dir.path().join("out").display().to_string();
        keep_copy(&name, "2").unwrap();
        for content in ["", "finished", "torn"] {
            fs::write(&name, content).unwrap();
            keep_copy(&name, "2").unwrap();
        }
        assert_eq!(fs::read_to_string(dir.path().join(".out.before-2")).unwrap(), "finished");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
    }
}
