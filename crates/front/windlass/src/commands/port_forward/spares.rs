//! Connections to the node that have served one forwarded connection, and wait for the next.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Older connections are not used again, so that a new token takes effect.
const AGE_MAX: Duration = Duration::from_secs(5);

/// Idle connections, each with the time at which it was opened.
pub(super) struct Spares<T>(Mutex<Vec<(T, Instant)>>);

impl<T> Spares<T> {
    pub(super) fn new() -> Spares<T> {
        Spares(Mutex::default())
    }

    /// Takes one, and closes those that are too old.
    pub(super) fn take(&self, now: Instant) -> Option<(T, Instant)> {
        let mut all = self.lock();
        all.retain(|(_, opened_at)| now.duration_since(*opened_at) < AGE_MAX);
        all.pop()
    }

    pub(super) fn give_back(&self, connection: T, opened_at: Instant) {
        self.lock().push((connection, opened_at));
    }

    fn lock(&self) -> MutexGuard<'_, Vec<(T, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_serves_one_at_a_time_and_only_while_it_is_young() {
        let spares = Spares::new();
        let opened_at = Instant::now();
        spares.give_back("first", opened_at);
        assert_eq!(spares.take(opened_at + AGE_MAX / 2), Some(("first", opened_at)));
        assert_eq!(spares.take(opened_at + AGE_MAX / 2), None);

        spares.give_back("first", opened_at);
        assert_eq!(spares.take(opened_at + AGE_MAX), None);
    }
}
