//! Makes opening a file, or executing a program, hang for as long as a test wants.

use std::fs::File;
use std::os::fd::AsRawFd;

use model::TaskSpec;

use super::support::{Node, task};

/// Sets the signal that the holder of a file lease gets.
const F_SETSIG: i32 = 10;

/// Makes anyone who opens the file wait until this is dropped, but not longer than the kernel's
/// `lease-break-time` of 45 s.
pub(crate) struct FileLease(File);

impl FileLease {
    /// Takes a lease on a file that is open nowhere else. Skips the test if the file system has no leases.
    pub(crate) fn new(file: File) -> Option<FileLease> {
        // A child that another test is forking has a copy of the descriptor that wrote the file, until it executes.
        let refusal = testkit::until("no other process has the file open", || {
            // SAFETY: simple system calls. The signal for the holder is one that is ignored by default.
            let leased = unsafe {
                libc::fcntl(file.as_raw_fd(), F_SETSIG, libc::SIGURG);
                libc::fcntl(file.as_raw_fd(), libc::F_SETLEASE, libc::F_WRLCK)
            };
            let refusal = (leased != 0).then(std::io::Error::last_os_error);
            let is_busy =
                refusal.as_ref().is_some_and(|it| it.kind() == std::io::ErrorKind::WouldBlock);
            (!is_busy).then_some(refusal)
        });
        if let Some(error) = &refusal {
            testkit::skip(&format!("needs file leases: {error}"));
        }
        refusal.is_none().then_some(FileLease(file))
    }

    /// Whether another process waits to open the file.
    pub(crate) fn is_asked_for(&self) -> bool {
        // SAFETY: a simple system call.
        let lease = unsafe { libc::fcntl(self.0.as_raw_fd(), libc::F_GETLEASE) };
        lease != libc::F_WRLCK
    }
}

/// A program whose execution hangs until this is dropped.
pub(crate) struct HangingProgram {
    path: String,
    pub(crate) lease: FileLease,
}

impl HangingProgram {
    pub(crate) fn new(node: &Node, name: &str) -> Option<HangingProgram> {
        let path = node.path(name);
        std::fs::write(&path, "#!/bin/sh\nexit 3\n").unwrap();
        std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o755))
            .unwrap();
        let lease = FileLease::new(File::options().write(true).open(&path).unwrap())?;
        Some(HangingProgram { path: path.display().to_string(), lease })
    }

    pub(crate) fn task(&self) -> TaskSpec {
        task(&[&self.path])
    }
}
