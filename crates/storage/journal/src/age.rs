//! How stale a local read may be: since when acknowledged changes may be missing on this member.
//!
//! The time that counts is when another member *sent* a message, not when it was read. A process that was
//! suspended finds messages waiting for it, and all of those are old.
//!
//! ```text
//!  a leader     has all that was acknowledged before it sent what a majority has answered
//!  a follower   has, once it has applied what a message says is committed, all from before that was sent
//! ```

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use tokio::time::Instant;

use crate::Index;

/// How many points in time can wait for their entries to be applied.
const MOMENTS_MAX: usize = 64;

/// Returns the last entry applied by the state that is read.
type AppliedIndex = Box<dyn Fn() -> Index + Send + Sync>;

/// Tracks how stale a local read may be.
#[derive(Default)]
pub struct Age {
    inner: Mutex<Inner>,
    applied: OnceLock<AppliedIndex>,
    /// The longest a message may have been in transit. A leader sends messages more often than that.
    transit_max: Duration,
}

#[derive(Default)]
struct Inner {
    /// When the last message of a leader arrived, and since when they have arrived without a gap.
    last: Option<Instant>,
    since: Option<Instant>,
    /// Which entry was known to be committed at which time, oldest first.
    committed: VecDeque<(Index, Instant)>,
    /// Everything acknowledged before this time has been applied.
    complete: Option<Instant>,
}

impl Age {
    pub(crate) fn new(transit_max: Duration) -> Self {
        Self { inner: Mutex::default(), applied: OnceLock::new(), transit_max }
    }

    /// Sets how to look up the last applied entry; can be called once.
    pub fn track_applied(&self, applied: impl Fn() -> Index + Send + Sync + 'static) {
        let _ = self.applied.set(Box::new(applied));
    }

    /// How stale the applied state is. Until `track_applied` is called, committed entries count as applied.
    pub fn current(&self, committed: Index) -> Option<Duration> {
        let applied = self.applied.get().map_or(committed, |applied| applied());
        self.complete(applied).map(|at| at.elapsed())
    }

    /// Records a message from a leader, which says that the log is committed up to `committed`.
    ///
    /// After a gap, it is unknown how long this message, and those that arrive with it, have been waiting.
    pub(crate) fn note_leader_message(&self, committed: Index, arrived: Instant) {
        let mut inner = self.inner();
        let gap = inner
            .last
            .is_none_or(|last| arrived.saturating_duration_since(last) > self.transit_max);
        inner.last = inner.last.max(Some(arrived));
        let since = if gap { arrived } else { inner.since.unwrap_or(arrived) };
        inner.since = Some(since);
        if let Some(sent) = arrived.checked_sub(self.transit_max).filter(|sent| *sent >= since) {
            inner.note(committed, sent);
        }
    }

    /// Records that everything acknowledged before `at` is among the entries up to `committed`.
    pub fn note(&self, committed: Index, at: Instant) {
        self.inner().note(committed, at);
    }

    /// The time up to which every acknowledged change is covered by the entries up to `applied`.
    pub(crate) fn complete(&self, applied: Index) -> Option<Instant> {
        let mut inner = self.inner();
        while let Some((_, at)) = inner.committed.pop_front_if(|(index, _)| *index <= applied) {
            inner.complete = inner.complete.max(Some(at));
        }
        inner.complete
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no holder of the lock panics")
    }
}

impl Inner {
    fn note(&mut self, committed: Index, at: Instant) {
        // Leaving out a point in time can only make the reported age too high, never too low.
        let is_full = self.committed.len() >= MOMENTS_MAX;
        match self.committed.back_mut() {
            Some((index, _)) if *index > committed => {}
            Some(last) if last.0 == committed || is_full => *last = (committed, at.max(last.1)),
            _ => self.committed.push_back((committed, at)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_read_after_a_suspension_count_as_old() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let age = Age::new(Duration::from_millis(300));
        age.note_leader_message(5, at(0));
        assert_eq!(age.complete(5), None, "the message may have been waiting for any time");
        (100..=1000).step_by(100).for_each(|ms| age.note_leader_message(5, at(ms)));
        assert_eq!(age.complete(4), None, "entry 5 is not applied");
        assert_eq!(age.complete(5), Some(at(700)));
        // The process is suspended, and then reads the messages that arrived meanwhile.
        (5000..5010).for_each(|ms| age.note_leader_message(5, at(ms)));
        assert_eq!(age.complete(5), Some(at(700)));
        (5100..=5400).step_by(100).for_each(|ms| age.note_leader_message(9, at(ms)));
        assert_eq!(age.complete(8), Some(at(700)));
        assert_eq!(age.complete(9), Some(at(5100)));
    }

    #[test]
    fn lagging_state_has_an_age() {
        let start = Instant::now();
        let age = Age::new(Duration::from_millis(300));
        for step in 0..1000 {
            age.note(step, start + Duration::from_millis(step));
            // The applied state lags behind by more entries than are tracked.
            let complete = age.complete(step.saturating_sub(100));
            let old = complete.map(|at| start + Duration::from_millis(step) - at);
            assert!(step < 200 || old.is_some_and(|old| old < Duration::from_millis(300)));
        }
    }
}
