//! Faults of gangs, and of tasks that may be preempted.

use super::Faults;
use crate::job::{Gang, Policy, Runner, TaskSpec, WhenFull};

impl Faults {
    /// `parallel_max` is the limit of the run; 0 for none.
    pub(super) fn sharing(&mut self, task: &TaskSpec, parallel_max: u32) {
        let problem = "cannot be used with `at_most_once`: a preempted task runs again";
        self.check(!(task.preemptible && task.at_most_once), "preemptible", problem);

        let Some(gang) = task.gang else { return };
        self.check(
            (1..=Gang::SIZE_MAX).contains(&gang.size),
            "gang",
            "must have 1 to 1,024 members",
        );

        let mut conflict = |what: &str| self.add("gang", &format!("cannot be used with {what}"));
        let has_items =
            task.items.is_some() || task.sweep.get().is_some() || task.graph.each.is_some();
        if has_items || task.array != Some(gang.array()) {
            conflict("an array, a matrix or a list: its members are its elements");
        }
        if task.runner != Runner::Process || task.is_gate() {
            conflict("a task that has no command");
        }
        if task.graph.needs.iter().any(|need| need.ends_with("[*]")) {
            conflict("`needs` with `[*]`: all members start together");
        }
        if task.checkpoint.is_some() {
            conflict("`checkpoint`: members cannot move one by one");
        }
        if task.graph.children {
            conflict("`children`");
        }
        if task.limits.on_oom.is_some() {
            conflict("`on_oom`");
        }
        if task.max_failed.is_some() {
            conflict("`max_failed`: one failure stops all members");
        }
        if task.placement.when_full == WhenFull::Fail {
            conflict("`when_full: fail`; use a pending timeout");
        }
        if !matches!(task.placement.policy, Policy::Pull | Policy::Spread) {
            conflict("another policy than `spread`");
        }
        if (1..gang.size).contains(&parallel_max) {
            conflict("a `max_parallel` of the run that is below its size");
        }
        if gang.first_only && task.container.get().is_some() {
            conflict("both `first_only` and a container");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ArraySpec, Checkpoint, JobSpec};

    fn faults(change: impl FnOnce(&mut TaskSpec)) -> String {
        let mut task = TaskSpec::new(vec!["true".into()]);
        task.gang = Some(Gang { size: 4, ..Gang::default() });
        change(&mut task);
        task.fill_gang();
        let job = JobSpec { namespace: "default".into(), tasks: vec![task], ..JobSpec::default() };
        job.faults().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn what_a_gang_cannot_do_is_named() {
        assert_eq!(faults(|task| task.preemptible = true), "");
        assert!(faults(|task| task.gang = Some(Gang::default())).contains("1 to 1,024"));
        assert!(faults(|task| task.array = Some(ArraySpec::SINGLE)).contains("an array"));
        let checkpoint = Some(Box::new(Checkpoint { signal: 10, ..Checkpoint::default() }));
        assert!(faults(|task| task.checkpoint = checkpoint).contains("`checkpoint`"));
        let both = |task: &mut TaskSpec| (task.preemptible, task.at_most_once) = (true, true);
        assert!(faults(both).starts_with("tasks[0].preemptible: "));
    }
}
