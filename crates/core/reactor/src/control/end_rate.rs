//! Limits how many elements are prefetched on a node, to about as many as will end there in the
//! next tenth of a second.
//!
//! This lets short tasks follow each other without a round trip through the journal, without
//! binding long tasks to a busy node. The limit starts at zero and grows as tasks end. Long tasks
//! do not raise it, even if many end together: elements prefetched behind the next of them would
//! wait while other nodes are idle.

/// The window in which ends are counted, in milliseconds.
const WINDOW_MS: u64 = 100;
/// Tasks that take at least this long are not counted, in microseconds.
const LONG_TASK_US: u64 = 1_000_000;
/// The most elements to prefetch, well below what the state machine allows.
const PREFETCH_MAX: u64 = 1024;

/// The recent ends on one node.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct EndRate {
    window: u64,
    /// How many tasks like those that ended in this window would end in one window, in thousandths.
    ends: u64,
    ends_before: u64,
}

impl EndRate {
    /// Records the end of an attempt that took `duration_us`.
    pub(super) fn ended(&mut self, steady_ms: u64, duration_us: u64) {
        self.roll_window(steady_ms);
        if duration_us < LONG_TASK_US {
            self.ends += 1_000_000 * WINDOW_MS / duration_us.max(1_000 * WINDOW_MS);
        }
    }

    pub(super) fn prefetch_max(&mut self, steady_ms: u64) -> u64 {
        self.roll_window(steady_ms);
        (self.ends.max(self.ends_before) / 1_000).min(PREFETCH_MAX)
    }

    fn roll_window(&mut self, steady_ms: u64) {
        let window = window(steady_ms);
        if window != self.window {
            self.ends_before = if window == self.window + 1 { self.ends } else { 0 };
            self.ends = 0;
            self.window = window;
        }
    }
}

/// The number of the window at a time. Within a window, the limit changes only when a task ends.
pub(super) fn window(steady_ms: u64) -> u64 {
    steady_ms / WINDOW_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_the_work_of_a_tenth_of_a_second() {
        let mut end_rate = EndRate::default();
        assert_eq!(end_rate.prefetch_max(0), 0);
        (0..200).for_each(|ms| end_rate.ended(ms, 900));
        assert_eq!(end_rate.prefetch_max(199), 100);
        assert_eq!(end_rate.prefetch_max(299), 100, "the window before counts");
        assert_eq!(end_rate.prefetch_max(399), 0);
    }

    #[test]
    fn long_tasks_do_not_raise_the_limit() {
        let after = |count: u64, duration_us| {
            let mut end_rate = EndRate::default();
            (0..count).for_each(|_| end_rate.ended(5, duration_us));
            end_rate.prefetch_max(5)
        };
        assert_eq!(after(64, 1_000_000), 0);
        assert_eq!(after(64, 500_000), 12);
        assert_eq!([after(2, 200_000), after(1, 200_000), after(2, 300_000)], [1, 0, 0]);
        assert_eq!([after(3, 100_000), after(3, 0)], [3, 3]);
    }
}
