//! The condition of a node: its faults, and which work each of them keeps away.
//!
//! Whoever finds a fault makes a [`NodeFault`], and placement, `node ls`, `why`, alerts and `doctor` all read that.
//! A new kind needs only a name and an arm in this file. Nothing may decide by the text of a fault.

use std::fmt;

use crate::named_enum;
use crate::repairs::{REBOOT, RESTART, SHOW_INODES, SHOW_SPACE};

named_enum! {
    /// What can be wrong with a node. Likely causes come before their effects.
    FaultKind {
        /// Its data disk hangs.
        DiskHangs = "disk_hangs",
        /// No output fits on that disk.
        DiskFull = "disk_full",
        /// No file can be created there.
        NoInodes = "no_inodes",
        /// That disk is read-only.
        DiskReadOnly = "disk_read_only",
        /// That disk returns errors.
        DiskFails = "disk_fails",
        /// It cannot make or enter a cgroup.
        Cgroups = "cgroups",
        /// Its supervisor is frozen.
        Supervisor = "supervisor",
        /// Its health command has not succeeded.
        HealthCommand = "health_command",
        /// The service that runs its tasks does not respond.
        ServiceDown = "service_down",
        /// That service works, but gives no answer about a job.
        JobUnanswered = "job_unanswered",
        /// A process survives SIGKILL.
        Unkillable = "unkillable",
        /// It is shutting down.
        Leaving = "leaving",
        /// The leader refuses it for its version.
        TooOld = "too_old",
        /// A node of another version has reported a kind that this version does not know.
        Other = "other",
    }
}

named_enum! {
    /// The work that a fault keeps away from its node.
    UnfitFor {
        /// None, because a single task can cause the fault, and must not close the node to others.
        Nothing = "nothing",
        /// Work that needs the data disk. Every task does, for its output.
        DataDisk = "data_disk",
        /// All work.
        AllWork = "all_work",
    }
}

/// What holds for all faults of a kind.
pub struct FaultTraits {
    /// How their texts begin. Unlike a cause, these words may be published. Empty if the cause says it all.
    pub words: &'static str,
    /// The work that they keep away.
    pub unfit_for: UnfitFor,
    /// What an operator can do, and a command for it. `None` if only the cause can tell.
    pub repair: Option<(&'static str, &'static str)>,
}

impl FaultKind {
    /// What holds for all faults of this kind.
    pub fn traits(self) -> FaultTraits {
        let of_disk = |words, advice, command| FaultTraits {
            words,
            unfit_for: UnfitFor::DataDisk,
            repair: Some((advice, command)),
        };
        let of_node = |words, repair| FaultTraits { words, unfit_for: UnfitFor::AllWork, repair };
        let check_disk =
            "look for errors with `dmesg`; a reboot checks the disk and mounts it again";

        match self {
            Self::DiskHangs => of_disk(
                "its data disk does not respond",
                "look for errors with `dmesg`; if a backup has left the disk frozen, unfreeze it",
                "fsfreeze --unfreeze \"$(stat --format %m DATA_DIR)\"",
            ),
            Self::DiskFull => {
                of_disk("its data disk is full", "free space on that disk", SHOW_SPACE)
            }
            Self::NoInodes => of_disk(
                "its data disk has no free inodes",
                "delete files on that disk",
                SHOW_INODES,
            ),
            Self::DiskReadOnly => of_disk("its data disk is read-only", check_disk, REBOOT),
            Self::DiskFails => of_disk("its data disk fails", check_disk, REBOOT),
            Self::Cgroups => of_node(
                "its cgroups do not work",
                Some(("restart the node, in a unit with `Delegate=yes`", RESTART)),
            ),
            Self::Supervisor => of_node(
                "its supervisor does not respond",
                Some(("restart the node, which loses its attempts", RESTART)),
            ),
            Self::HealthCommand => of_node("its health command", None),
            Self::Leaving => of_node("it is being taken down", None),
            Self::ServiceDown | Self::TooOld => of_node("", None),
            Self::JobUnanswered | Self::Unkillable | Self::Other => {
                FaultTraits { words: "", unfit_for: UnfitFor::Nothing, repair: None }
            }
        }
    }
}

/// Something that is wrong with a node itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeFault {
    /// What it is.
    pub kind: FaultKind,
    /// The details, such as an error of the system or the output of a command. May be empty.
    pub cause: String,
    /// When it began, in Unix milliseconds by the node's clock; 0 if that is not known.
    pub since_ms: u64,
    /// The work that it keeps away.
    pub unfit_for: UnfitFor,
}

impl NodeFault {
    /// A fault without a start, which [`NodeCondition::update`] gives it.
    pub fn new(kind: FaultKind, cause: impl Into<String>) -> NodeFault {
        NodeFault { kind, cause: cause.into(), since_ms: 0, unfit_for: kind.traits().unfit_for }
    }

    /// Whether the node takes no task at all.
    pub fn keeps_all_work_away(&self) -> bool {
        match self.unfit_for {
            UnfitFor::Nothing => false,
            UnfitFor::DataDisk | UnfitFor::AllWork => true,
        }
    }
}

impl From<FaultKind> for NodeFault {
    fn from(kind: FaultKind) -> NodeFault {
        NodeFault::new(kind, "")
    }
}

impl fmt::Display for NodeFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = self.kind.traits().words;
        let cause = &self.cause;
        if words.is_empty() || cause.is_empty() {
            write!(f, "{words}{cause}")
        } else if self.kind == FaultKind::HealthCommand {
            write!(f, "{words} {cause}")
        } else {
            write!(f, "{words}: {cause}")
        }
    }
}

/// The faults of a node, in the order of their kinds. A node with any is *degraded*.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeCondition {
    faults: Vec<NodeFault>,
}

impl NodeCondition {
    /// All faults, the likely cause first.
    pub fn faults(&self) -> &[NodeFault] {
        &self.faults
    }

    /// Whether there is any fault.
    pub fn is_degraded(&self) -> bool {
        !self.faults.is_empty()
    }

    /// Whether there is a fault of this kind.
    pub fn has(&self, kind: FaultKind) -> bool {
        self.faults.iter().any(|fault| fault.kind == kind)
    }

    /// Whether any task may be placed on the node.
    pub fn takes_work(&self) -> bool {
        !self.faults.iter().any(NodeFault::keeps_all_work_away)
    }

    /// Why the node takes no work; `None` if it does.
    pub fn why_no_work(&self) -> Option<String> {
        let faults = self.faults.iter().filter(|fault| fault.keeps_all_work_away());
        let texts: Vec<String> = faults.map(NodeFault::to_string).collect();
        if texts.is_empty() { None } else { Some(texts.join("; ")) }
    }

    /// Replaces all faults with those that were just found, and returns whether that is a change.
    /// A fault keeps its start for as long as its kind lasts.
    pub fn update(&mut self, found: impl IntoIterator<Item = NodeFault>, now_ms: u64) -> bool {
        let with_start = |fault: NodeFault| {
            let known = self.faults.iter().find(|known| known.kind == fault.kind);
            NodeFault { since_ms: known.map_or(now_ms, |known| known.since_ms), ..fault }
        };
        let updated: NodeCondition = found.into_iter().map(with_start).collect();

        let has_changed = updated != *self;
        *self = updated;
        has_changed
    }
}

impl FromIterator<NodeFault> for NodeCondition {
    fn from_iter<I: IntoIterator<Item = NodeFault>>(faults: I) -> NodeCondition {
        let mut faults: Vec<NodeFault> = faults.into_iter().collect();
        faults.sort_by_key(|fault| fault.kind);
        NodeCondition { faults }
    }
}

impl From<NodeFault> for NodeCondition {
    fn from(fault: NodeFault) -> NodeCondition {
        NodeCondition { faults: vec![fault] }
    }
}

/// All faults, and whether the node takes work in spite of them. Empty if there is none.
impl fmt::Display for NodeCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let texts: Vec<String> = self.faults.iter().map(NodeFault::to_string).collect();
        f.write_str(&texts.join("; "))?;

        // The text of another version already says this.
        if self.is_degraded() && self.takes_work() && !self.has(FaultKind::Other) {
            f.write_str(" (this keeps no other work away)")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unkillable() -> NodeFault {
        NodeFault::new(FaultKind::Unkillable, "a process survives SIGKILL")
    }

    #[test]
    fn the_text_says_if_a_degraded_node_takes_work() {
        let harmless = NodeCondition::from(unkillable());
        assert!(harmless.is_degraded() && harmless.takes_work());
        assert_eq!(
            harmless.to_string(),
            "a process survives SIGKILL (this keeps no other work away)"
        );
        assert_eq!(harmless.why_no_work(), None);

        let fails = NodeFault::new(FaultKind::DiskFails, "I/O error");
        let closed = NodeCondition::from_iter([unkillable(), fails]);
        assert!(!closed.takes_work());
        assert_eq!(
            closed.to_string(),
            "its data disk fails: I/O error; a process survives SIGKILL"
        );
        assert_eq!(closed.why_no_work().unwrap(), "its data disk fails: I/O error");
    }

    #[test]
    fn a_fault_keeps_its_start_while_its_kind_lasts() {
        let failed = |cause| NodeFault::new(FaultKind::HealthCommand, cause);
        let starts = |condition: &NodeCondition| {
            Vec::from_iter(condition.faults().iter().map(|fault| fault.since_ms))
        };

        let mut condition = NodeCondition::default();
        assert!(condition.update([failed("exits with 1")], 10));
        assert!(!condition.update([failed("exits with 1")], 20));
        assert!(condition.update([unkillable(), failed("exits with 2")], 30));
        assert_eq!(starts(&condition), [10, 30]);

        assert!(condition.update([], 40));
        assert!(condition.update([failed("exits with 1")], 50));
        assert_eq!(starts(&condition), [50]);
    }
}
