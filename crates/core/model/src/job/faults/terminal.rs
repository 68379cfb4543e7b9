//! Faults of a task at a terminal, which is one command that runs once.

use super::{Fault, Faults};
use crate::job::{JobSpec, OnLost, TaskSpec};

const FIELD: &str = "process.terminal";

impl JobSpec {
    /// Gives its task a terminal.
    pub fn put_at_terminal(&mut self) {
        for task in &mut self.tasks {
            task.process.terminal = true;
            task.at_most_once = true;
            task.on_lost = OnLost::Fail;
        }
    }

    /// The fault of a job with a terminal that no call is attached to.
    pub fn fault_if_unattached(&self) -> Option<Fault> {
        let at = self.tasks.iter().position(|task| task.process.terminal)?;
        let problem = "only the call that submits a task can give it a terminal; start it with `windlass run -it`";
        Some(Fault::new(&format!("{}.{FIELD}", self.task_field(at)), problem))
    }
}

impl Faults {
    pub(super) fn terminal(&mut self, task: &TaskSpec, tasks: usize) {
        let Some(process) = task.process.get().filter(|process| process.terminal) else { return };
        let is_one = task.gang.map_or(task.array.is_none(), |gang| gang.first_only);
        for (is_there, what) in [
            (tasks > 1, "several tasks"),
            (!is_one, "several elements"),
            (task.retries.attempts > 0 || task.limits.on_oom.is_some(), "retries"),
            (task.checkpoint.is_some(), "checkpoints"),
            (process.stdin.is_some(), "a file for standard input"),
            (process.output.has_any(), "files for output"),
        ] {
            self.check(!is_there, FIELD, &format!("cannot be used with {what}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::job::faults::tests::check;

    #[test]
    fn a_terminal_is_for_one_attempt_of_one_element() {
        check(|task| task.process.terminal = true, &[]);
        check(
            |task| {
                task.process.terminal = true;
                task.retries.attempts = 1;
                task.set_indices(crate::Indices::parse("1-2").unwrap());
            },
            &["tasks[0].process.terminal"; 2],
        );
    }
}
