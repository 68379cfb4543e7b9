//! The result of a run as a whole.

use model::{RunId, TaskSpec, TaskState, level};

use super::{Run, TaskRun};

/// The result of a run, as far as its elements have ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// Its state.
    pub state: TaskState,
    /// The exit code of `run` and `wait`.
    pub exit_code: i32,
    /// A description such as `failed: exit code 3`.
    pub summary: String,
}

impl Run {
    /// The result so far.
    pub fn verdict(&self) -> Verdict {
        if self.graph.as_ref().is_some_and(|graph| graph.has_timed_out) {
            let summary = "timed_out: the run took longer than its time limit".to_owned();
            return Verdict { state: TaskState::TimedOut, exit_code: 124, summary };
        }

        let tasks = self.tasks.iter().zip(&self.spec.tasks);
        let states = tasks.clone().flat_map(|(task, spec)| self.counted_states(task, spec));
        let state = TaskState::overall(states);

        // A graph reports a main task before a `finally` task, and a failure before its consequences.
        let failures = tasks.filter_map(|(task, spec)| {
            let worst = TaskState::overall(self.counted_states(task, spec));
            if self.graph.is_some() && !worst.is_unsuccessful() {
                return None;
            }
            let consequences = [TaskState::Canceled, TaskState::UpstreamFailed];
            let consequence = consequences.iter().position(|state| *state == worst);
            let order = self.graph.is_some().then_some((spec.graph.is_finally, consequence));
            Some((order, task.first_failure.as_ref()?, &spec.name))
        });

        let (exit_code, mut summary) = match failures.min_by_key(|(order, ..)| *order) {
            Some((Some(_), failure, name)) if self.tasks.len() > 1 => {
                (failure.exit_code, format!("{} (task {name})", failure.summary))
            }
            Some((_, failure, _)) => (failure.exit_code, failure.summary.clone()),
            None if state == TaskState::Skipped => {
                (0, "succeeded: all its tasks were skipped".to_owned())
            }
            None => (0, "succeeded".to_owned()),
        };
        if state.is_unsuccessful()
            && state != TaskState::Canceled
            && let Some(site) = self.failure_site()
        {
            summary = format!("{summary}; {}", site.text);
        }
        Verdict { state: state.of_run(), exit_code, summary }
    }

    /// The first run below this one that has failed although this one has succeeded, in a batch of this level.
    ///
    /// The verdict leaves it out, because a task may have asked for its result later, and handled that.
    pub(crate) fn failed_below(&self, level: u32) -> Option<RunId> {
        if level < level::JOB_HEALTH {
            return None;
        }
        let failed = self.graph.as_ref()?.children.failed().into_iter();
        let counted =
            failed.filter(|(task, _)| !self.spec.tasks[*task as usize].graph.allow_failure);
        let first = counted.map(|(_, run)| run).min()?;
        (self.verdict().state == TaskState::Succeeded).then_some(first)
    }

    /// The final states of a task's elements, with allowed failures as successes. A cancel of the
    /// whole run counts in any case.
    fn counted_states(&self, task: &TaskRun, spec: &TaskSpec) -> impl Iterator<Item = TaskState> {
        task.ended.keys().map(move |&state| {
            let is_allowed = spec.graph.allow_failure
                && state.is_unsuccessful()
                && !(state == TaskState::Canceled && self.canceled.is_some());
            if is_allowed { TaskState::Succeeded } else { state }
        })
    }
}
