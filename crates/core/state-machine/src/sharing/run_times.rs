//! The history of run times, for the tasks of unfinished runs and for the tasks of named jobs.
//!
//! The planner guesses future run times from this history. The state machine itself must never accept
//! or refuse a command because of a guess.

use std::sync::Arc;

use imbl::OrdMap;
use model::{JobSpec, RunId, TaskPosition, TaskSpec};

use crate::queue::QueuedTask;

/// The maximum number of tasks whose run times are kept for later runs. Exceeding it evicts the
/// least recently updated half of the tasks.
const NAMES_MAX: usize = 10_000;
/// The size, in tasks, of the largest job whose run times are kept for later runs. A larger job is
/// left out entirely, because it would evict the run times of other jobs.
const TASKS_OF_JOB_MAX: usize = 1_000;

/// Two timeouts are alike if neither is longer than this many times the other.
const ALIKE_FACTOR: u64 = 2;

/// The timeout that a task has declared, in rounded seconds; 0 for none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct DeclaredTimeout(u32);

impl DeclaredTimeout {
    /// That of a task without a timeout.
    pub const NONE: DeclaredTimeout = DeclaredTimeout(0);

    /// That of a task. The default timeout of a quota says nothing about the task, and counts as none.
    pub fn of(task: &TaskSpec) -> DeclaredTimeout {
        let own_ms = if task.has_default_timeout { 0 } else { task.timeout_ms };
        let shortest_ms = [own_ms, task.total_timeout_ms].into_iter().filter(|ms| *ms > 0).min();
        let seconds = shortest_ms.map_or(0, |ms| round_up(ms.div_ceil(1000)));
        DeclaredTimeout(seconds.try_into().unwrap_or(u32::MAX))
    }

    /// Whether an attempt with the timeout `earlier` tells how long a task with this one runs. Whoever
    /// changes the timeout that much expects another run time.
    fn may_learn_from(self, earlier: DeclaredTimeout) -> bool {
        let shorter = u64::from(self.0.min(earlier.0));
        let longer = u64::from(self.0.max(earlier.0));
        self == DeclaredTimeout::NONE || longer <= shorter * ALIKE_FACTOR
    }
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
    pub(super) fn last_s(self) -> Vec<u32> {
        self.seconds.into_iter().take_while(|seconds| *seconds > 0).collect()
    }

    /// The timeouts, as a snapshot has them. Below level 14 there are none.
    pub(super) fn timeouts_s(self) -> Vec<u32> {
        if self.timeouts == [DeclaredTimeout::NONE; 2] {
            return Vec::new();
        }
        self.timeouts.map(|timeout| timeout.0).into()
    }

    pub(super) fn from_message(last_s: &[u32], timeouts_s: &[u32]) -> LastTimes {
        let both = |all: &[u32]| [0, 1].map(|at| all.get(at).copied().unwrap_or(0));
        LastTimes { seconds: both(last_s), timeouts: both(timeouts_s).map(DeclaredTimeout) }
    }

    /// Like [`LastTimes::longest_ms`], but rounded up.
    pub(crate) fn rounded_ms(self, timeout: DeclaredTimeout) -> Option<u64> {
        Some(round_up(self.longest_ms(timeout)? / 1000) * 1000)
    }
}

/// Rounds up a positive number. There are four possible results from one power of two to the next,
/// such as 8, 10, 12 and 14 seconds.
///
/// The queue groups tasks by run time and timeout, so rounding keeps the number of groups small.
fn round_up(seconds: u64) -> u64 {
    seconds.next_multiple_of(1 << seconds.ilog2().saturating_sub(2))
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RunTimes {
    /// The run times of the tasks of unfinished runs.
    pub(crate) of_tasks: OrdMap<QueuedTask, LastTimes>,
    /// The run times that are kept for later runs of named jobs, by task. Each entry also has the
    /// time of its last update, so that the oldest entries can be evicted.
    pub(super) of_names: OrdMap<Arc<str>, (LastTimes, u64)>,
}

/// Returns the key of a task in the run-time history: owner, namespace, job name and task name.
/// Tasks of unnamed or very large jobs have no key.
pub(crate) fn name(job: &JobSpec, task: TaskPosition) -> Option<String> {
    if job.name.is_empty() || job.tasks.len() > TASKS_OF_JOB_MAX {
        return None;
    }
    Some([&*job.owner, &job.namespace, &job.name, &job.tasks[task as usize].name].join("\0"))
}

impl RunTimes {
    /// Gives each task of a new run the run times of the same task in earlier runs of the job.
    pub(crate) fn begin_run(&mut self, id: RunId, job: &JobSpec) {
        for task in 0..job.tasks.len() as TaskPosition {
            let Some(key) = name(job, task) else { return };
            if let Some((times, _)) = self.of_names.get(key.as_str()) {
                self.of_tasks.insert((id, task), *times);
            }
        }
    }

    pub(crate) fn end_run(&mut self, id: RunId) {
        while let Some((&task, _)) =
            self.of_tasks.get_next(&(id, 0)).filter(|((run, _), _)| *run == id)
        {
            self.of_tasks.remove(&task);
        }
    }

    pub(crate) fn remember(&mut self, name: &str, times: LastTimes, now_ms: u64) {
        self.of_names.insert(name.into(), (times, now_ms));
        if self.of_names.len() > NAMES_MAX {
            let mut all: Vec<_> = std::mem::take(&mut self.of_names).into_iter().collect();
            all.sort_by_key(|(_, (_, at_ms))| *at_ms);
            self.of_names = all.into_iter().skip(NAMES_MAX / 2).collect();
        }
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
    fn a_task_with_a_timeout_learns_only_from_attempts_with_a_similar_one() {
        let times = LastTimes::default()
            .with(9_000, DeclaredTimeout::NONE)
            .with(5_000, DeclaredTimeout(64));
        assert_eq!(
            [0, 28, 32, 128, 160].map(|seconds| times.longest_ms(DeclaredTimeout(seconds))),
            [Some(9_000), None, Some(5_000), Some(5_000), None]
        );
        assert_eq!(LastTimes::from_message(&times.last_s(), &times.timeouts_s()), times);
    }

    #[test]
    fn the_names_that_have_ended_last_are_kept() {
        let mut all = RunTimes::default();
        (0..=NAMES_MAX as u64)
            .for_each(|at| all.remember(&at.to_string(), LastTimes::default(), at));
        assert_eq!(all.of_names.len(), NAMES_MAX / 2 + 1);
        assert!(all.of_names.contains_key("10000") && !all.of_names.contains_key("4999"));
    }
}
