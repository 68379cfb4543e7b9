//! Notes how long attempts have run, and keeps the shapes of queued tasks in step with that.

use model::definition::LOOK_LABEL;
use model::{JobSpec, TaskSpec, level};

use crate::queue::{QueuedTask, timeout_ms};
use crate::sharing::run_times::name;
use crate::sharing::{DeclaredTimeout, LastTimes, UNKNOWN_RUN_TIME_MS};
use crate::state::State;

impl State {
    /// Notes an attempt that has run to its own end, with the time before its checkpoints.
    pub(crate) fn note_run_time(&mut self, job: &JobSpec, task: QueuedTask, ran_ms: u64) {
        let timeout = self.timeout_to_note(job, task);
        let times = self.sharing.times_of_task(task).with(ran_ms, timeout);
        if self.level < level::TYPICAL_RUN_TIMES || is_typical(job, &job.tasks[task.1 as usize]) {
            let account = self.sharing.open_account(&job.owner, self.time_ms);
            account.last = account.last.with(ran_ms, timeout);
        }
        if !self
            .runs
            .get_if_decoded(task.0)
            .is_some_and(|run| run.tasks[task.1 as usize].has_ended())
        {
            self.set_run_times(task, times);
        } else if let Some(name) = name(job, task.1) {
            self.sharing.run_times.remember(&name, times, self.time_ms);
        }
    }

    /// Notes an attempt that was stopped and runs again, if it shows that its task takes longer than was known.
    pub(crate) fn note_least_run_time(&mut self, job: &JobSpec, task: QueuedTask, ran_ms: u64) {
        let timeout = self.timeout_to_note(job, task);
        let own = self.sharing.times_of_task(task);
        let of_owner = self.sharing.times_of_owner(&job.owner);
        let known_ms = own.longest_ms(timeout).or_else(|| of_owner.longest_ms(timeout));
        if known_ms.is_none() && timeout != DeclaredTimeout::NONE {
            // The task is expected to run until its timeout, and a part of an attempt does not refute that.
            return;
        }

        if ran_ms > known_ms.unwrap_or(UNKNOWN_RUN_TIME_MS) {
            self.set_run_times(task, own.with(ran_ms, timeout));
        }
    }

    fn timeout_to_note(&self, job: &JobSpec, task: QueuedTask) -> DeclaredTimeout {
        if self.level < level::SAFE_DEFAULTS {
            return DeclaredTimeout::NONE;
        }
        DeclaredTimeout::of(&job.tasks[task.1 as usize])
    }

    /// A queued task gets the shape that has these times.
    pub(crate) fn set_run_times(&mut self, task: QueuedTask, times: LastTimes) {
        let before = self.sharing.times_of_task(task);
        if before == times {
            return;
        }
        self.sharing.run_times.of_tasks.insert(task, times);

        let run = self.run(task.0).filter(|run| run.tasks.len() > task.1 as usize);
        let Some(run) = run else { return };
        let spec = &run.spec.tasks[task.1 as usize];
        let timeout = DeclaredTimeout::of(spec);
        if before.rounded_ms(timeout) == times.rounded_ms(timeout) {
            return;
        }

        let shape = self.shape(&run, task);
        if self.queue.remove(&shape.clone().after(before), task) {
            self.queue.insert(shape, task, timeout_ms(spec));
        }
    }

    /// Whether the planner may use guessed run times: the setting is on, and the cluster supports it.
    pub fn guesses_enabled(&self) -> bool {
        self.level >= level::GUESSES && self.sharing.settings().guesses
    }
}

/// Whether the run time of a task says something about the other tasks of its owner. That of a shell, of a notebook, or
/// of one look of a poll or a watch does not.
fn is_typical(job: &JobSpec, task: &TaskSpec) -> bool {
    let is_look = task.poll_ms > 0 || job.labels.iter().any(|(key, _)| key == LOOK_LABEL);
    !is_look && !task.is_interactive()
}
