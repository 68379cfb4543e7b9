//! The recent use of an owner, which halves with each half-life.
//!
//! It is in whole numbers and decays in steps, so that every control node gets the same result.

use model::{Counted, Resources, gpus};

use super::run_times::LastTimes;

/// Thousandths of CPUs, MiB and thousandths of GPUs; as a use, each times milliseconds.
pub type Dominant = [u64; 3];

/// The steps of one half-life.
const STEPS: u64 = 16;
/// What is left after a step, in 65,536ths: the 16th root of a half.
const LEFT_AFTER_STEP: u128 = 62_757;
/// After this many half-lives, an earlier use no longer counts.
pub(super) const HALF_LIVES_MAX: u64 = 20;

/// The resources that fair share counts.
pub fn dominant(resources: Resources, counted: &Counted) -> Dominant {
    [resources.cpu_milli, resources.memory_bytes >> 20, counted.get(gpus::NAME)]
}

/// What an owner has used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// The recent use.
    pub used: Dominant,
    /// The time up to which it is counted, Unix milliseconds.
    pub at_ms: u64,
    /// About how long its last attempts have run, in milliseconds; 0 until one has ended.
    pub usual_ms: u64,
    /// The last of those that have run to their own end.
    pub(crate) last: LastTimes,
}

impl Account {
    /// Counts the time until `now_ms`, during which the owner's attempts had `running`.
    pub(super) fn advance(&mut self, now_ms: u64, running: Dominant, half_life_ms: u64) {
        let step_ms = (half_life_ms / STEPS).max(1);
        let forgotten_ms = now_ms.saturating_sub(step_ms.saturating_mul(STEPS * HALF_LIVES_MAX));
        if self.at_ms < forgotten_ms {
            (self.used, self.at_ms) = (Dominant::default(), forgotten_ms);
        }
        while self.at_ms < now_ms {
            let step_end_ms = (self.at_ms - self.at_ms % step_ms).saturating_add(step_ms);
            let until_ms = step_end_ms.min(now_ms);
            self.add(running, until_ms - self.at_ms);
            if until_ms == step_end_ms {
                self.used =
                    self.used.map(|used| ((u128::from(used) * LEFT_AFTER_STEP) >> 16) as u64);
            }
            self.at_ms = until_ms;
        }
    }

    pub(super) fn add(&mut self, amounts: Dominant, ms: u64) {
        for (used, amount) in self.used.iter_mut().zip(amounts) {
            *used = used.saturating_add(amount.saturating_mul(ms));
        }
    }

    pub(super) fn note_run_time(&mut self, ran_ms: u64) {
        self.usual_ms = match self.usual_ms {
            0 => ran_ms,
            usual_ms => usual_ms.saturating_mul(3).saturating_add(ran_ms) / 4,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn use_halves_with_each_half_life_and_is_forgotten() {
        let after = |hours| {
            let mut account = Account { used: [1 << 40, 0, 0], ..Account::default() };
            account.advance(hours * HOUR_MS, [0; 3], HOUR_MS);
            (account.used[0] * 1000 + (1 << 39)) >> 40
        };
        assert_eq!([0, 1, 2, 3, 21].map(after), [1000, 500, 250, 125, 0]);
    }

    #[test]
    fn what_runs_counts_however_often_it_is_looked_at() {
        let (mut once, mut often) = (Account::default(), Account::default());
        once.advance(5 * HOUR_MS, [1_000, 2, 0], HOUR_MS);
        (1..=500).for_each(|at| often.advance(at * HOUR_MS / 100, [1_000, 2, 0], HOUR_MS));
        assert_eq!(once, often);
        // A steady use levels off at about one half-life over ln 2.
        assert_eq!(once.used[0] * 10 / (1_000 * HOUR_MS), 13);
    }
}
