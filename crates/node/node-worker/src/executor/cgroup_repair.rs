//! Keeps a supervisor of 0.2.0 or earlier usable after its empty cgroups were removed.
//!
//! systemd removes them when the daemon's unit stops, so also during the upgrade. Such a supervisor
//! would then refuse every task, and it cannot be replaced while it runs one. So the daemon
//!
//! - creates the supervisor's directories again,
//! - keeps it from using the removed cgroups that it still has in its pool, and
//! - has the attempts tried again that it has refused for this reason.

use std::path::{Path, PathBuf};

use model::Controllers;
use node_base::clock::since_boot;
use proto::job::{OnOom, not_started, outcome};
use proto::supervisor::{FromSupervisor, Hello, ToSupervisor, from_supervisor, to_supervisor};
use rustix::io::Errno;

/// From this level on, a supervisor creates its cgroups again by itself.
const RESTORES_CGROUPS: u32 = 7;
/// How the released supervisors begin the reason of a start that has failed at its cgroup.
const CGROUP_FAILURES: [&str; 3] =
    ["cannot make a cgroup for it: ", "cannot make a process: ", "cannot enter its cgroup: "];

/// The repair of one supervisor's cgroups.
#[derive(Debug)]
pub(super) struct CgroupRepair {
    data_dir: PathBuf,
    controllers: Controllers,
    /// When the cgroups were last repaired, in microseconds since boot.
    repaired_us: u64,
}

impl CgroupRepair {
    /// Repairs the cgroups of the supervisor that has sent this hello; `None` if it needs no help.
    pub(super) fn begin(data_dir: &Path, hello: &Hello) -> Option<CgroupRepair> {
        if hello.level >= RESTORES_CGROUPS {
            return None;
        }
        let bits = hello.enforcement.as_ref().map_or(0, |enforcement| enforcement.controllers);
        let controllers = Controllers::from_bits(bits);
        let mut repair =
            CgroupRepair { data_dir: data_dir.to_owned(), controllers, repaired_us: 0 };
        repair.repair();
        Some(repair)
    }

    fn repair(&mut self) {
        self.repaired_us = (since_boot().as_micros() as u64).max(self.repaired_us + 1);
        if let Err(error) = runner::containment::record::restore(&self.data_dir, self.controllers) {
            tracing::warn!(%error, "cannot create the cgroups of an older supervisor again; drain the node, so that the supervisor is replaced");
        }
    }

    /// Makes a start avoid all cgroups that were pooled before the last repair.
    ///
    /// A pooled cgroup is used only for a task with equal limits. `on_oom` takes part in that
    /// comparison, and has no other effect in a supervisor: the leader decides about retries.
    pub(super) fn before_send(&self, message: &mut ToSupervisor) {
        let Some(to_supervisor::Kind::Start(start)) = &mut message.kind else { return };
        let Some(spec) = &mut start.spec else { return };
        let mark = OnOom { factor_milli: 0, max_bytes: self.repaired_us };
        spec.limits.get_or_insert_default().on_oom = Some(mark);
    }

    /// Turns a start that was refused for a removed cgroup into one that is tried again.
    pub(super) fn after_receive(&mut self, message: &mut FromSupervisor) {
        let Some(from_supervisor::Kind::Ended(ended)) = &mut message.kind else { return };
        let ending = ended.outcome.as_mut().and_then(|outcome| outcome.ending.as_mut());
        let Some(outcome::Ending::NotStarted(refusal)) = ending else { return };
        if is_about_removed_cgroup(&refusal.why) {
            refusal.set_kind(not_started::Kind::Transient);
            refusal.is_postponed = true;
            self.repair();
        }
    }
}

fn is_about_removed_cgroup(why: &str) -> bool {
    // The words for an error depend on the C library, its number does not.
    let names = |errno: Errno| why.ends_with(&format!("(os error {})", errno.raw_os_error()));
    CGROUP_FAILURES.iter().any(|failure| why.starts_with(failure))
        && (names(Errno::NOENT) || names(Errno::NODEV))
}

#[cfg(test)]
mod tests {
    use model::{Ending, Limits, NotStarted, Outcome};
    use proto::supervisor::{Ended, Start};

    use super::*;

    fn repair_for(level: u32) -> Option<CgroupRepair> {
        CgroupRepair::begin(Path::new("/nonexistent"), &Hello { level, ..Hello::default() })
    }

    /// The limits that the supervisor sees for a task with a limit of processes.
    fn limits_sent(repair: &CgroupRepair) -> Limits {
        let mut task = model::TaskSpec::new(vec!["true".to_owned()]);
        task.limits.pids = 9;
        let start = Start { spec: Some((&task).into()), ..Start::default() };
        let mut message = ToSupervisor { kind: Some(to_supervisor::Kind::Start(start)) };
        repair.before_send(&mut message);
        let Some(to_supervisor::Kind::Start(start)) = message.kind else { unreachable!() };
        Limits::from(&*start.spec.unwrap().limits.unwrap())
    }

    fn is_tried_again(repair: &mut CgroupRepair, why: &str) -> bool {
        let refused = Outcome::from_ending(Ending::NotStarted(NotStarted::Refused(why.to_owned())));
        let ended = Ended { outcome: Some(refused.into()), ..Ended::default() };
        let mut message = FromSupervisor { kind: Some(from_supervisor::Kind::Ended(ended)) };
        repair.after_receive(&mut message);
        let Some(from_supervisor::Kind::Ended(ended)) = message.kind else { unreachable!() };
        Outcome::try_from(ended.outcome.unwrap()).unwrap().is_transient()
    }

    #[test]
    fn only_starts_refused_for_a_removed_cgroup_are_tried_again() {
        let repair = &mut repair_for(6).unwrap();
        for (why, is_again) in [
            ("cannot make a cgroup for it: No such file or directory (os error 2)", true),
            ("cannot make a process: No such file or directory (os error 2)", true),
            ("cannot enter its cgroup: No such device (os error 19)", true),
            ("cannot enter its cgroup: Permission denied (os error 13)", false),
            ("cannot change to `/gone`: No such file or directory (os error 2)", false),
        ] {
            assert_eq!(is_tried_again(repair, why), is_again, "{why}");
        }
    }

    #[test]
    fn tasks_share_pooled_cgroups_only_until_the_next_repair() {
        assert!(repair_for(proto::SUPERVISOR_LEVEL).is_none());
        let repair = &mut repair_for(6).unwrap();
        let first = limits_sent(repair);
        assert_eq!((first.pids, first.controllers()), (9, Controllers::PIDS));
        assert_eq!(limits_sent(repair), first);
        is_tried_again(repair, "cannot enter its cgroup: No such device (os error 19)");
        assert_ne!(limits_sent(repair), first);
    }
}
