//! Which tasks are plain commands, so that a processor can run them.

use super::{JobSpec, ProcessOptions, Runner, TaskSpec};

impl JobSpec {
    /// Whether it names no user, and has no tasks that could pass each other results.
    pub fn is_plain(&self) -> bool {
        self.tasks.len() == 1 && self.run_as.is_empty()
    }
}

impl TaskSpec {
    /// Whether it needs nothing but its command and its variables.
    pub fn is_plain(&self) -> bool {
        let is_plain = |process: &ProcessOptions| {
            let ProcessOptions { merge_output, replace, .. } = process.clone();
            *process == ProcessOptions { merge_output, replace, ..ProcessOptions::default() }
        };
        self.runner == Runner::Process
            && self.process.get().is_none_or(is_plain)
            && (self.secrets.is_empty() && self.named_secrets.is_empty() && !self.graph.children)
            && (self.limits.get().is_none() && self.warn.is_none() && !self.has_own_files())
    }
}
