//! The file that the attempts of a task read as standard input.
//!
//! It is kept in memory, because the supervisor must never wait for a disk.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsRawFd;

use rustix::fs::{MemfdFlags, SealFlags, fcntl_add_seals, memfd_create};
use rustix::io::Errno;

/// A file in memory that nobody can change, not even a task that reads it.
#[derive(Debug)]
pub struct StdinFile(File);

impl StdinFile {
    /// Creates a file with this content.
    pub fn new(content: &[u8]) -> io::Result<StdinFile> {
        let create = |more: MemfdFlags| {
            memfd_create(c"stdin", MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING | more)
        };
        // Hardened systems insist that the file cannot be executed; Linux before 6.3 does not know
        // the flag.
        let created = match create(MemfdFlags::NOEXEC_SEAL) {
            Err(Errno::INVAL) => create(MemfdFlags::empty()),
            created => created,
        };
        let mut file = File::from(created?);
        file.write_all(content)?;
        let seals = SealFlags::WRITE | SealFlags::GROW | SealFlags::SHRINK | SealFlags::SEAL;
        fcntl_add_seals(&file, seals)?;
        Ok(StdinFile(file))
    }

    /// Opens the file for reading from its beginning. A duplicate of the descriptor would share its
    /// position with all others.
    pub(crate) fn open(&self) -> io::Result<File> {
        File::open(format!("/proc/self/fd/{}", self.0.as_raw_fd()))
    }
}
