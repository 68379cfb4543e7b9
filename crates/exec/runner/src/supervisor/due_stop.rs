//! A timeout of an attempt whose container is run by an engine.
//!
//! While the engine is down or hangs, the shim outlives the container, because it waits for the exit code. Such an
//! attempt has ended in time, and must not be stopped. Finding that out reads the data disk, so a thread does it.

use std::thread::JoinHandle;

use model::StopCause;

/// How often the thread is looked at.
const POLL_US: u64 = 2_000;
/// A check that takes this long waits for a disk that hangs. The container may still run then.
const CHECK_US_MAX: u64 = 5_000_000;
/// The pause between two checks. A container that was dumped may be started again.
const RECHECK_US: u64 = 5_000_000;
/// How long the stop is put off for an exit code.
const DELAY_US_MAX: u64 = 3_600_000_000;

/// A stop that is carried out unless the container has ended by itself.
#[derive(Debug)]
pub(super) struct DueStop {
    pub(super) cause: StopCause,
    /// When to call [`DueStop::must_stop`] again.
    pub(super) next_at: u64,
    due_at: u64,
    /// The running check, and when it has begun.
    check: Option<(JoinHandle<bool>, u64)>,
}

impl DueStop {
    pub(super) fn new(cause: StopCause, now: u64) -> DueStop {
        DueStop { cause, next_at: now, due_at: now, check: None }
    }

    /// Whether the attempt has to be stopped now. `has_ended` tells whether its container has ended, and may block.
    pub(super) fn must_stop(
        &mut self,
        now: u64,
        has_ended: impl FnOnce() -> bool + Send + 'static,
    ) -> bool {
        if now < self.next_at {
            return false;
        }
        if now >= self.due_at + DELAY_US_MAX {
            return true;
        }

        self.next_at = now + POLL_US;
        let Some((thread, begun_at)) = self.check.take() else {
            let spawned = std::thread::Builder::new().name("container".to_owned()).spawn(has_ended);
            self.check = spawned.ok().map(|thread| (thread, now));
            return self.check.is_none();
        };
        if !thread.is_finished() {
            self.check = Some((thread, begun_at));
            return now >= begun_at + CHECK_US_MAX;
        }

        self.next_at = now + RECHECK_US;
        !thread.join().unwrap_or(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs one check to its end.
    fn must_stop(due: &mut DueStop, has_ended: bool) -> bool {
        assert!(!due.must_stop(due.next_at, move || has_ended));
        testkit::until("the check ends", || {
            due.check.as_ref().unwrap().0.is_finished().then_some(())
        });
        due.must_stop(due.next_at, || unreachable!())
    }

    #[test]
    fn a_stop_is_put_off_only_while_the_container_has_ended_and_for_an_hour() {
        let mut due = DueStop::new(StopCause::Timeout, 0);
        assert!(!must_stop(&mut due, true));
        assert!(must_stop(&mut due, false));

        let mut due = DueStop::new(StopCause::Timeout, 0);
        assert!(!must_stop(&mut due, true));
        assert!(due.must_stop(DELAY_US_MAX, || true));
    }

    #[test]
    fn a_check_that_hangs_does_not_prevent_the_stop() {
        let mut due = DueStop::new(StopCause::Timeout, 0);
        let lock = std::sync::Arc::new(std::sync::Mutex::new(()));
        let _held = lock.lock().unwrap();
        let same_lock = lock.clone();
        assert!(!due.must_stop(0, move || same_lock.lock().is_ok()));
        assert!(!due.must_stop(POLL_US, || true));
        assert!(due.must_stop(CHECK_US_MAX, || true));
    }
}
