//! The history of run times, for the tasks of unfinished runs and for the tasks of named jobs.
//!
//! The planner guesses future run times from this history. The state machine itself must never accept
//! or refuse a command because of a guess.

use std::sync::Arc;

use imbl::OrdMap;
use model::{JobSpec, RunId, TaskPosition};

use crate::last_times::LastTimes;
use crate::queue::QueuedTask;

/// The maximum number of tasks whose run times are kept for later runs. Exceeding it evicts the
/// least recently updated half of the tasks.
const NAMES_MAX: usize = 10_000;
/// The size, in tasks, of the largest job whose run times are kept for later runs. A larger job is
/// left out entirely, because it would evict the run times of other jobs.
const TASKS_OF_JOB_MAX: usize = 1_000;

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
    fn the_names_that_have_ended_last_are_kept() {
        let mut all = RunTimes::default();
        (0..=NAMES_MAX as u64)
            .for_each(|at| all.remember(&at.to_string(), LastTimes::default(), at));
        assert_eq!(all.of_names.len(), NAMES_MAX / 2 + 1);
        assert!(all.of_names.contains_key("10000") && !all.of_names.contains_key("4999"));
    }
}
