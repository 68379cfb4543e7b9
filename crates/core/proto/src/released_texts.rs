//! Recognizes the facts that are stored, or sent by the previous release, only as part of a message.
//!
//! No other code may decide by the words of a node.
//! Released programs look for the same words, so nodes must keep writing them, which the tests
//! named `released_*_depend_on_*` check.

use crate::api::{Reason, RunEnd};

/// Begins the refusal of a join that is worth repeating.
pub const TEMPORARILY_UNAVAILABLE: &str = "not just now: ";
/// The stored reason of a cancel by which a client of the script API has declared its job good.
pub const SET_GOOD: &str = "its status was set to good";

model::named_enum! {
    /// Why a node is degraded. The names are the words with which its reasons begin.
    NodeFault {
        /// No output fits on its data disk.
        DiskFull = "its data disk is full",
        /// No file can be created there.
        NoInodes = "its data disk has no free inodes",
        /// That disk is read-only.
        DiskReadOnly = "its data disk is read-only",
        /// That disk returns errors.
        DiskFails = "its data disk fails",
        /// That disk hangs.
        DiskHangs = "its data disk does not respond",
        /// It cannot make or enter a cgroup.
        Cgroups = "its cgroups do not work",
        /// Its supervisor is frozen.
        Supervisor = "its supervisor does not respond",
        /// Its health command has not succeeded.
        HealthCommand = "its health command",
    }
}

/// The first fault in the reason of a degraded node, which workers send only as text.
pub fn node_fault(reason: &str) -> Option<NodeFault> {
    reason
        .split("; ")
        .find_map(|part| NodeFault::ALL.into_iter().find(|fault| part.starts_with(fault.name())))
}

/// Whether a join that was refused for this reason is worth repeating.
pub fn is_temporary_join_refusal(why: &str) -> bool {
    why.starts_with(TEMPORARILY_UNAVAILABLE)
}

/// Whether the first failure of a run is an element that never started. History stores only the
/// summary.
pub fn ended_before_start(end: &RunEnd) -> bool {
    end.summary.ends_with("before it started")
}

/// Whether the reason why a task did not run names this other task. History stores only the text.
pub fn names_task(reason: &Reason, task: &str) -> bool {
    reason.text.contains(&format!("`{task}`"))
}

#[cfg(test)]
mod tests {
    use model::{Ending, NotStarted, Outcome};

    use super::*;

    #[test]
    fn released_programs_depend_on_these_texts() {
        assert_eq!(TEMPORARILY_UNAVAILABLE, "not just now: ");
        assert_eq!(SET_GOOD, "its status was set to good");

        let withdrawn = Outcome::from_ending(Ending::NotStarted(NotStarted::Withdrawn));
        assert!(ended_before_start(&RunEnd { summary: withdrawn.describe(), ..RunEnd::default() }));
    }
}
