//! Counts the contents of a job while it is read, so that its reader can stop at a limit.
//!
//! A value takes two bytes in a request and up to a hundred in memory, so the size of a request says
//! little about its cost.

use super::limits::{JOB_VALUES_MAX, TASKS_MAX};
use super::{Fault, TaskSpec};

/// The limit that a job or a request exceeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TooLarge {
    /// [`TASKS_MAX`].
    #[error("more than 200,000 tasks")]
    Tasks,
    /// [`JOB_VALUES_MAX`].
    #[error(
        "more than 3,000,000 arguments, variables and other values in all tasks together; use an array, or several jobs"
    )]
    Values,
    /// [`super::limits::PART_VALUES_MAX`].
    #[error(
        "more than 250,000 values, which is the limit for each task, and for all else together"
    )]
    Part,
}

impl From<TooLarge> for Fault {
    fn from(limit: TooLarge) -> Fault {
        Fault::new("tasks", &limit.to_string())
    }
}

/// What has been read of a job so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tally {
    tasks: usize,
    values: usize,
}

impl Tally {
    /// Counts a task with its values.
    pub fn add_task(&mut self, task: &TaskSpec) -> Result<(), TooLarge> {
        self.tasks += 1;
        if self.tasks > TASKS_MAX { Err(TooLarge::Tasks) } else { self.add_values(task.values()) }
    }

    /// Counts values that are added to the tasks.
    pub fn add_values(&mut self, count: usize) -> Result<(), TooLarge> {
        self.values = self.values.saturating_add(count);
        if self.values > JOB_VALUES_MAX { Err(TooLarge::Values) } else { Ok(()) }
    }
}

impl TaskSpec {
    /// The number of values in its lists and maps. An entry with several parts, such as a variable,
    /// counts twice. `needs` does not count: it is stored as one text, and has a limit of its own.
    pub fn values(&self) -> usize {
        let nodes = &*self.nodes;
        let process = &*self.process;
        let single = self.command.len() + self.files.artifacts.len() + nodes.names.len();
        let double = [
            self.env.len() + self.secrets.len() + self.named_secrets.len(),
            self.locks.iter().count() + self.counted.iter().count(),
            self.files.uploads.len() + self.container.volumes.len() + self.limits.io.len(),
            process.ulimits.len() + process.raw_words.len() + process.expected_files.len(),
        ];
        let single = single + process.slurm.as_ref().map_or(0, |slurm| slurm.exported.len());
        let single = single + self.sweep.get().map_or(0, super::Sweep::values);
        single + nodes.constraints.len() + nodes.prefer.len() + 2 * double.iter().sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admitted(task: &TaskSpec) -> (usize, TooLarge) {
        let mut tally = Tally::default();
        (0..).find_map(|count| Some((count, tally.add_task(task).err()?))).unwrap()
    }

    #[test]
    fn the_first_limit_that_is_passed_counts() {
        let mut task = TaskSpec::new(vec![String::new(); 10]);
        assert_eq!(admitted(&task), (TASKS_MAX, TooLarge::Tasks));
        task.env = vec![Default::default(); 45];
        assert_eq!(admitted(&task), (JOB_VALUES_MAX / 100, TooLarge::Values));
    }
}
