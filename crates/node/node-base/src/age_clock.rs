//! The time by which a node deletes things for their age.
//!
//! A wall clock that is a year ahead makes everything look old, and a deletion cannot be undone. So
//! a large jump forward, also one between two starts, counts only after the node has run for some
//! hours with it. Limits of size do not use this clock.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use reactor::Now;
use serde::{Deserialize, Serialize};
use state_machine::cluster_time::{KEEP_MS, LEAP_MS};

use crate::clock::Clock;
use crate::data_dir::IDENTITY;

/// The file in the data directory.
const FILE: &str = "clock.json";
/// How often it is written, in milliseconds. The next start must not take its age for a jump.
const SAVE_INTERVAL_MS: u64 = 600_000;

/// The wall clock without its recent jumps forward.
#[derive(Debug)]
pub struct AgeClock {
    path: PathBuf,
    inner: Mutex<Inner>,
}

#[derive(Debug)]
struct Inner {
    trust: Trust,
    /// When `trust` was brought up to date, on the steady clock.
    steady_ms: u64,
    /// When it was saved.
    saved_ms: Option<u64>,
}

/// What is believed about the time. This is the content of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Trust {
    /// It is at least this late, Unix milliseconds.
    trusted_ms: u64,
    jump: Option<Jump>,
}

/// A jump that has not lasted long enough yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Jump {
    /// How far it went beyond the trusted time, in milliseconds.
    by_ms: u64,
    /// How long the node has run since.
    lasted_ms: u64,
}

impl AgeClock {
    /// Goes on from the time at which the node last ran. If that was not recorded, all that is
    /// known is when the data directory was created.
    pub fn open(data_dir: &Path) -> Arc<AgeClock> {
        let path = data_dir.join(FILE);
        let now = Clock::default().now();

        let saved = fs::read(&path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let trusted_ms = modified_ms(&data_dir.join(IDENTITY)).unwrap_or(now.unix_ms);
        let trust = saved.unwrap_or(Trust { trusted_ms, jump: None });
        let inner = Mutex::new(Inner { trust, steady_ms: now.steady_ms, saved_ms: None });
        Arc::new(AgeClock { path, inner })
    }

    /// The time, Unix milliseconds. It is never later than the wall clock.
    pub fn now_ms(&self) -> u64 {
        self.update().0.trusted_ms
    }

    /// How far the wall clock is ahead of that. Whatever is dated by it has to be kept this much longer.
    pub fn doubt(&self) -> Duration {
        let (trust, now) = self.update();
        Duration::from_millis(now.unix_ms - trust.trusted_ms)
    }

    /// Records the time for the next start, if that is due. Blocks.
    pub fn save(&self) {
        let (trust, now) = self.update();
        {
            let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
            if inner.saved_ms.is_some_and(|saved_ms| now.steady_ms < saved_ms + SAVE_INTERVAL_MS) {
                return;
            }
            inner.saved_ms = Some(now.steady_ms);
        }

        let bytes = serde_json::to_vec(&trust).expect("numbers can be written as JSON");
        // Without the file, old data is only kept some hours longer.
        if let Err(error) = system::durable::write(&self.path, &bytes) {
            tracing::debug!(%error, "cannot record the time");
        }
    }

    fn update(&self) -> (Trust, Now) {
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Clock::default().now();
        let passed_ms = now.steady_ms.saturating_sub(inner.steady_ms);
        inner.trust = inner.trust.after(passed_ms, now.unix_ms);
        inner.steady_ms = now.steady_ms;
        (inner.trust, now)
    }
}

impl Trust {
    /// What to believe after the node has run for `passed_ms`, and the wall clock shows `wall_ms`.
    fn after(self, passed_ms: u64, wall_ms: u64) -> Trust {
        let mut trusted_ms = self.trusted_ms.saturating_add(passed_ms);
        let mut jump = self
            .jump
            .map(|jump| Jump { lasted_ms: jump.lasted_ms.saturating_add(passed_ms), ..jump });
        if let Some(lasting) = jump.take_if(|jump| jump.lasted_ms >= KEEP_MS) {
            trusted_ms = trusted_ms.saturating_add(lasting.by_ms);
        }

        let lead_ms = wall_ms.saturating_sub(trusted_ms);
        if lead_ms <= LEAP_MS {
            return Trust { trusted_ms: wall_ms, jump: None };
        }
        // A further jump has to last by itself, when this one has.
        let Jump { by_ms, lasted_ms } = jump.unwrap_or(Jump { by_ms: lead_ms, lasted_ms: 0 });
        Trust { trusted_ms, jump: Some(Jump { by_ms: by_ms.min(lead_ms), lasted_ms }) }
    }
}

fn modified_ms(path: &Path) -> Option<u64> {
    let modified = fs::metadata(path).ok()?.modified().ok()?;
    Some(modified.duration_since(UNIX_EPOCH).ok()?.as_millis() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;
    const YEAR_MS: u64 = 365 * 24 * HOUR_MS;
    const START_MS: u64 = 1_800_000_000_000;

    /// Reads a clock once an hour, which is ahead by so much. Returns how far the trusted time is ahead.
    fn trusted_leads_ms(leads_ms: &[u64]) -> Vec<u64> {
        let mut trust = Trust { trusted_ms: START_MS, jump: None };
        let read = |(lead_ms, hour): (&u64, u64)| {
            let right_ms = START_MS + hour * HOUR_MS;
            trust = trust.after(HOUR_MS, right_ms + lead_ms);
            trust.trusted_ms - right_ms
        };
        leads_ms.iter().zip(1..).map(read).collect()
    }

    #[test]
    fn a_large_jump_counts_after_six_hours() {
        assert_eq!(trusted_leads_ms(&[YEAR_MS; 7]), [0, 0, 0, 0, 0, 0, YEAR_MS]);
        assert_eq!(trusted_leads_ms(&[60_000]), [60_000]);
    }

    #[test]
    fn a_corrected_jump_does_not_shorten_the_wait_for_the_next() {
        let leads_ms = [[YEAR_MS; 5].as_slice(), &[0], &[YEAR_MS; 5]].concat();
        assert_eq!(trusted_leads_ms(&leads_ms), [0; 11]);
    }

    #[test]
    fn a_second_jump_does_not_count_with_the_first() {
        let leads_ms = [[9 * HOUR_MS; 5].as_slice(), &[YEAR_MS; 3]].concat();
        assert_eq!(trusted_leads_ms(&leads_ms).last(), Some(&(9 * HOUR_MS)));
    }

    #[test]
    fn a_jump_between_two_starts_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let last_run = Trust { trusted_ms: system::now_ms() - YEAR_MS, jump: None };
        fs::write(dir.path().join(FILE), serde_json::to_vec(&last_run).unwrap()).unwrap();

        for _start in 0..2 {
            let clock = AgeClock::open(dir.path());
            assert!(clock.doubt() >= Duration::from_millis(YEAR_MS - HOUR_MS));
            clock.save();
        }
    }
}
