//! The condition of a node: its faults, and which work each of them keeps away.
//!
//! Whoever finds a fault makes a [`NodeFault`], and placement, `node ls`, `why`, alerts and `doctor` all read that.
//! A new kind needs only a name and an arm in this file. Nothing may decide by the text of a fault.

use std::collections::BTreeSet;
use std::fmt;

use crate::gpus::GpuSet;
use crate::named_enum;
use crate::repairs::{
    REBOOT, RESTART, SHOW_ENGINE, SHOW_INODES, SHOW_LOG, SHOW_MOUNTS, SHOW_SPACE,
};
use crate::unfit_for::UnfitFor;

named_enum! {
    /// What can be wrong with a node. Likely causes come before their effects.
    FaultKind {
        /// Its data disk hangs.
        DiskHangs = "disk_hangs",
        /// No output fits on that disk.
        DiskFull = "disk_full",
        /// That disk is so full that only pinned tasks without files start.
        DiskNearlyFull = "disk_nearly_full",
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
        /// A directory that tasks need does not respond.
        DirectoryHangs = "directory_hangs",
        /// Such a directory returns errors, such as a stale file handle.
        DirectoryFails = "directory_fails",
        /// A working directory does not exist there.
        DirectoryMissing = "directory_missing",
        /// Its container engine is gone, or returns errors.
        EngineDown = "engine_down",
        /// That engine accepts calls, and does not answer them.
        EngineHangs = "engine_hangs",
        /// The pull of an image has failed, and the node is still trying.
        PullFails = "pull_fails",
        /// A task keeps failing on one GPU, and works on another.
        GpuFails = "gpu_fails",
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

/// What holds for all faults of a kind.
pub struct FaultTraits {
    /// How their texts begin. Unlike a cause, these words may be published. Empty if the cause says it all.
    pub words: &'static str,
    /// The work that they keep away, unless a fault names its directory or GPU with [`NodeFault::keeping_away`].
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
        let of_part = |words, repair| FaultTraits {
            words,
            unfit_for: UnfitFor::Nothing,
            repair: Some(repair),
        };
        let of_engine = |words, advice| FaultTraits {
            words,
            unfit_for: UnfitFor::ContainerEngine,
            repair: Some((advice, SHOW_ENGINE)),
        };
        let check_mount = (
            "repair the file server, or mount the directory again; the node then recovers by itself",
            SHOW_MOUNTS,
        );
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
            Self::DiskNearlyFull => FaultTraits {
                unfit_for: UnfitFor::DiskSpace,
                ..of_disk("its data disk is nearly full", "free space on that disk", SHOW_SPACE)
            },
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
            Self::DirectoryHangs => of_part("a directory does not respond", check_mount),
            Self::DirectoryFails => of_part("a directory returns errors", check_mount),
            Self::DirectoryMissing => of_part(
                "a directory is missing",
                ("mount or create it there, unless it belongs to other nodes only", SHOW_MOUNTS),
            ),
            Self::EngineDown => of_engine(
                "its container engine is down",
                "start Docker or Podman; the node then recovers by itself",
            ),
            Self::EngineHangs => of_engine(
                "its container engine does not respond",
                "restart Docker or Podman; the node then recovers by itself",
            ),
            Self::PullFails => of_part(
                "its pull has failed",
                (
                    "check the registry, and the name of the image; the node tries again by itself",
                    SHOW_LOG,
                ),
            ),
            Self::GpuFails => of_part(
                "tasks keep failing on a GPU",
                ("check that GPU; the node offers it again after a pause", "nvidia-smi"),
            ),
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

    /// The same fault, which keeps this work away instead of that of its kind.
    #[must_use]
    pub fn keeping_away(self, unfit_for: UnfitFor) -> NodeFault {
        NodeFault { unfit_for, ..self }
    }

    /// Whether the node takes no task at all.
    pub fn keeps_all_work_away(&self) -> bool {
        match self.unfit_for {
            UnfitFor::Nothing
            | UnfitFor::DiskSpace
            | UnfitFor::Directory(_)
            | UnfitFor::MissingDirectory { .. }
            | UnfitFor::ContainerEngine
            | UnfitFor::Image { .. }
            | UnfitFor::Gpu(_) => false,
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
    /// The directories and images that tasks have not got. They degrade no node, because any user can mistype one.
    missing: Vec<NodeFault>,
}

impl NodeCondition {
    /// The most directories, engines and images of one node that placement considers.
    pub const UNMET_NEEDS_MAX: usize = 64;

    /// All faults, the likely cause first.
    pub fn faults(&self) -> &[NodeFault] {
        &self.faults
    }

    /// The faults, and after them the missing directories and images.
    pub fn reports(&self) -> impl Iterator<Item = &NodeFault> {
        self.faults.iter().chain(&self.missing)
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

    /// The disk space, the directories, the engine and the images that the node cannot provide, sorted.
    pub fn unmet_needs(&self) -> Vec<UnfitFor> {
        let all = self.reports().map(|fault| &fault.unfit_for);
        let needs = all.filter(|one| {
            one.directory().is_some()
                || one.image().is_some()
                || matches!(one, UnfitFor::DiskSpace | UnfitFor::ContainerEngine)
        });
        BTreeSet::from_iter(needs).into_iter().take(Self::UNMET_NEEDS_MAX).cloned().collect()
    }

    /// The GPUs that the node must not offer.
    pub fn unfit_gpus(&self) -> GpuSet {
        let bit = |fault: &NodeFault| match fault.unfit_for {
            UnfitFor::Gpu(number) => 1_u64.checked_shl(number).unwrap_or(0),
            _ => 0,
        };
        GpuSet(self.faults.iter().map(bit).fold(0, |all, bit| all | bit))
    }

    /// Replaces all faults with those that were just found, and returns whether that is a change.
    /// A fault keeps its start for as long as one of its kind keeps the same work away.
    pub fn update(&mut self, found: impl IntoIterator<Item = NodeFault>, now_ms: u64) -> bool {
        let with_start = |fault: NodeFault| {
            let is_same =
                |known: &&NodeFault| known.kind == fault.kind && known.unfit_for == fault.unfit_for;
            let known = self.reports().find(is_same);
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
        let may_be_mistyped = |fault: &NodeFault| {
            fault.unfit_for.is_missing_directory() || fault.unfit_for.image().is_some()
        };
        let (missing, mut faults): (Vec<NodeFault>, Vec<NodeFault>) =
            faults.into_iter().partition(may_be_mistyped);
        faults.sort_by_key(|fault| fault.kind);
        NodeCondition { faults, missing }
    }
}

impl From<NodeFault> for NodeCondition {
    fn from(fault: NodeFault) -> NodeCondition {
        NodeCondition::from_iter([fault])
    }
}

/// All faults, and which work the node takes in spite of them. Empty if there is none.
impl fmt::Display for NodeCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |fault: &NodeFault| match fault.unfit_for.some_work() {
            Some(work) => format!("{fault} (this keeps away {work})"),
            None => fault.to_string(),
        };
        let texts: Vec<String> = self.faults.iter().map(text).collect();
        f.write_str(&texts.join("; "))?;

        let is_harmless = self.faults.iter().all(|fault| fault.unfit_for == UnfitFor::Nothing);
        // The text of another version already says this.
        if self.is_degraded() && is_harmless && !self.has(FaultKind::Other) {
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
    fn a_fault_of_a_part_leaves_the_node_open_and_names_the_work() {
        let fault =
            |cause, unfit_for| NodeFault::new(FaultKind::Other, cause).keeping_away(unfit_for);
        let home = UnfitFor::Directory("/home".to_owned());
        let condition = NodeCondition::from_iter([
            fault("no engine", UnfitFor::ContainerEngine),
            fault("it hangs", home.clone()),
            fault("it is hot", UnfitFor::Gpu(2)),
        ]);

        assert!(condition.takes_work());
        assert_eq!(condition.unmet_needs(), [home, UnfitFor::ContainerEngine]);
        assert_eq!(condition.unfit_gpus(), GpuSet(0b100));
        assert_eq!(
            condition.to_string(),
            "no engine (this keeps away tasks with an image); \
             it hangs (this keeps away tasks that need `/home`); \
             it is hot (this keeps away tasks from GPU 2)"
        );
    }

    #[test]
    fn faults_of_two_gpus_have_their_own_starts() {
        let of_gpu = |number| NodeFault::from(FaultKind::Other).keeping_away(UnfitFor::Gpu(number));
        let mut condition = NodeCondition::default();
        condition.update([of_gpu(0)], 10);
        condition.update([of_gpu(0), of_gpu(1)], 20);
        assert_eq!(Vec::from_iter(condition.faults().iter().map(|one| one.since_ms)), [10, 20]);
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
