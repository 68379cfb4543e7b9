//! The clock used to check certificates: the system clock, or one controlled by a test.

use std::fmt;
use std::sync::Arc;

use crate::Error;

/// The earliest time that a correct clock can show, in seconds since 1970.
pub(crate) const NOW_S_MIN: u64 = system::CLOCK_MS_MIN / 1000;

/// Refuses a time that is certainly wrong. Whatever is issued at such a time would have expired already.
pub fn check_time(now_s: u64) -> Result<(), Error> {
    if now_s < NOW_S_MIN { Err(Error::ClockIsWrong) } else { Ok(()) }
}

/// Returns the current time.
#[derive(Clone)]
pub struct Clock(Arc<dyn Fn() -> u64 + Send + Sync>);

impl Clock {
    /// The system clock.
    pub fn wall() -> Clock {
        Clock(Arc::new(system::now_s))
    }

    /// A clock that returns the result of `now_s`, in seconds since 1970.
    pub fn from_fn(now_s: impl Fn() -> u64 + Send + Sync + 'static) -> Clock {
        Clock(Arc::new(now_s))
    }

    /// A clock that shows the same time now, and then runs on evenly even if this one is set.
    pub(crate) fn without_jumps(&self) -> Clock {
        let start_s = self.now_s();
        let start = tokio::time::Instant::now();
        Clock::from_fn(move || start_s + start.elapsed().as_secs())
    }

    /// The current time, in seconds since 1970.
    pub fn now_s(&self) -> u64 {
        (self.0)()
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clock")
    }
}
