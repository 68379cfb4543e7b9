//! The free space on the journal's disk.

use std::path::PathBuf;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// How long a result is cached.
const CACHED_FOR: Duration = Duration::from_secs(1);

/// Looks up the free space on the file system of a directory.
pub(crate) struct FreeSpace {
    dir: PathBuf,
    cached: Mutex<Option<(Instant, u64)>>,
}

impl FreeSpace {
    pub(crate) fn new(dir: PathBuf) -> Self {
        Self { dir, cached: Mutex::new(None) }
    }

    /// The free bytes, at most a second old.
    pub(crate) fn free_bytes(&self) -> u64 {
        let mut cached = self.cached.lock().expect("no holder of the lock panics");
        match *cached {
            Some((when, free)) if when.elapsed() < CACHED_FOR => free,
            _ => {
                let free = self.query();
                *cached = Some((Instant::now(), free));
                free
            }
        }
    }

    /// Returns `u64::MAX` if the file system does not report its size or has no blocks, such as a tmpfs
    /// without a limit.
    fn query(&self) -> u64 {
        let stat = rustix::fs::statvfs(&self.dir).ok().filter(|stat| stat.f_blocks > 0);
        stat.map_or(u64::MAX, |stat| stat.f_bavail.saturating_mul(stat.f_frsize))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_free_space() {
        let dir = tempfile::tempdir().unwrap();
        let free = FreeSpace::new(dir.path().to_owned()).free_bytes();
        assert!(free > 0 && free < u64::MAX, "{free}");
        assert_eq!(FreeSpace::new(dir.path().join("nowhere")).free_bytes(), u64::MAX);
    }
}
