//! How many threads run the event loop, so that one of them can always wait for events.

/// Two threads can spawn while one waits for events.
pub(super) const THREADS: usize = 3;
/// So many starts may hang; with more, nothing starts until one gets through. About 70 can begin before their directory
/// is known to hang, and some file systems do not release them even for SIGKILL.
const THREADS_MAX: usize = THREADS + 128;

/// The number of threads. Each start that hangs keeps one of them busy, and is made up for by
/// another.
#[derive(Debug)]
pub(super) struct Threads {
    count: usize,
    count_max: usize,
}

impl Default for Threads {
    fn default() -> Threads {
        Threads { count: THREADS, count_max: THREADS_MAX }
    }
}

impl Threads {
    /// How many processes may be spawned at once, leaving one thread for events.
    pub(super) fn spawns_max(&self, hanging: usize) -> usize {
        (self.count - 1).clamp(1, THREADS - 1 + hanging)
    }

    /// Whether another thread is needed; if so, it is counted from now on.
    pub(super) fn add_if_needed(&mut self, hanging: usize) -> bool {
        let is_needed = self.count < (THREADS + hanging).min(self.count_max);
        self.count += usize::from(is_needed);
        is_needed
    }

    /// A thread that was counted could not be started, so no more are tried.
    pub(super) fn start_failed(&mut self) {
        self.count -= 1;
        self.count_max = self.count;
    }
}
