//! Files that are whole or absent after a crash, and that survive a loss of power once they are written.
//!
//! In a directory that one process owns, the interim name is fixed, so that crashes leave no growing litter. Anywhere
//! else, [`NewFile::beside`] chooses a name that nobody else has.

use std::fs::{File, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use tempfile::{NamedTempFile, TempPath};

/// The mode of a file that only its owner may read.
pub const PRIVATE: u32 = 0o600;
/// The mode of a file about which the umask decides.
pub const USUAL: u32 = 0o666;

/// Writes a private file, by way of `NAME.new`.
pub fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    write_by_way_of(path.with_added_extension("new"), path, PRIVATE, bytes)
}

/// Writes a file, by way of another name in the same directory.
pub fn write_by_way_of(interim: PathBuf, path: &Path, mode: u32, bytes: &[u8]) -> io::Result<()> {
    let mut new = NewFile::create(interim, mode)?;
    new.file().write_all(bytes)?;
    new.rename_to(path)
}

/// The same without waiting for the disk, for a file that is worthless or checked after a loss of power.
pub fn write_unsynced(interim: PathBuf, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut new = NewFile::create(interim, USUAL)?;
    new.file().write_all(bytes)?;
    new.0.persist(path)?;
    Ok(())
}

/// A file that is being written. It is removed unless it gets its final name.
pub struct NewFile(NamedTempFile);

impl NewFile {
    /// Creates the file under an interim name, in place of what a crash has left there.
    pub fn create(interim: PathBuf, mode: u32) -> io::Result<NewFile> {
        let mut options = OpenOptions::new();
        let file = options.write(true).create(true).truncate(true).mode(mode).open(&interim)?;
        Ok(NewFile(NamedTempFile::from_parts(file, TempPath::try_from_path(interim)?)))
    }

    /// Creates a private file with a new name in the directory of `path`. That name begins with a dot, so cron and
    /// shells overlook it.
    pub fn beside(path: &Path) -> io::Result<NewFile> {
        let mut builder = tempfile::Builder::new();
        builder.prefix(".windlass-").permissions(Permissions::from_mode(PRIVATE));
        builder.tempfile_in(directory_of(path)).map(NewFile)
    }

    /// What to write to.
    pub fn file(&mut self) -> &mut File {
        self.0.as_file_mut()
    }

    /// Gives it its final name, and waits until the disk has both the content and the name.
    pub fn rename_to(self, path: &Path) -> io::Result<()> {
        self.0.as_file().sync_all()?;
        self.0.persist(path)?;
        sync_directory(directory_of(path))
    }
}

fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|dir| *dir != Path::new("")).unwrap_or(Path::new("."))
}

/// Waits until the disk has the names in a directory. Nothing more can be done for one that may be written to but not
/// read, or whose file system does not sync directories, so neither is an error.
pub fn sync_directory(dir: &Path) -> io::Result<()> {
    match File::open(dir).and_then(|dir| dir.sync_all()) {
        Err(error)
            if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::InvalidInput) =>
        {
            Ok(())
        }
        synced => synced,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use std::fs;

    use super::*;

    #[test]
    fn a_file_is_replaced_whole_and_nothing_else_stays() {
        let dir = tempfile::tempdir().unwrap();
        let (path, interim) = (dir.path().join("a.json"), dir.path().join("a.json.new"));
        write(&path, b"the first").unwrap();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, PRIVATE);

        let mut given_up = NewFile::create(interim.clone(), PRIVATE).unwrap();
        given_up.file().write_all(b"half").unwrap();
        drop(given_up);
        assert_eq!((fs::read(&path).unwrap(), interim.exists()), (b"the first".to_vec(), false));

        fs::write(&interim, "left by a crash").unwrap();
        write(&path, b"next").unwrap();
        assert_eq!((fs::read(&path).unwrap(), interim.exists()), (b"next".to_vec(), false));
    }
}
