//! Which tasks may use what is kept for one that waits.

use model::RunId;
use state_machine::State;

use crate::placement::capacity::allocation::Leaving;
use crate::placement::estimate::Lasts;

/// If timeouts make room within this time, in milliseconds, no guess is worth the promise that it would break.
pub(crate) const PROMISE_MS_MAX: u64 = 10 * 60_000;

/// When a task needs what is kept for it, and who may use that until then. Times are Unix milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Gate {
    /// When the task is expected to start.
    pub(crate) until_ms: u64,
    /// When timeouts let it start at the latest; 0 if they do not.
    pub(crate) latest_ms: u64,
    /// From when on a guess is enough to pass. Before that it takes a timeout.
    pub(crate) guesses_from_ms: u64,
    /// Its time follows from timeouts alone, and only timeouts pass it.
    pub(crate) is_firm: bool,
    /// The runs that have to give something back first, and those of their descendants that have children.
    pub(crate) waits_for: Vec<RunId>,
}

/// The run that has submitted this one.
fn parent_of(state: &State, run: RunId) -> Option<RunId> {
    Some(state.runs().touched(run)?.spec.graph.parent?.attempt.element.run)
}

/// The runs of these attempts, for [`Gate::waits_for`].
pub(crate) fn with_descendants(state: &State, attempts: &[&Leaving<'_>]) -> Vec<RunId> {
    let mut runs: Vec<RunId> = attempts.iter().map(|one| one.run).collect();
    if attempts.iter().any(|one| one.may_lend) {
        // A child is younger than its parent.
        for id in state.parents() {
            runs.extend(parent_of(state, *id).filter(|parent| runs.contains(parent)).map(|_| *id));
        }
    }
    runs
}

impl Gate {
    /// For a task that starts as soon as it can.
    pub(crate) fn closed(now_ms: u64) -> Gate {
        Gate { until_ms: now_ms, guesses_from_ms: u64::MAX, is_firm: true, ..Gate::default() }
    }

    pub(crate) fn takes_guesses(&self, at_ms: u64) -> bool {
        !self.is_firm && at_ms >= self.guesses_from_ms
    }

    /// Whether a task that starts at this time may use what is kept.
    pub(crate) fn lets_pass(&self, at_ms: u64, lasts: Lasts) -> bool {
        let ends_by_ms = at_ms.saturating_add(lasts.timeout_ms);
        let is_guessed_in_time =
            || ends_by_ms < self.latest_ms || at_ms.saturating_add(lasts.guess_ms) < self.until_ms;
        // The parent may be waiting for it, and would then never give its own room back.
        let is_awaited = || lasts.parent.is_some_and(|parent| self.waits_for.contains(&parent));
        if self.is_firm {
            ends_by_ms <= self.until_ms && !lasts.may_lend
        } else {
            ends_by_ms <= self.until_ms
                || self.takes_guesses(at_ms) && is_guessed_in_time()
                || is_awaited()
        }
    }

    /// When a task that may not pass now should be looked at again, if nothing else changes. The start
    /// moves away as long as what it waits for outlasts its guess.
    pub(crate) fn next_chance_ms(&self, now_ms: u64, lasts: Lasts) -> Option<u64> {
        let lasts_ms = if self.takes_guesses(now_ms) { lasts.guess_ms } else { lasts.timeout_ms };
        let recedes = (lasts_ms != u64::MAX).then(|| {
            let lacks_ms = now_ms.saturating_add(lasts_ms).saturating_sub(self.until_ms);
            let outlasts_ms = if self.until_ms > now_ms { self.until_ms } else { u64::MAX };
            now_ms.saturating_add(lacks_ms).min(outlasts_ms)
        });
        let opens = Some(self.guesses_from_ms).filter(|ms| (now_ms + 1..u64::MAX).contains(ms));
        recedes.into_iter().chain(opens).min().filter(|_| !self.is_firm)
    }
}
