//! Recognizes the facts that released versions send or store only as part of a message.
//!
//! No other code may decide by the words of a node. Where a fact has a field, that is read first.
//! Released programs look for the same words, so nodes must keep writing them, which the tests
//! named `released_*_depend_on_*` check.

use crate::api::{CreateTokenResponse, NodeStatus, Reason, RunEnd};
use crate::job::{ExecOutput, exec_output};

/// Begins the refusal of a join that is worth repeating.
pub const TEMPORARILY_UNAVAILABLE: &str = "not just now: ";
/// The stored reason of a cancel by which a client of the script API has declared its job good.
pub const SET_GOOD: &str = "its status was set to good";

const NO_PROCESS: &str = "it has not started, or has ended";

/// Whether a command was not run because its attempt has not started, or has ended.
pub fn has_no_process(output: &ExecOutput) -> bool {
    output.has_no_process
        || matches!(&output.kind, Some(exec_output::Kind::Error(why)) if why == NO_PROCESS)
}

/// Whether the message of a gRPC status says that the task is not running.
pub fn is_not_running(message: &str) -> bool {
    message.starts_with("nothing of") || message == NO_PROCESS
}

/// Whether the warning about a new token is that it lets jobs run as root.
pub fn warns_of_root(created: &CreateTokenResponse) -> bool {
    created.warns_of_root || created.warning.contains("as root")
}

/// The reason of a node that has no `degraded_reason`, without who has drained it.
pub fn reason_without_actor(node: &NodeStatus) -> &str {
    let drain = node.reason.strip_prefix("drained by ").and_then(|rest| rest.split_once(": "));
    drain.map_or(&node.reason, |(_actor, reason)| reason)
}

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
    use model::{Ending, NotStarted, Outcome, Refused};

    use super::*;

    fn error(why: &str) -> ExecOutput {
        ExecOutput::from(exec_output::Kind::Error(why.to_owned()))
    }

    #[test]
    fn released_programs_depend_on_these_texts() {
        // `port-forward`, `rsh`, `srun` and control nodes retry on these two.
        assert_eq!(Refused::NoProcess.to_string(), "it has not started, or has ended");
        assert!(Refused::NotRunning { id: "7".into() }.to_string().starts_with("nothing of"));

        assert_eq!(TEMPORARILY_UNAVAILABLE, "not just now: ");
        assert_eq!(SET_GOOD, "its status was set to good");

        let withdrawn = Outcome::from_ending(Ending::NotStarted(NotStarted::Withdrawn));
        assert!(ended_before_start(&RunEnd { summary: withdrawn.describe(), ..RunEnd::default() }));
    }

    #[test]
    fn texts_of_released_nodes_are_recognized() {
        assert!(has_no_process(&error("it has not started, or has ended")));
        assert!(!has_no_process(&error("its node runs 64 such commands already")));

        assert!(is_not_running("nothing of `7` is running"));
        assert!(!is_not_running("`7` has several running elements"));

        let node = NodeStatus { reason: "drained by user:ann: disk".into(), ..Default::default() };
        assert_eq!(reason_without_actor(&node), "disk");
    }

    #[test]
    fn a_field_counts_whatever_the_text_says() {
        assert!(has_no_process(&ExecOutput { has_no_process: true, ..error("other words") }));
        assert!(warns_of_root(&CreateTokenResponse { warns_of_root: true, ..Default::default() }));
    }
}
