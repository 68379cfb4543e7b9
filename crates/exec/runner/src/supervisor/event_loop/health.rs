//! The faults that the supervisor finds: a data disk, cgroups, directories or a container engine that do not work, and
//! unkillable processes.
//!
//! While one keeps all work away, the supervisor gives back every attempt that it has not started. Such a
//! fault is only ever established by a probe that contains nothing of any task, so that one user's bad path
//! or limit cannot close the node to others.

use std::time::Duration;

use model::{Attempt, FaultKind, NodeCondition, NodeFault, NotStarted, StopCause};
use proto::supervisor::{Condition, from_supervisor::Kind as Event};

use super::EventLoop;
use crate::supervisor::directories::Directories;
use crate::supervisor::disk_probe::DiskProbe;
use crate::supervisor::engine_probe::EngineProbe;
use crate::supervisor::held::State;
use crate::supervisor::{clock, log};

/// The pause between two checks of the writer, of unwritten ends, and of cgroups that have failed.
const CHECK_US: u64 = 1_000_000;
/// The disk also hangs if one batch of output takes this long. A probe may get by on caches alone.
const WRITE_TIME_MAX: Duration = Duration::from_secs(30);

pub(super) struct Health {
    disk: DiskProbe,
    disk_hangs: bool,
    pub(super) directories: Directories,
    pub(super) engine: EngineProbe,
    cgroup_fault: Option<NodeFault>,
    unkillable: Option<NodeFault>,
    check_at: u64,
    /// What the daemon is told.
    condition: NodeCondition,
    /// The oldest first.
    failed_stagings: Vec<FailedStaging>,
}

/// An attempt that has not got its files or its image. The next probe shows whether the node is at fault.
struct FailedStaging {
    attempt: Attempt,
    why: String,
    at: u64,
}

impl Health {
    pub(super) fn new(disk: DiskProbe) -> Health {
        let mut condition = NodeCondition::default();
        condition.update(disk.fault().cloned(), system::now_ms());
        Health {
            disk,
            disk_hangs: false,
            directories: Directories::default(),
            engine: EngineProbe::default(),
            cgroup_fault: None,
            unkillable: None,
            check_at: 0,
            condition,
            failed_stagings: Vec::new(),
        }
    }

    pub(super) fn note_failed_staging(&mut self, attempt: Attempt, why: String, now: u64) {
        self.failed_stagings.push(FailedStaging { attempt, why, at: now });
    }

    pub(super) fn disk_hangs(&self) -> bool {
        self.disk_hangs
    }

    pub(super) fn has_disk_fault(&self) -> bool {
        self.disk_hangs || self.disk.fault().is_some()
    }

    pub(super) fn condition(&self) -> &NodeCondition {
        &self.condition
    }

    /// After an idle time, starts wait for a probe: only an unstarted attempt can go elsewhere for free.
    pub(super) fn allows_starts(&self, now: u64) -> bool {
        self.disk.is_recent(now)
    }

    /// When [`EventLoop::check_health`] has something to do.
    pub(super) fn next(&self, now: u64, has_work: bool) -> u64 {
        let directories_at = self.directories.next(now).unwrap_or(u64::MAX);
        let engine_at = self.engine.next(now, has_work);
        let probe_at = self.disk.next(now, has_work).min(directories_at).min(engine_at);
        if self.condition.takes_work() { probe_at } else { probe_at.min(self.check_at) }
    }

    fn found_faults(&self) -> Vec<NodeFault> {
        let of_disk = if self.disk_hangs {
            Some(FaultKind::DiskHangs.into())
        } else {
            self.disk.fault().cloned()
        };
        [of_disk, self.cgroup_fault.clone(), self.engine.fault().cloned(), self.unkillable.clone()]
            .into_iter()
            .flatten()
            .chain(self.directories.faults().cloned())
            .collect()
    }
}

impl EventLoop {
    /// Runs the probes that are due, and acts on their results.
    pub(super) fn check_health(&mut self, now: u64) {
        let has_disk_answered = self.health.disk.advance(now, !self.held.is_empty());
        let have_directories_changed = self.health.directories.advance(now);
        let has_engine_answered = self.health.engine.advance(now, !self.held.is_empty());

        let is_due = now >= self.health.check_at;
        if is_due {
            self.health.check_at = now + CHECK_US;
            self.health.disk_hangs =
                self.health.disk.hangs(now) || self.writer.busy_for() >= WRITE_TIME_MAX;
            self.containment().remove_abandoned();
            if self.health.cgroup_fault.is_some() {
                self.cgroups_work();
            }
        }

        if is_due || has_disk_answered || have_directories_changed || has_engine_answered {
            self.publish_condition();
        }
        if has_engine_answered {
            self.postpone_attempts_without_engine();
        }
        self.end_failed_stagings();
        if is_due && self.health.disk_hangs {
            self.report_unwritten_ends(now);
        }
    }

    /// Ends the attempts that are still here after their probe. A fault would have given them back.
    fn end_failed_stagings(&mut self) {
        let Health { disk, failed_stagings, .. } = &mut self.health;
        let count = failed_stagings.partition_point(|failed| disk.has_probed_since(failed.at));
        let probed: Vec<FailedStaging> = failed_stagings.drain(..count).collect();
        for FailedStaging { attempt, why, .. } in probed {
            if matches!(self.held.get(&attempt), Some(State::Staging { .. })) {
                self.never_started(attempt, NotStarted::Transient(why));
            }
        }
    }

    /// Why no attempt with an image can start, if that is so.
    ///
    /// Such attempts are postponed and not given back as in a drain: until its upgrade is complete, a cluster would
    /// place them here again without a pause.
    pub(super) fn engine_obstacle(&self) -> Option<NotStarted> {
        let fault = self.health.engine.fault()?;
        Some(NotStarted::Postponed(format!("its node cannot start it: {fault}")))
    }

    /// Ends the attempts that wait for their image, or with it for resources, while the engine has a fault.
    /// Those that have a shim end by themselves, since only that knows whether it has asked for a start.
    fn postpone_attempts_without_engine(&mut self) {
        let Some(why) = self.engine_obstacle() else { return };
        let waiting = self.held.iter().filter(|(_, state)| state.is_unstarted_with_image());
        let waiting: Vec<Attempt> = waiting.map(|(attempt, _)| *attempt).collect();
        for attempt in waiting {
            self.never_started(attempt, why.clone());
        }
    }

    /// Probes the cgroups, and records a fault if they do not work even for a task without limits.
    pub(super) fn cgroups_work(&mut self) -> bool {
        let error = self.containment().probe().err();
        // Descriptors come back as tasks end, and say nothing about cgroups.
        let error = error
            .filter(|error| !matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE)));
        self.health.cgroup_fault =
            error.map(|error| NodeFault::new(FaultKind::Cgroups, error.to_string()));
        self.publish_condition();
        self.health.cgroup_fault.is_none()
    }

    /// Looks for processes that survive SIGKILL.
    pub(super) fn check_unkillable(&mut self) {
        let overdue = self.running.iter().filter(|(_, running)| running.overdue);
        let mut texts: Vec<String> = overdue
            .map(|(_, running)| {
                let attempt = running.attempt;
                let pids = running.tree.processes();
                if pids.is_empty() && running.container.is_some() {
                    return format!("attempt {attempt}: its container cannot be removed");
                }
                format!("attempt {attempt}: processes {pids:?} survive SIGKILL")
            })
            .collect();
        texts.extend(self.pending_starts.overdue(clock::boot_us()).map(|attempt| {
            format!("attempt {attempt}: its process survives SIGKILL before its program")
        }));

        self.health.unkillable = if texts.is_empty() {
            None
        } else {
            Some(NodeFault::new(FaultKind::Unkillable, texts.join("; ")))
        };
        self.publish_condition();
    }

    /// Tells the daemon if the condition has changed, and then gives back the attempts that wait. In the
    /// other order, the leader would place them here again.
    pub(super) fn publish_condition(&mut self) {
        let found = self.health.found_faults();
        let was_degraded = self.health.condition.is_degraded();
        if !self.health.condition.update(found, system::now_ms()) {
            return;
        }
        self.send_condition();

        let condition = &self.health.condition;
        if !condition.is_degraded() {
            if was_degraded {
                log::line(format_args!("has recovered"));
            }
            return;
        }
        log::line(format_args!("degraded: {condition}"));
        if condition.takes_work() {
            return;
        }
        let waiting = (self.held.iter())
            .filter(|(_, state)| matches!(state, State::Staging { .. } | State::Waiting { .. }));
        let waiting: Vec<Attempt> = waiting.map(|(attempt, _)| *attempt).collect();
        for attempt in waiting {
            self.give_back(attempt);
        }
    }

    pub(super) fn send_condition(&mut self) {
        self.daemon.send(Event::Condition(Condition::new(&self.health.condition, None)));
    }

    /// Ends an unstarted attempt as a drain does, which costs its element nothing.
    pub(super) fn give_back(&mut self, attempt: Attempt) {
        self.withdraw(attempt, StopCause::Drain);
    }
}
