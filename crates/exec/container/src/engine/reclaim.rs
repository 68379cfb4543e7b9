//! Lets a node without root read the results and artifacts that other users have written in its containers.
//!
//! The engine hands the directories concerned to the node's user, and sends the content of the files, which are then
//! replaced by copies. It cannot change the owner or the mode of a file in place.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use rustix::process::{getegid, geteuid};
use serde_json::Value;

use super::client::{Engine, Error, escape};
use super::unlock::{DIRECTORIES_MAX, Directory, ROUNDS_MAX, TARGET};

/// The most files that are copied.
const FILES_MAX: usize = 200_000;

/// What other users keep from this one in a tree.
#[derive(Default)]
struct Unreadable {
    /// The directories that cannot be read, or in which one of the files cannot be replaced.
    directories: Vec<Directory>,
    files: BTreeMap<PathBuf, Metadata>,
}

impl Engine {
    /// Makes all files in a directory of an attempt readable for this user, and keeps their modes. The engine is called
    /// only if that is needed. Nothing may run in the directory any more, and only this user may enter its parent.
    pub fn reclaim_tree(&self, top: &Path) -> io::Result<()> {
        if geteuid().is_root() {
            return Ok(());
        }
        let parent = top.parent().unwrap_or(top);
        let device = parent.metadata()?.dev();
        let mut found = Unreadable::find(top, device);
        if found.directories.is_empty() && found.files.is_empty() {
            return Ok(());
        }

        // With a rootless engine, this user is root in containers.
        let is_rootless = self.traits().map_err(io::Error::other)?.is_rootless;
        let owner = if is_rootless { (0, 0) } else { (geteuid().as_raw(), getegid().as_raw()) };
        self.with_parent_mounted(top, owner, |engine, name| {
            for _ in 0..ROUNDS_MAX {
                if found.directories.is_empty() {
                    break;
                }
                engine.set_directories(name, parent, &found.directories, owner)?;
                let previous = std::mem::replace(&mut found, Unreadable::find(top, device));
                if found.directories == previous.directories {
                    break;
                }
            }
            engine.replace_files(name, parent, &found.files)
        })
    }

    /// Fetches them in one archive, since the engine mounts the container for each call.
    fn replace_files(
        &self,
        name: &str,
        parent: &Path,
        files: &BTreeMap<PathBuf, Metadata>,
    ) -> Result<(), Error> {
        let Some(first) = files.keys().next() else { return Ok(()) };
        let has_all = |above: &&Path| files.keys().all(|path| path.starts_with(above));
        let common = first.ancestors().find(has_all).unwrap_or(parent);
        let inside = Path::new(TARGET).join(common.strip_prefix(parent).map_err(io::Error::other)?);
        let request =
            format!("GET /containers/{name}/archive?path={}", escape(&inside.to_string_lossy()));

        let mut archive = tar::Archive::new(self.open(&request, "", &Value::Null)?);
        for entry in archive.entries()? {
            let mut entry = entry?;
            // A name in the archive only selects among the files that were found here.
            let named = common.parent().unwrap_or(common).join(entry.path()?);
            if entry.header().entry_type().is_file()
                && let Some((path, original)) = files.get_key_value(&named)
            {
                replace(path, original, &mut entry)?;
            }
        }
        Ok(())
    }
}

impl Unreadable {
    /// Links and other devices are left alone. So are files with several names, one of which may be outside of the tree.
    fn find(top: &Path, device: u64) -> Unreadable {
        let mut found = Unreadable::default();
        let mut pending = vec![top.to_owned()];
        while found.directories.len() < DIRECTORIES_MAX
            && let Some(path) = pending.pop()
        {
            let Ok(directory) = path.symlink_metadata() else { continue };
            if !directory.is_dir() || directory.dev() != device {
                continue;
            }

            let files_before = found.files.len();
            for entry in fs::read_dir(&path).into_iter().flatten().flatten() {
                let Ok(metadata) = entry.metadata() else { continue };
                if metadata.is_dir() {
                    pending.push(entry.path());
                } else if found.files.len() < FILES_MAX && is_unreadable(&entry.path(), &metadata) {
                    found.files.insert(entry.path(), metadata);
                }
            }

            let is_closed = access(&path, Access::READ_OK | Access::EXEC_OK).is_err();
            if is_foreign(&directory) && (is_closed || found.files.len() > files_before) {
                let mode = directory.mode() & 0o777 | 0o700;
                let modified_s = directory.mtime().try_into().unwrap_or(0);
                found.directories.push(Directory { path, mode, modified_s });
            }
        }
        found
    }
}

fn is_foreign(metadata: &Metadata) -> bool {
    metadata.uid() != geteuid().as_raw()
}

fn is_unreadable(path: &Path, metadata: &Metadata) -> bool {
    let is_plain_file = metadata.is_file() && metadata.nlink() == 1;
    is_plain_file && is_foreign(metadata) && access(path, Access::READ_OK).is_err()
}

/// The original stays until its copy is complete.
fn replace(path: &Path, original: &Metadata, content: &mut impl Read) -> io::Result<()> {
    let temporary = path.with_file_name(format!(".windlass-copy-{}", original.ino()));
    let mut copy = File::options().write(true).create_new(true).mode(0o600).open(&temporary)?;
    let mut complete = || {
        if io::copy(content, &mut copy)? != original.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        copy.set_permissions(Permissions::from_mode(original.mode() & 0o777 | 0o400))?;
        copy.set_modified(original.modified()?)?;
        fs::rename(&temporary, path)
    };
    complete().inspect_err(|_| _ = fs::remove_file(&temporary))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_copy_replaces_a_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        fs::write(&path, "old").unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o4750)).unwrap();
        let original = path.metadata().unwrap();

        assert!(replace(&path, &original, &mut &b"ne"[..]).is_err());
        assert_eq!(fs::read(&path).unwrap(), b"old");
        replace(&path, &original, &mut &b"new"[..]).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(path.metadata().unwrap().mode() & 0o7777, 0o750);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
