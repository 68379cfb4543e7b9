//! Looks at files in the caller's home directory, which may be on a file server that hangs.
//!
//! That is when people most need to see and cancel their jobs. A system call on such a mount cannot be given a
//! timeout, so it is made on a thread, which is left behind if it does not return.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use rustix::io::Errno;

/// Long enough for an automounter, or a busy server.
const TIMEOUT: Duration = Duration::from_secs(5);
/// What a mount returns whose server is gone, or has forgotten the directory.
const OUTAGES: [Errno; 6] =
    [Errno::TIMEDOUT, Errno::STALE, Errno::NOTCONN, Errno::CONNABORTED, Errno::HOSTDOWN, Errno::IO];

/// Set by the first access that hangs, so that a command waits only once.
static HANGS: AtomicBool = AtomicBool::new(false);

/// Calls `look` with the path, and gives up if that hangs.
pub fn access<T: Send + 'static>(path: &Path, look: fn(&Path) -> io::Result<T>) -> io::Result<T> {
    if hangs_at(path) {
        return Err(Errno::TIMEDOUT.into());
    }

    let (sender, receiver) = mpsc::sync_channel(1);
    let owned = path.to_owned();
    let thread = std::thread::Builder::new().name("home".to_owned());
    if thread.spawn(move || _ = sender.send(look(&owned))).is_err() {
        return look(path);
    }
    receiver.recv_timeout(TIMEOUT).unwrap_or_else(|_| {
        HANGS.store(true, Ordering::Relaxed);
        Err(Errno::TIMEDOUT.into())
    })
}

/// Whether a file can be seen.
pub fn exists(path: &Path) -> bool {
    access(path, Path::metadata).is_ok()
}

/// Whether an error is one of the file system, and so says nothing about the file.
pub fn is_outage(error: &io::Error) -> bool {
    Errno::from_io_error(error).is_some_and(|errno| OUTAGES.contains(&errno))
}

/// Whether the home directory has been seen to hang.
pub fn hangs() -> bool {
    HANGS.load(Ordering::Relaxed)
}

/// The same, if this path may lie in it.
pub fn hangs_at(path: &Path) -> bool {
    let is_in_home = || std::env::var_os("HOME").is_some_and(|home| path.starts_with(home));
    hangs() && (path.is_relative() || is_in_home())
}
