//! Empties the file that the elements of an array share, once for each run.
//!
//! No element knows whether it is the first, so each asks whether the file is older than the run. It
//! compares ages and not instants, because a file server has a clock of its own.

use std::fs::{File, TryLockError};
use std::io;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rustix::fs::{Timespec, Timestamps, UTIME_NOW, XattrFlags, fgetxattr, fsetxattr, futimens};

/// Names the run that has opened the file last, where the file system can store that. It protects the
/// rows of that run from a node whose clock is behind.
const MARK: &str = "user.windlass.submitted";
/// An element holds the lock for a moment, but a script may lock the file too.
const LOCK_WAIT: Duration = Duration::from_secs(5);
const LOCK_PAUSE: Duration = Duration::from_millis(10);

pub(super) fn empty_once(file: &File, submitted_ms: u64) -> io::Result<()> {
    if !file.metadata()?.is_file() {
        return Ok(());
    }
    // Some file systems have no locks.
    let start = Instant::now();
    while matches!(file.try_lock(), Err(TryLockError::WouldBlock)) && start.elapsed() < LOCK_WAIT {
        std::thread::sleep(LOCK_PAUSE);
    }
    let emptied = empty_if_older(file, submitted_ms);
    let _ = file.unlock();
    emptied
}

fn empty_if_older(file: &File, submitted_ms: u64) -> io::Result<()> {
    let own = submitted_ms.to_be_bytes();
    let mut mark = [0_u8; 8];
    if fgetxattr(file, MARK, &mut mark[..]).is_ok() && mark == own {
        return Ok(());
    }

    let before = file.metadata()?;
    // This reads the clock of the file system, and makes the file new for the other elements.
    let touch = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
    let now = match futimens(file, &Timestamps { last_access: touch, last_modification: touch }) {
        Ok(()) => file.metadata()?.modified()?,
        Err(_) => SystemTime::now(),
    };
    let run_age = (UNIX_EPOCH + Duration::from_millis(submitted_ms)).elapsed().unwrap_or_default();
    if before.len() > 0 && least_age(before.modified()?, now) > run_age {
        file.set_len(0)?;
    }
    let _ = fsetxattr(file, MARK, &own, XattrFlags::empty());
    Ok(())
}

/// The time that has surely passed between two times of a file, which may be rounded.
fn least_age(written: SystemTime, now: SystemTime) -> Duration {
    let age = now.duration_since(written).unwrap_or_default();
    let is_coarse = now.duration_since(UNIX_EPOCH).is_ok_and(|time| time.subsec_nanos() == 0);
    // The kernel's times advance with its ticks.
    age.saturating_sub(if is_coarse { Duration::from_secs(1) } else { Duration::from_millis(10) })
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn only_rows_from_before_the_submission_are_dropped() {
        let mut file = tempfile::tempfile().unwrap();
        let submitted = SystemTime::now() - Duration::from_secs(20);
        let submitted_ms =
            u64::try_from(submitted.duration_since(UNIX_EPOCH).unwrap().as_millis()).unwrap();
        file.write_all(b"old").unwrap();
        file.set_modified(submitted - Duration::from_secs(20)).unwrap();
        empty_once(&file, submitted_ms).unwrap();
        assert_eq!(file.metadata().unwrap().len(), 0);

        file.write_all(b"new").unwrap();
        for run_ms in [submitted_ms, submitted_ms + 1] {
            empty_once(&file, run_ms).unwrap();
            assert_ne!(file.metadata().unwrap().len(), 0);
        }
    }

    #[test]
    fn whole_seconds_may_be_a_moment_apart() {
        let at = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        assert_eq!(least_age(at(7), at(8)), Duration::ZERO);
        assert_eq!(least_age(at(7), at(10)), Duration::from_secs(2));
        assert_eq!(least_age(at(9), at(7)), Duration::ZERO);
    }
}
