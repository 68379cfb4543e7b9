//! Removes content that has expired, and the least recently needed when room is short.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use super::{Store, on_disk};
use crate::error::Error;

/// What a store remembers of removing.
#[derive(Debug, Default)]
pub(super) struct Removal {
    /// Nothing is removed before the node has touched what it needs.
    was_pruned: AtomicBool,
    /// When the newest content that had to go was last needed. Locked while content is removed.
    newest: Mutex<Option<SystemTime>>,
}

impl Store {
    /// Removes what was not needed for too long, and more if the store is too large. `doubt` is
    /// how much later than the real time `now` may be.
    pub fn prune(&self, now: SystemTime, doubt: Duration) -> Result<(), Error> {
        self.removal.was_pruned.store(true, Relaxed);
        let keep = self.limits.keep.saturating_add(doubt);
        self.remove_oldest(now, keep, self.bytes().saturating_sub(self.limits.bytes_max))
    }

    /// Whether content that was last needed so long ago would stay here.
    pub(super) fn would_keep(&self, age: Duration, now: SystemTime) -> bool {
        let newest = *self.removal.newest.lock().unwrap_or_else(PoisonError::into_inner);
        let removed_age = newest.and_then(|newest| now.duration_since(newest).ok());
        age <= Store::IN_USE || (age <= self.limits.keep && removed_age.is_none_or(|old| age < old))
    }

    /// Makes room for `arriving` bytes, of which `unwritten` are not on the disk yet.
    pub(super) fn make_room(&self, arriving: u64, unwritten: u64) -> Result<(), Error> {
        let excess = self.bytes_over_limit(arriving).max(self.bytes_short_on_disk(unwritten));
        if excess == 0 {
            return Ok(());
        }

        if self.removal.was_pruned.load(Relaxed) {
            // Remove more than is needed now, because each removal lists all files.
            let bytes = excess + self.limits.bytes_max / 20;
            self.remove_oldest(SystemTime::now(), Duration::MAX, bytes)?;
        }

        if self.bytes_over_limit(arriving) > 0 {
            return Err(Error::NoSpace(self.when_full.clone()));
        }
        if self.bytes_short_on_disk(unwritten) > 0 {
            let why = "the disk of the node is nearly full; free some space";
            return Err(Error::NoSpace(why.to_owned()));
        }
        Ok(())
    }

    fn bytes_over_limit(&self, arriving: u64) -> u64 {
        (self.bytes() + arriving).saturating_sub(self.limits.bytes_max)
    }

    fn bytes_short_on_disk(&self, unwritten: u64) -> u64 {
        let free = rustix::fs::statvfs(&self.path)
            .map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        (self.limits.reserve_bytes + unwritten).saturating_sub(free)
    }

    /// Removes what was not needed for `keep`, and the oldest content until `bytes` are gone.
    fn remove_oldest(&self, now: SystemTime, keep: Duration, bytes: u64) -> Result<(), Error> {
        let mut newest = self.removal.newest.lock().unwrap_or_else(PoisonError::into_inner);
        let unused = |path: &Path| Self::age_and_size_if_unused(path, now);

        let all = fs::read_dir(&self.path).map_err(|error| self.failed("read", error))?;
        let paths =
            all.flatten().map(|entry| entry.path()).filter(|path| path.extension().is_none());
        let mut by_age: Vec<_> = paths.filter_map(|path| Some((unused(&path)?.0, path))).collect();
        by_age.sort_unstable();

        let target = self.bytes().saturating_sub(bytes);
        for (listed_age, path) in by_age.iter().rev() {
            if *listed_age <= keep && self.bytes() <= target {
                break;
            }
            // It may have been needed since it was listed.
            if let Some((age, bytes)) = unused(path) {
                self.remove(path, bytes);
                *newest = (*newest).max(now.checked_sub(age));
            }
        }
        Ok(())
    }

    fn age_and_size_if_unused(path: &Path, now: SystemTime) -> Option<(Duration, u64)> {
        let meta = fs::metadata(path).ok()?;
        match now.duration_since(meta.modified().ok()?) {
            Ok(age) => (age > Store::IN_USE).then_some((age, meta.len())),
            // A file that is dated in the future must not escape the size limit.
            Err(ahead) => (ahead.duration() > Store::IN_USE).then_some((Store::IN_USE, meta.len())),
        }
    }

    pub(super) fn remove(&self, path: &Path, bytes: u64) {
        if fs::remove_file(path).is_ok() {
            let less = |all: u64| Some(all.saturating_sub(on_disk(bytes)));
            let _ = self.bytes.fetch_update(Relaxed, Relaxed, less);
        }
    }
}
