//! The run times of the last two attempts of a task or an owner, from which the next one is guessed.

use model::TaskSpec;

/// The timeout that a task has declared, in seconds that are rounded up to a power of four; 0 for none.
///
/// The queue groups tasks by it, and the cost of a plan grows with the number of groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct DeclaredTimeout(u32);

impl DeclaredTimeout {
    /// That of a task without a timeout.
    pub const NONE: DeclaredTimeout = DeclaredTimeout(0);

    /// That of a task. The default timeout of a quota says nothing about the task, and counts as none.
    pub fn of(task: &TaskSpec) -> DeclaredTimeout {
        let own_ms = if task.has_default_timeout { 0 } else { task.timeout_ms };
        let shortest_ms = [own_ms, task.total_timeout_ms].into_iter().filter(|ms| *ms > 0).min();
        let seconds = shortest_ms.map_or(0, |ms| next_power_of_four(ms.div_ceil(1000)));
        DeclaredTimeout(seconds.try_into().unwrap_or(u32::MAX))
    }

    /// Whether an attempt with the timeout `earlier` tells how long a task with this one runs. Whoever
    /// changes the timeout that much expects another run time.
    fn may_learn_from(self, earlier: DeclaredTimeout) -> bool {
        self == DeclaredTimeout::NONE || self == earlier
    }
}

fn next_power_of_four(number: u64) -> u64 {
    let exponent_of_two = number.next_power_of_two().ilog2();
    1 << exponent_of_two.next_multiple_of(2)
}

/// The last two attempts, the latest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LastTimes {
    /// Their run times in whole seconds; 0 for none.
    seconds: [u32; 2],
    timeouts: [DeclaredTimeout; 2],
}

impl LastTimes {
    /// Returns the guess for a task with this timeout: the longer run time of those attempts that
    /// it may learn from. The mean is not used, because about half of all attempts would run longer.
    pub fn longest_ms(self, timeout: DeclaredTimeout) -> Option<u64> {
        let attempts = self.seconds.into_iter().zip(self.timeouts);
        let alike = attempts.filter(|(_, earlier)| timeout.may_learn_from(*earlier));
        alike.map(|(seconds, _)| u64::from(seconds) * 1000).max().filter(|ms| *ms > 0)
    }

    pub(crate) fn with(self, ran_ms: u64, timeout: DeclaredTimeout) -> LastTimes {
        let seconds = ran_ms.div_ceil(1000).max(1).try_into().unwrap_or(u32::MAX);
        LastTimes { seconds: [seconds, self.seconds[0]], timeouts: [timeout, self.timeouts[0]] }
    }

    /// The run times, as a snapshot has them.
    pub(crate) fn last_s(self) -> Vec<u32> {
        self.seconds.into_iter().take_while(|seconds| *seconds > 0).collect()
    }

    /// The timeouts, as a snapshot has them. Below level 14 there are none.
    pub(crate) fn timeouts_s(self) -> Vec<u32> {
        if self.timeouts == [DeclaredTimeout::NONE; 2] {
            return Vec::new();
        }
        self.timeouts.map(|timeout| timeout.0).into()
    }

    pub(crate) fn from_message(last_s: &[u32], timeouts_s: &[u32]) -> LastTimes {
        let both = |all: &[u32]| [0, 1].map(|at| all.get(at).copied().unwrap_or(0));
        LastTimes { seconds: both(last_s), timeouts: both(timeouts_s).map(DeclaredTimeout) }
    }

    /// Like [`LastTimes::longest_ms`], but rounded up. There are four possible results from one power
    /// of two to the next, such as 8, 10, 12 and 14 seconds.
    ///
    /// The queue groups tasks by this value, so rounding keeps the number of groups small.
    pub(crate) fn rounded_ms(self, timeout: DeclaredTimeout) -> Option<u64> {
        let seconds = self.longest_ms(timeout)? / 1000;
        Some(seconds.next_multiple_of(1 << seconds.ilog2().saturating_sub(2)) * 1000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longer_of_the_last_two_counts_in_few_steps() {
        let none = DeclaredTimeout::NONE;
        let after =
            |all: &[u64]| all.iter().fold(LastTimes::default(), |times, ms| times.with(*ms, none));
        assert_eq!(
            [&[][..], &[0], &[9_000, 1_200], &[9_000, 1_200, 5]]
                .map(|all| after(all).longest_ms(none)),
            [None, Some(1_000), Some(9_000), Some(2_000)]
        );
        assert_eq!(
            [7, 9, 61, 3_600].map(|s| after(&[s * 1000]).rounded_ms(none).unwrap() / 1000),
            [7, 10, 64, 4_096]
        );
    }

    #[test]
    fn timeouts_fall_into_few_classes() {
        let declared = |seconds: u64| {
            DeclaredTimeout::of(&TaskSpec {
                timeout_ms: seconds * 1000,
                ..TaskSpec::new(Vec::new())
            })
            .0
        };
        assert_eq!([0, 1, 2, 60, 64, 65, 3_600].map(declared), [0, 1, 4, 64, 64, 256, 4_096]);
    }

    #[test]
    fn a_task_with_a_timeout_learns_only_from_attempts_with_a_similar_one() {
        let times = LastTimes::default()
            .with(9_000, DeclaredTimeout::NONE)
            .with(5_000, DeclaredTimeout(64));
        assert_eq!(
            [0, 16, 64, 256].map(|seconds| times.longest_ms(DeclaredTimeout(seconds))),
            [Some(9_000), None, Some(5_000), None]
        );
        assert_eq!(LastTimes::from_message(&times.last_s(), &times.timeouts_s()), times);
    }
}
