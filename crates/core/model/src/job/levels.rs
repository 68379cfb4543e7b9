//! The levels that jobs and tasks need. What the previous release understands needs none.

use super::graph::After;
use super::{JobSpec, TaskSpec};
use crate::level;

impl JobSpec {
    /// The record level that every control node has to support before this job is accepted.
    pub fn level(&self) -> u32 {
        if self.graph.after.iter().any(After::is_element_wise) || self.has_expected_files() {
            return level::SAFE_DEFAULTS;
        }
        if !self.graph.locks.is_empty() {
            return level::WHOLE_RUNS;
        }
        if !self.aimed_at().is_empty() || self.allows_drained() {
            return level::MAINTENANCE;
        }
        self.tasks.iter().map(TaskSpec::level).max().unwrap_or(level::ANY)
    }
}

impl TaskSpec {
    /// The level that a node and its supervisor have to support to run it.
    pub fn level(&self) -> u32 {
        let warns_without_timeout = self.warn.is_some() && self.timeout_ms == 0;
        if warns_without_timeout || self.sweep.paths || self.has_files_per_element() {
            return level::SAFE_DEFAULTS;
        }
        if self.process.wait_for_background || self.kept_array_id().is_some() {
            return level::SAFE_DEFAULTS;
        }
        level::ANY
    }
}
