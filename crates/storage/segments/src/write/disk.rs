//! The disk operations of the writer, as a trait, so that tests can inject disruptions.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::Path;

use crate::space::DiskSpace;

/// Other users of the machine must not read what tasks write.
const PRIVATE_FILE: u32 = 0o600;
const PRIVATE_DIR: u32 = 0o700;

/// Creates a directory and its parents, if they do not exist.
pub(super) fn create_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(PRIVATE_DIR).create(path)
}

/// How to open a file for writing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OpenMode {
    /// Create it; it must not exist.
    CreateNew,
    /// Create it, or truncate it.
    Truncate,
    /// Open it; it must exist.
    Existing,
}

/// A disk. Every call may block indefinitely, so only the writer thread uses it.
pub(crate) trait Disk: Send {
    /// Opens a file for writing, and creates its directory if needed.
    fn open(&self, path: &Path, how: OpenMode) -> io::Result<File>;
    /// Writes some of the bytes at an offset; returns how many.
    fn write_at(&self, file: &File, bytes: &[u8], offset: u64) -> io::Result<usize>;
    /// Truncates the file.
    fn truncate(&self, file: &File, length: u64) -> io::Result<()>;
    /// Deletes a file.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// The space of the file system that holds a directory, if it reports any.
    fn space(&self, dir: &Path) -> Option<DiskSpace>;
}

/// The real file system.
pub(crate) struct RealDisk;

impl Disk for RealDisk {
    fn open(&self, path: &Path, how: OpenMode) -> io::Result<File> {
        let mut options = OpenOptions::new();
        options.write(true).mode(PRIVATE_FILE);
        match how {
            OpenMode::CreateNew => options.create_new(true),
            OpenMode::Truncate => options.create(true).truncate(true),
            OpenMode::Existing => &mut options,
        };
        match options.open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && how != OpenMode::Existing => {
                create_dir(path.parent().expect("every file is in a directory"))?;
                options.open(path)
            }
            result => result,
        }
    }

    fn write_at(&self, file: &File, bytes: &[u8], offset: u64) -> io::Result<usize> {
        file.write_at(bytes, offset)
    }

    fn truncate(&self, file: &File, length: u64) -> io::Result<()> {
        file.set_len(length)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn space(&self, dir: &Path) -> Option<DiskSpace> {
        DiskSpace::of(dir)
    }
}
