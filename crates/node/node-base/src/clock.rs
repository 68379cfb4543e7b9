//! The clocks that are passed to the reactors, which have none of their own.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use reactor::Now;
use tokio::time::Instant;

/// The wall clock and the steady clock, either the machine's or those of a simulation. The
/// machine's steady clock counts from boot and includes suspend; supervisors measure leases on the
/// same clock.
#[derive(Clone, Default)]
pub struct Clock(Option<Arc<dyn Fn() -> Now + Send + Sync>>);

impl Clock {
    /// A clock that returns whatever `now` returns.
    pub fn from_fn(now: impl Fn() -> Now + Send + Sync + 'static) -> Clock {
        Clock(Some(Arc::new(now)))
    }

    pub fn now(&self) -> Now {
        if let Some(now) = &self.0 {
            return now();
        }
        Now { unix_ms: system::now_ms(), steady_ms: since_boot().as_millis() as u64 }
    }

    /// Whether a time service keeps the wall clock right. None does in a simulation.
    pub fn is_synchronized(&self) -> bool {
        self.0.is_none() && system::is_clock_synchronized()
    }

    /// Converts a time of the steady clock to an [`Instant`].
    pub fn at(&self, steady_ms: u64) -> Instant {
        let steady = Duration::from_millis(steady_ms);
        let now = match &self.0 {
            Some(now) => Duration::from_millis(now().steady_ms),
            None => since_boot(),
        };
        Instant::now() + steady.saturating_sub(now)
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clock")
    }
}

/// Time since boot. It includes suspend and never jumps.
pub fn since_boot() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    Duration::new(time.tv_sec.unsigned_abs(), time.tv_nsec as u32)
}
