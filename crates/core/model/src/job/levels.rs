//! The levels that jobs and tasks need.

use super::*;
use crate::level;

impl JobSpec {
    /// The record level that every control node has to support before this job is accepted.
    pub fn level(&self) -> u32 {
        let of_tasks = self.tasks.iter().map(TaskSpec::level).max().unwrap_or(level::FIRST);

        // The features are tested from the highest level to the lowest.
        if self.tasks.iter().any(TaskSpec::reboots) {
            return of_tasks.max(level::REBOOTS);
        }
        if self.tasks.iter().any(|task| task.outlast_ms.is_some()) {
            return of_tasks.max(level::EXTENSIONS);
        }
        if self.graph.in_order {
            return of_tasks.max(level::ORDERED_TRIGGERS);
        }
        if self.tasks.iter().any(TaskSpec::takes_idle_gpus) {
            return of_tasks.max(level::EXCLUSIVE_GPUS);
        }
        if self.graph.start_delay_ms > 0 {
            return of_tasks.max(level::START_DELAYS);
        }
        if self.paired_by_node().next().is_some() {
            return of_tasks.max(level::BOUND_ELEMENTS);
        }
        if self.tasks.iter().any(|task| task.graph.approvers.is_some()) {
            return of_tasks.max(level::APPROVERS);
        }
        if self.alerts.iter().any(|alert| alert.on == alerts::AlertKind::Approval) {
            return of_tasks.max(level::MORE_ALERTS);
        }
        if self.tasks.iter().any(|task| task.each_node.is_some()) {
            return of_tasks.max(level::EACH_NODE);
        }
        if self.tasks.iter().any(|task| task.poll_ms > 0) {
            return of_tasks.max(level::POLLS);
        }
        if self.graph.after.iter().any(|after| after.or_start) {
            return of_tasks.max(level::AFTER_START);
        }
        if self.tasks.iter().any(Self::needs_any_sweep_names) {
            return of_tasks.max(level::SWEEPS_WITH_ANY_NAMES);
        }
        if !self.alerts.is_empty() {
            return of_tasks.max(level::ALERTS);
        }
        if self.tasks.iter().any(|task| task.placement.count_disk) {
            return of_tasks.max(level::FREE_DISK);
        }
        if self.tasks.iter().any(|task| task.sweep.get().is_some()) {
            return of_tasks.max(level::SWEEPS);
        }
        if self.tasks.iter().any(|task| task.preemptible) {
            return of_tasks.max(level::SHARING);
        }
        if self.graph.not_before_ms > 0 || self.graph.starts_held {
            return of_tasks.max(level::LATER_STARTS);
        }
        if !self.description.is_empty() {
            return of_tasks.max(level::DESCRIPTIONS);
        }
        let is_measured = |task: &TaskSpec| task.placement.by == By::Measured;
        if of_tasks > level::GRAPHS || self.tasks.iter().any(is_measured) {
            return of_tasks.max(level::LIMITS_AND_FILES);
        }

        // Older versions would take such a name for the number of a run.
        let mut names = [&self.namespace, &self.name].into_iter();
        if self.is_graph() || names.any(|name| name.starts_with(|c: char| c.is_ascii_digit())) {
            return level::GRAPHS;
        }
        let has_lock_or_secret =
            |task: &TaskSpec| !task.locks.is_empty() || !task.named_secrets.is_empty();
        if self.source.is_some() || self.tasks.iter().any(has_lock_or_secret) {
            return level::REGISTERED_JOBS;
        }
        of_tasks
    }

    /// Whether a task uses the names of its sweep in a way that needs `level::SWEEPS_WITH_ANY_NAMES`.
    fn needs_any_sweep_names(task: &TaskSpec) -> bool {
        let Some(sweep) = task.sweep.get() else { return false };
        let script = other_language_position(&task.command).map(|at| &task.command[at]);
        sweep.has_alike_names() || script.is_some_and(|text| sweep.name_in(text).is_some())
    }
}

impl TaskSpec {
    /// The level that a node has to support to run it: see [`level`].
    pub fn level(&self) -> u32 {
        let has_gpus = self.counted.get(crate::gpus::NAME) > 0;
        let is_new_list = self.items.is_some_and(|items| items.kind == ItemsKind::NulSeparated);
        let asks_of_node = !self.counted.is_empty() || self.nodes.get().is_some();
        let levels = [
            self.process.get().map(ProcessOptions::level),
            self.limits.get().map(Limits::level),
            (is_new_list || asks_of_node).then_some(level::PROCESS_OPTIONS),
            (self.has_own_files() || has_gpus).then_some(level::LIMITS_AND_FILES),
            self.container.mounts_parts().then_some(level::MOUNTED_PARTS),
            self.checkpoint.is_some().then_some(level::CHECKPOINTS),
            self.gang.is_some().then_some(level::SHARING),
            self.has_sealed_variables().then_some(level::SEALED_VARIABLES),
            self.warn.filter(|warn| warn.to != SignalTarget::All).map(|_| level::SIGNALS),
            (self.files.optional_count > 0).then_some(level::OPTIONAL_ARTIFACTS),
        ];
        levels.into_iter().flatten().max().unwrap_or(level::FIRST)
    }
}
