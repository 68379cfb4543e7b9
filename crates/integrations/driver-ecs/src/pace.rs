//! Keeps requests below a rate, and slows down when AWS throttles them all the same.
//!
//! The quotas are those of the whole account, so others may have used them up.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::time::Instant;

/// The pause after throttling: half the time since it began, within these bounds.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(10));

/// A bucket of tokens for one kind of request.
pub(crate) struct Pace {
    interval: Duration,
    /// How far requests may be ahead of their rate.
    lead: Duration,
    state: Mutex<State>,
}

struct State {
    /// When the next request would be due without a lead.
    due: Instant,
    throttled_since: Option<Instant>,
}

impl Pace {
    pub(crate) fn new(per_second: u32, burst: u32) -> Pace {
        let interval = Duration::from_secs(1) / per_second;
        let state = Mutex::new(State { due: Instant::now(), throttled_since: None });
        Pace { interval, lead: interval * (burst - 1), state }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nothing panics with this lock")
    }

    /// Takes a token, or says how long there is none.
    pub(crate) fn take(&self, now: Instant) -> Result<(), Duration> {
        let mut state = self.state();
        let wait = state.due.saturating_duration_since(now + self.lead);
        if !wait.is_zero() {
            return Err(wait);
        }
        state.due = state.due.max(now) + self.interval;
        Ok(())
    }

    /// Waits for a token.
    pub(crate) async fn wait(&self) {
        while let Err(wait) = self.take(Instant::now()) {
            tokio::time::sleep(wait).await;
        }
    }

    /// A request was throttled. Returns for how long all have been.
    pub(crate) fn throttled(&self, now: Instant) -> Duration {
        let mut state = self.state();
        let lasts = now - *state.throttled_since.get_or_insert(now);
        state.due = now + self.lead + (lasts / 2).clamp(BACKOFF.0, BACKOFF.1);
        lasts
    }

    /// A request was not throttled.
    pub(crate) fn passed(&self) {
        self.state().throttled_since = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_followed_by_the_rate_and_throttling_by_ever_longer_pauses() {
        let (pace, start) = (Pace::new(10, 3), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        let taken = |ms| std::iter::from_fn(|| pace.take(at(ms)).ok()).count();
        assert_eq!([0, 99, 100, 300, 9000].map(taken), [3, 0, 1, 2, 3]);
        let pause = |ms| {
            pace.throttled(at(ms));
            pace.take(at(ms)).unwrap_err().as_millis()
        };
        assert_eq!([10_000, 12_000, 90_000].map(pause), [50, 1000, 10_000]);
        pace.passed();
        assert_eq!(pause(100_000), 50);
    }
}
