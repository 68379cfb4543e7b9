//! Recognizes the facts that are stored, or sent by the previous release, only as part of a message.
//!
//! No other code may decide by the words of a node.
//! Released programs look for the same words, so nodes must keep writing them, which the tests
//! named `released_*_depend_on_*` check.

use model::{FaultKind, NodeCondition, NodeFault};

use crate::api::{Reason, RunEnd};
use crate::job::Crowding;

/// Begins the refusal of a join that is worth repeating.
pub const TEMPORARILY_UNAVAILABLE: &str = "not just now: ";
/// The stored reason of a cancel by which a client of the script API has declared its job good.
pub const SET_GOOD: &str = "its status was set to good";

/// The condition of a node of the previous release, from its text and its limit of tasks.
pub(crate) fn node_condition(degraded: &str, crowding: Option<&Crowding>) -> NodeCondition {
    let closed_by = crowding.filter(|crowding| crowding.tasks_max == 0);
    let fault = |part: &str| {
        for kind in FaultKind::ALL {
            let words = kind.traits().words;
            // The previous release has no fault that keeps only some work away.
            if !words.is_empty()
                && NodeFault::from(kind).keeps_all_work_away()
                && let Some(cause) = part.strip_prefix(words)
            {
                return NodeFault::new(kind, cause.trim_start_matches([':', ' ']));
            }
        }
        let closes = closed_by.is_some_and(|crowding| crowding.why.contains(part));
        NodeFault::new(if closes { FaultKind::ServiceDown } else { FaultKind::Other }, part)
    };
    degraded.split("; ").filter(|part| !part.is_empty()).map(fault).collect()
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

    #[test]
    fn released_nodes_depend_on_the_texts_of_faults() {
        for (text, kind) in [
            ("its data disk is full", FaultKind::DiskFull),
            ("its data disk has no free inodes", FaultKind::NoInodes),
            ("its data disk is read-only", FaultKind::DiskReadOnly),
            ("its data disk fails: I/O error", FaultKind::DiskFails),
            ("its data disk does not respond", FaultKind::DiskHangs),
            ("its cgroups do not work: no such file", FaultKind::Cgroups),
            ("its supervisor does not respond", FaultKind::Supervisor),
            ("its health command has not ended yet", FaultKind::HealthCommand),
        ] {
            let condition = node_condition(text, None);
            assert!(condition.has(kind) && !condition.takes_work(), "{text}");
            assert_eq!(condition.to_string(), text);
        }
    }

    #[test]
    fn another_text_keeps_work_away_only_if_it_is_the_reason_for_a_limit_of_zero() {
        let none = |why: &str| Crowding { tasks_max: 0, why: why.into(), ..Crowding::default() };
        assert!(!node_condition("no answer", Some(&none("no answer"))).takes_work());
        assert!(node_condition("no answer", Some(&none("it is full"))).takes_work());
        assert!(node_condition("no answer", None).takes_work());
        assert!(!node_condition("", Some(&none("it is full"))).is_degraded());
    }
}
