//! The clock used to check certificates: the system clock, or one controlled by a test.

use std::fmt;
use std::sync::Arc;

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
