//! The condition of a node in the messages of supervisors, sessions and peers.
//!
//! The previous release knows it only as a text and a limit of zero tasks, so these are sent and read too.

use model::{FaultKind, NodeCondition, NodeFault, UnfitFor};

use crate::job::{self, Crowding};
use crate::{released_texts, supervisor};

/// The fields with which a message carries the condition of a node.
pub struct ConditionFields {
    /// The faults.
    pub faults: Vec<job::NodeFault>,
    /// Their text.
    pub degraded: String,
    /// The limit of the node's service, or zero tasks if a fault keeps all work away.
    pub crowding: Option<Crowding>,
}

impl ConditionFields {
    /// The fields for a node with this condition, whose service may have a limit.
    pub fn new(condition: &NodeCondition, crowding: Option<Crowding>) -> ConditionFields {
        let no_task = |why| Crowding { tasks_max: 0, why, ..Crowding::default() };
        ConditionFields {
            faults: condition.reports().map(Into::into).collect(),
            degraded: condition.to_string(),
            crowding: condition.why_no_work().map(no_task).or(crowding),
        }
    }
}

/// Reads the fields of [`ConditionFields`].
pub fn node_condition(
    faults: &[job::NodeFault],
    degraded: &str,
    crowding: Option<&Crowding>,
) -> NodeCondition {
    if faults.is_empty() {
        return released_texts::node_condition(degraded, crowding);
    }
    faults.iter().map(NodeFault::from).collect()
}

impl supervisor::Condition {
    /// The message of an executor with this condition, whose service may have a limit.
    pub fn new(condition: &NodeCondition, crowding: Option<Crowding>) -> supervisor::Condition {
        let ConditionFields { faults, degraded, crowding } =
            ConditionFields::new(condition, crowding);
        let disk_hangs = condition.has(FaultKind::DiskHangs);
        supervisor::Condition { faults, degraded, crowding, disk_hangs }
    }

    /// The condition that it reports.
    pub fn node_condition(&self) -> NodeCondition {
        node_condition(&self.faults, &self.degraded, self.crowding.as_ref())
    }
}

impl crate::peer::Vitals {
    /// The condition that they report.
    pub fn node_condition(&self) -> NodeCondition {
        node_condition(&self.faults, &self.degraded, None)
    }
}

impl From<&NodeFault> for job::NodeFault {
    fn from(fault: &NodeFault) -> job::NodeFault {
        let NodeFault { kind, cause, since_ms, unfit_for } = fault.clone();
        job::NodeFault { kind: kind.to_string(), cause, since_ms, unfit_for: unfit_for.to_string() }
    }
}

impl From<&job::NodeFault> for NodeFault {
    fn from(fault: &job::NodeFault) -> NodeFault {
        let job::NodeFault { kind, cause, since_ms, unfit_for } = fault.clone();
        NodeFault {
            kind: kind.parse().unwrap_or(FaultKind::Other),
            cause,
            since_ms,
            // This version cannot tell which work a later one means.
            unfit_for: UnfitFor::parse(&unfit_for).unwrap_or(UnfitFor::AllWork),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_arrives_whole_and_closes_its_node_also_for_the_previous_release() {
        for kind in FaultKind::ALL {
            let condition =
                NodeCondition::from(NodeFault { since_ms: 7, ..NodeFault::new(kind, "a cause") });
            let sent = supervisor::Condition::new(&condition, None);
            assert_eq!(sent.node_condition(), condition);
            assert_eq!(sent.crowding.is_none(), condition.takes_work());

            let released = supervisor::Condition { faults: Vec::new(), ..sent }.node_condition();
            assert_eq!(released.takes_work(), condition.takes_work(), "{kind}");
            assert_eq!(released.to_string(), condition.to_string());
        }
    }

    #[test]
    fn a_fault_of_a_part_arrives_whole_and_leaves_its_node_open_for_the_previous_release() {
        let home = UnfitFor::Directory("/home".to_owned());
        let missing =
            |is_unmounted| UnfitFor::MissingDirectory { path: "/a:b".into(), is_unmounted };
        for unfit_for in
            [home, missing(false), missing(true), UnfitFor::ContainerEngine, UnfitFor::Gpu(1)]
        {
            let fault = NodeFault::new(FaultKind::Other, "a cause").keeping_away(unfit_for);
            let condition = NodeCondition::from(fault);
            let sent = supervisor::Condition::new(&condition, None);
            assert_eq!(sent.node_condition(), condition);

            let released = supervisor::Condition { faults: Vec::new(), ..sent }.node_condition();
            assert!(released.takes_work());
            assert_eq!(released.to_string(), condition.to_string());
        }
    }

    #[test]
    fn a_fault_of_a_later_version_keeps_work_away_unless_it_says_otherwise() {
        let takes_work = |unfit_for: &str| {
            let kind = "new".to_owned();
            let fault = job::NodeFault { kind, unfit_for: unfit_for.into(), ..Default::default() };
            node_condition(&[fault], "", None).takes_work()
        };
        assert!(takes_work("nothing"));
        assert!(!takes_work("something new"));
    }
}
