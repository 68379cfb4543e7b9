//! Starts attempts: from waiting for resources to running.
//!
//! Spawning a process blocks until its program has been executed. So it happens outside the loop's
//! lock, on one of the threads that share the loop: a program on a dead file server must not keep
//! other tasks from being killed, nor its own attempt from being stopped.

use std::sync::Arc;

use model::{Attempt, Ending, NotStarted, Outcome, StopCause};
use proto::supervisor::{Started, from_supervisor::Kind as Event};
use rustix::process::{Pid as RustixPid, Signal, kill_process};

use super::EventLoop;
use crate::containment::{Members, ResourceGroup, Tree, has_executed};
use crate::spawn::{AttemptStart, Pid, SpawnFailure, Spawned, Spawner};
use crate::supervisor::directories::Check;
use crate::supervisor::held::State;
use crate::supervisor::meter::Measured;
use crate::supervisor::pending_starts::{Due, HANG_US, Killed, StartResult};
use crate::supervisor::prepared_task::PreparedTask;
use crate::supervisor::running::{MainExit, RunningAttempt};
use crate::supervisor::start_errors::{
    cgroup_error, classify, directory_check, may_be_cgroup_fault,
};
use crate::supervisor::{clock, log};

/// How long after its start an attempt's pipes are first watched, and its start is reported. Until
/// then the pipes buffer the output. Most short tasks end earlier, which saves five system calls
/// and three wake-ups each.
const PIPE_WATCH_DELAY_US: u64 = 4_000;
/// How long a start may still take once the attempt is to be stopped. Nearly all are through by
/// then, and are stopped with the grace period of their task.
const STOPPED_START_US: u64 = 1_000_000;
/// No-op attempts handled before other events get their turn.
const NOOPS_PER_TURN: usize = 256;

/// An attempt whose process is to be spawned.
pub(in crate::supervisor) struct SpawnRequest {
    start: Arc<AttemptStart>,
    prepared: Arc<PreparedTask>,
    tree: Tree,
    group: ResourceGroup,
    id: u64,
    started_us: u64,
    made_at: u64,
}

impl SpawnRequest {
    /// Spawns the process. Blocks until its program has been executed.
    pub(in crate::supervisor) fn spawn(
        &self,
        spawner: &mut Spawner,
    ) -> Result<Spawned, SpawnFailure> {
        if let Some(dir) = &self.prepared.script_dir {
            dir.make();
        }
        // Without the file only `mpirun` fails, so the task starts anyway.
        if let Some(hostfile) = &self.prepared.hostfile
            && let Err(error) = hostfile.write()
        {
            log::line(format_args!("cannot write a hostfile: {error}"));
        }
        spawner.spawn(&self.prepared.template, &self.start, self.tree.entry(), self.group.entries())
    }
}

impl EventLoop {
    /// The next attempt to start, if resources and a thread are free.
    pub(in crate::supervisor) fn next_start(&mut self) -> Option<SpawnRequest> {
        // Both this thread and the daemon may be late; nothing may start after the lease.
        let now = clock::boot_us();
        self.enforce_lease(now);
        self.check_health(now);

        self.more_noops = false;
        if !self.health.allows_starts(now) {
            return None;
        }

        let mut noops = 0;
        // Beyond these limits there would be no descriptors for another attempt, or no thread left
        // for events.
        while self.running.len() < self.running_max && self.pending_starts.len() < self.spawns_max()
        {
            let attempt = self.slots.start_next()?;
            let Some(State::Waiting { prepared, item }) = self.held.get_mut(&attempt) else {
                debug_assert!(false, "only what waits is started");
                self.slots.remove(attempt);
                continue;
            };
            let prepared = Arc::clone(prepared);
            let item = item.take();

            if prepared.noop {
                self.end_noop(attempt);
                noops += 1;
                if noops == NOOPS_PER_TURN {
                    self.more_noops = true;
                    return None;
                }
                continue;
            }

            if let Some(why) = self.health.directories.obstacle(&prepared.needs) {
                self.never_started(attempt, NotStarted::Unreachable(why));
                continue;
            }

            if prepared.measured.is_some()
                && let Err(error) = self.meter.prepare()
            {
                let why = format!("cannot start the thread that enforces its limits: {error}");
                self.never_started(attempt, NotStarted::Transient(why));
                continue;
            }

            match self.containment().take(&prepared.settings) {
                Ok((tree, group)) => {
                    let start = AttemptStart::new(attempt, item);
                    return Some(self.begin_start(start, prepared, tree, group));
                }
                Err(error) => {
                    // It no longer waits, or a fault would give it back a second time.
                    self.held.insert(attempt, State::Starting(None));
                    if self.cgroups_work() {
                        let why = format!("cannot make a cgroup for it: {error}");
                        self.never_started(attempt, cgroup_error(why, &error));
                    } else {
                        self.give_back(attempt);
                    }
                }
            }
        }
        None
    }

    /// How many processes may be spawned at once.
    fn spawns_max(&self) -> usize {
        self.threads.spawns_max(self.pending_starts.hanging(clock::boot_us()))
    }

    fn begin_start(
        &mut self,
        start: AttemptStart,
        prepared: Arc<PreparedTask>,
        tree: Tree,
        group: ResourceGroup,
    ) -> SpawnRequest {
        let started_us = clock::unix_us();
        let made_at = clock::boot_us();
        let start = Arc::new(start);
        let needs = Arc::clone(&prepared.needs);
        let id = self.pending_starts.begin(
            Arc::clone(&start),
            needs,
            made_at,
            prepared.start_timeout_us,
        );
        self.held.insert(start.attempt(), State::Starting(None));
        SpawnRequest { start, prepared, tree, group, id, started_us, made_at }
    }

    /// A no-op attempt succeeds as soon as it has its resources.
    fn end_noop(&mut self, attempt: Attempt) {
        let now = clock::unix_us();
        let done = Outcome::from_ending(Ending::Exited { code: 0 });
        self.report_end(attempt, Outcome { started_us: now, ended_us: now, ..done }, None);
    }

    /// Kills processes whose start takes too long. The threads that spawn them then report the
    /// failure, unless a process is blocked in the kernel.
    pub(super) fn kill_slow_starts(&mut self, now: u64) {
        for Due { attempt, is_given_up } in self.pending_starts.due(now, kill_unless_executed) {
            if !is_given_up && let Some(State::Starting(stop)) = self.held.get_mut(&attempt) {
                note_stop(stop, StopCause::Timeout);
            }
        }
        for (attempt, killed) in self.pending_starts.abandon_blocked(now) {
            let Some(&State::Starting(stop)) = self.held.get(&attempt) else { continue };
            let stopped = stop.filter(|cause| *cause != StopCause::Checkpoint);
            let outcome =
                Outcome::from_ending(Ending::NotStarted(cut_short(killed, "its program", stop)));
            self.report_end(
                attempt,
                Outcome { stopped, ended_us: clock::unix_us(), ..outcome },
                None,
            );
        }
        if self.pending_starts.overdue(now).next().is_some() {
            self.check_unkillable();
        }
    }

    /// Asks an attempt to stop whose process is being spawned. The first cause counts.
    pub(super) fn stop_start(&mut self, attempt: Attempt, cause: StopCause) {
        if let Some(State::Starting(stop)) = self.held.get_mut(&attempt) {
            note_stop(stop, cause);
            if cause != StopCause::Checkpoint {
                self.pending_starts.shorten_deadline(attempt, clock::boot_us() + STOPPED_START_US);
            }
        }
    }

    /// Adds a spawned process to the running attempts, or handles the failure to spawn one. Returns
    /// the key of the attempt if its program runs.
    pub(in crate::supervisor) fn add_started(
        &mut self,
        request: SpawnRequest,
        made: Result<Spawned, SpawnFailure>,
    ) -> Option<usize> {
        let pid = match &made {
            Ok(spawned) => Some(spawned.pid),
            Err(failure) => failure.pid,
        };
        let StartResult { reaped, killed, is_abandoned } = self.pending_starts.end(request.id, pid);
        let SpawnRequest { start, prepared, mut tree, group, started_us, made_at, .. } = request;
        let attempt = start.attempt();
        if is_abandoned {
            tree.set_main(attempt, pid.unwrap_or_default());
            self.containment().abandon(tree, group);
            self.check_unkillable();
            return None;
        }
        let mut stop = match self.held.get(&attempt) {
            Some(State::Starting(stop)) => *stop,
            _ => None,
        };

        // If the node is at fault, the attempt is given back as in a drain.
        let is_given_back = made.as_ref().is_err_and(may_be_cgroup_fault) && !self.cgroups_work();
        if is_given_back {
            note_stop(&mut stop, StopCause::Drain);
        }

        let was_killed = killed.is_some();
        let directory_check =
            made.as_ref().err().map_or(Check::Done, |failure| directory_check(&prepared, failure));
        let (main_pid, pipes, start_failure) = match made {
            Ok(Spawned { pid, .. }) if let Some(killed) = killed => {
                let program = format!("`{}`", start.program(&prepared.template));
                (pid, [None, None], Some(cut_short(killed, &program, stop)))
            }
            Ok(Spawned { pid, stdout, stderr }) => (pid, [Some(stdout), stderr], None),
            Err(failure @ SpawnFailure { pid: None, .. }) => {
                self.containment().put_back(tree, group);
                match stop {
                    Some(cause) => self.withdraw(attempt, cause),
                    None => self.never_started(attempt, classify(&prepared, &start, &failure)),
                }
                return None;
            }
            Err(SpawnFailure { pid: Some(pid), .. }) if is_given_back => {
                (pid, [None, None], Some(NotStarted::Withdrawn))
            }
            Err(failure @ SpawnFailure { pid: Some(pid), .. }) => {
                (pid, [None, None], Some(classify(&prepared, &start, &failure)))
            }
        };

        tree.set_main(attempt, main_pid);
        let measured = self.begin_measuring(&prepared, attempt, &tree, main_pid);
        let ran = start_failure.is_none();
        let generation = self.running.next_generation();
        let now = clock::boot_us();
        // The time for which a start has hung is not a part of the run.
        let start_us = now - made_at;
        let started_us = started_us + if start_us >= HANG_US { start_us } else { 0 };
        let key = self.running.insert(RunningAttempt {
            start_failure,
            directory_check,
            pipes,
            measured,
            started_us,
            ..RunningAttempt::new(start, generation, tree, group, main_pid, &prepared, now)
        });
        self.held.insert(attempt, State::Running(key));

        if ran {
            self.unwatched.push_back((made_at + PIPE_WATCH_DELAY_US, key, generation));
            let pid = main_pid.unsigned_abs();
            self.daemon.send(Event::Started(Started {
                attempt: Some(attempt.into()),
                started_us,
                pid,
                has_printed: false,
            }));
        }
        self.begin_running(key, reaped.map(|reaped| MainExit { reaped: Some(reaped) }), stop);
        if was_killed {
            self.check_unkillable();
        }
        ran.then_some(key)
    }

    /// Has an attempt measured, if it has limits that need that.
    fn begin_measuring(
        &self,
        prepared: &PreparedTask,
        attempt: Attempt,
        tree: &Tree,
        main_pid: Pid,
    ) -> Option<Measured> {
        let limits = prepared.measured?;
        let members = if prepared.container.as_ref().is_some_and(|task| task.has_engine()) {
            Members::of_engine(self.identity.host.node_id, attempt, main_pid)
        } else {
            Members::of(tree)
        };
        Some(self.meter.add(limits, members))
    }

    /// First steps for an attempt that was just added: its deadline, and a stop or an end that came
    /// early.
    fn begin_running(&mut self, key: usize, exit: Option<MainExit>, stop: Option<StopCause>) {
        let Some(running) = self.running.get(key) else { return };
        if let Some(timeout_ms) = self.new_timeouts_ms.get(&running.attempt) {
            running.set_timeout(*timeout_ms);
        }
        let main_pid = running.main_pid;
        let wake = running.next_timeout();
        self.set_wake(key, wake);
        if let Some(cause) = stop {
            self.stop(key, cause);
            if cause == StopCause::Lease && self.lease.is_killing() {
                self.force_kill(key, clock::boot_us());
            }
        }
        match exit {
            Some(exit) => {
                self.running.main_reaped(main_pid);
                self.main_ended(key, exit);
            }
            None => self.detect_ended(key),
        }
    }

    /// Starts watching the pipes of attempts that have run for [`PIPE_WATCH_DELAY_US`].
    pub(super) fn watch_pipes(&mut self, now: u64) {
        while let Some((at, key, generation)) = self.unwatched.front().copied() {
            let is_current =
                self.running.get(key).is_some_and(|running| running.generation == generation);
            if is_current && at > now {
                return;
            }
            self.unwatched.pop_front();
            if is_current {
                if let Some(running) = self.running.get(key) {
                    running.group.close_files();
                }
                if !self.register_pipes(key) {
                    // The kernel is out of memory for this now. Until the next try the pipes buffer
                    // the output.
                    self.unwatched.push_back((now + PIPE_WATCH_DELAY_US, key, generation));
                }
                // By now the daemon should learn that the attempt runs.
                self.daemon.flush_soon();
            }
        }
    }
}

/// The first cause counts, unless it only asks for a checkpoint.
fn note_stop(stop: &mut Option<StopCause>, cause: StopCause) {
    if matches!(stop, None | Some(StopCause::Checkpoint)) {
        *stop = Some(cause);
    }
}

/// Kills a process that has not executed its program, and returns whether it has done so. The process is suspended
/// first, or it could begin its command between the look and the kill, and that would run twice.
///
/// Using its pid is safe, because only the loop reaps it.
fn kill_unless_executed(pid: Pid) -> bool {
    let Some(process) = RustixPid::from_raw(pid) else { return false };
    let _ = kill_process(process, Signal::STOP);
    let is_executed = has_executed(pid);
    let _ = kill_process(process, if is_executed { Signal::CONT } else { Signal::KILL });
    !is_executed
}

/// The reason for an attempt whose start was cut short.
fn cut_short(killed: Killed, program: &str, stop: Option<StopCause>) -> NotStarted {
    match (stop, killed.given_up, killed.timeout_us) {
        (None | Some(StopCause::Checkpoint), Some(why), _) => NotStarted::Unreachable(why),
        (Some(StopCause::Timeout), _, Some(timeout_us)) => NotStarted::Refused(format!(
            "{program} was not executed within {} ms: is it on a file server that does not answer?",
            timeout_us / 1000,
        )),
        _ => NotStarted::Withdrawn,
    }
}
