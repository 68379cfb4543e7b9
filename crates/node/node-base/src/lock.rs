//! The lock file of a data directory.
//!
//! The kernel releases the lock when the process that holds it exits. A child that was forked but
//! has not yet called `exec` keeps the parent's files open, sockets included, so a node that starts
//! right after another one was killed waits briefly. A running node must never lose the lock to
//! another.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

const FILE: &str = "lock";
/// How long to wait while the recorded holder is alive, and how long once it is dead.
const ALIVE_HOLDER_TIMEOUT: Duration = Duration::from_millis(300);
const DEAD_HOLDER_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Returns the process id of the node that holds a data directory, if any. Waits for a holder that
/// was killed, so that after `None` its sockets are free as well.
pub fn lock_holder(data_dir: &Path) -> Option<u32> {
    let mut lock = File::open(data_dir.join(FILE)).ok()?;
    wait(&mut lock, FlockOperation::NonBlockingLockShared).ok()?.err()
}

/// Opens the lock file, and creates it if necessary.
pub(crate) fn open(data_dir: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false).mode(0o600);
    options.open(data_dir.join(FILE))
}

/// Takes the lock until the file is closed, or returns the process id of the holder.
pub(crate) fn acquire(lock: &mut File) -> io::Result<Result<(), u32>> {
    wait(lock, FlockOperation::NonBlockingLockExclusive)
}

fn wait(lock: &mut File, operation: FlockOperation) -> io::Result<Result<(), u32>> {
    let begun = Instant::now();
    loop {
        match flock(&*lock, operation) {
            Ok(()) => return Ok(Ok(())),
            Err(Errno::WOULDBLOCK) => {}
            Err(error) => return Err(error.into()),
        }
        let pid = recorded_pid(lock);
        let timeout = if is_alive(pid) { ALIVE_HOLDER_TIMEOUT } else { DEAD_HOLDER_TIMEOUT };
        if begun.elapsed() >= timeout {
            return Ok(Err(pid));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// The process id that is recorded in the lock file; 0 if there is none.
fn recorded_pid(lock: &mut File) -> u32 {
    let mut text = String::new();
    let read = lock.rewind().and_then(|()| lock.read_to_string(&mut text));
    read.ok().and_then(|_| text.trim().parse().ok()).unwrap_or(0)
}

fn is_alive(pid: u32) -> bool {
    pid > 0 && Path::new(&format!("/proc/{pid}")).exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_holder_waits_for_a_dead_holder_but_not_for_a_live_one() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join(FILE);
        assert_eq!(lock_holder(dir.path()), None);
        let own = std::process::id();
        std::fs::write(&file, format!("{own}\n")).unwrap();
        assert_eq!(lock_holder(dir.path()), None, "the file is not locked");
        let lock = File::open(&file).unwrap();
        flock(&lock, FlockOperation::LockExclusive).unwrap();
        assert_eq!(lock_holder(dir.path()), Some(own));
        // No process can have this id, so the lock counts as left over from a dead one.
        std::fs::write(&file, format!("{}\n", u32::MAX)).unwrap();
        let (sender, receiver) = std::sync::mpsc::sync_channel(1);
        let dir = dir.path().to_owned();
        std::thread::spawn(move || sender.send(lock_holder(&dir)).unwrap());
        assert!(
            receiver.recv_timeout(2 * ALIVE_HOLDER_TIMEOUT).is_err(),
            "waits for what a dead holder has left open"
        );
        drop(lock);
        assert_eq!(receiver.recv().unwrap(), None);
    }
}
