//! Tracks an owner's recent usage for fair share. Usage halves with each half-life.
//!
//! Usage is an integer and decays in fixed steps, so that every control node computes the same value.

use model::{Counted, Resources, gpus};

use crate::last_times::LastTimes;

/// The three resources that fair share counts: thousandths of CPUs, MiB of memory and thousandths
/// of GPUs. [`Account::used`] has the same type, but its amounts are multiplied by milliseconds.
pub type Dominant = [u64; 3];

/// The number of decay steps in one half-life.
const STEPS: u64 = 16;
/// Each decay step multiplies usage by this value divided by 65,536. After 16 steps, half is left.
const LEFT_AFTER_STEP: u128 = 62_757;
/// After this many half-lives, earlier usage is forgotten.
pub(super) const HALF_LIVES_MAX: u64 = 20;

/// Extracts the resources that fair share counts: CPUs, memory and GPUs.
pub fn dominant(resources: Resources, counted: &Counted) -> Dominant {
    [resources.cpu_milli, resources.memory_bytes >> 20, counted.get(gpus::NAME)]
}

/// The recent usage and run times of one owner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// The owner's usage after decay. Usage is a resource's amount times the milliseconds held.
    pub used: Dominant,
    /// The time up to which the usage is counted, in Unix milliseconds.
    pub at_ms: u64,
    /// The moving average of the run times of the owner's attempts; 0 until one has ended.
    pub usual_ms: u64,
    /// The run times of the owner's last two attempts that exited or timed out.
    pub(crate) last: LastTimes,
}

impl Account {
    /// Brings the owner's usage up to `now_ms`, adding new usage and decaying old usage. `running`
    /// is the resources that the owner has held since `self.at_ms`.
    pub(super) fn advance(&mut self, now_ms: u64, running: Dominant, half_life_ms: u64) {
        let step_ms = (half_life_ms / STEPS).max(1);
        let forgotten_ms = now_ms.saturating_sub(step_ms.saturating_mul(STEPS * HALF_LIVES_MAX));
        if self.at_ms < forgotten_ms {
            self.used = Dominant::default();
            self.at_ms = forgotten_ms;
        }

        // Decay the usage whenever the time passes a multiple of `step_ms`. Those times are fixed,
        // so the result does not depend on how often this function is called.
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
        // Under constant load, usage levels off at about the load times the half-life divided by ln 2.
        assert_eq!(once.used[0] * 10 / (1_000 * HOUR_MS), 13);
    }
}
