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
        let has_items =
            task.items.is_some() || task.sweep.get().is_some() || task.graph.each.is_some();
        let is_element_wise = task.graph.needs.iter().any(|need| need.ends_with("[*]"));
        for (is_used, what) in [
            (
                has_items || task.array != Some(gang.array()),
                "an array, a matrix or a list: its members are its elements",
            ),
            (task.runner != Runner::Process || task.is_gate(), "a task that has no command"),
            (is_element_wise, "`needs` with `[*]`: all members start together"),
            (task.checkpoint.is_some(), "`checkpoint`: members cannot move one by one"),
            (task.graph.children, "`children`"),
            (task.limits.on_oom.is_some(), "`on_oom`"),
            (task.max_failed.is_some(), "`max_failed`: one failure stops all members"),
            (
                task.placement.when_full == WhenFull::Fail,
                "`when_full: fail`; use a pending timeout",
            ),
            (
                !matches!(task.placement.policy, Policy::Pull | Policy::Spread),
                "another policy than `spread`",
            ),
            (
                (1..gang.size).contains(&parallel_max),
                "a `max_parallel` of the run that is below its size",
            ),
            (
                gang.first_only && task.container.get().is_some(),
                "both `first_only` and a container",
            ),
        ] {
            if is_used {
                self.add("gang", &format!("cannot be used with {what}"));
            }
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
