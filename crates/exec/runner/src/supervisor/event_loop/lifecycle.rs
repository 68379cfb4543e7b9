//! Follows running attempts to their end: reaps and kills them, and proves them gone.

use std::sync::Arc;

use model::outcome::LEFTOVERS_ENDED;
use model::{Attempt, Ending, Outcome, StopCause, Usage};
use proto::supervisor::{StalledFiles, from_supervisor::Kind as Event};
use rustix::event::epoll::EventFlags;
use segments::{Completion, Stream};

use super::EventLoop;
use super::directories::PROBE_POLL_US;
use crate::containment::{Kind as ContainmentKind, reap_ended_children};
use crate::prologue::notice;
use crate::spawn::Pid;
use crate::supervisor::checkpoint::CheckpointRequest;
use crate::supervisor::contained::Contained;
use crate::supervisor::held::State;
use crate::supervisor::poll::Token;
use crate::supervisor::prepared_task::PreparedTask;
use crate::supervisor::running::{MainExit, ReapedChild, RunningAttempt};
use crate::supervisor::termination::{Action, TreeStatus};
use crate::supervisor::{clock, host_state, log, prologue};

/// How long a process outside of the tree may keep the pipes open after the tree is gone.
const PIPES_US: u64 = 2_000_000;
/// Children reaped before other events get their turn.
const REAPS_PER_TURN: usize = 256;
/// How often to look for orphans where that means reading all of `/proc`.
const REAP_ORPHANS_US: u64 = 200_000;

impl EventLoop {
    /// Reaps every child that has ended.
    pub(super) fn reap(&mut self) {
        if self.containment().kind() == ContainmentKind::Weak {
            return self.detect_ended_weak();
        }
        for _ in 0..REAPS_PER_TURN {
            let Some((pid, reaped)) = wait_for(-1) else { return };
            match self.running.main_reaped(pid) {
                Some(key) => self.main_ended(key, MainExit { reaped: Some(reaped) }),
                // An orphan, or a process that is still being spawned.
                None => self.pending_starts.reaped(pid, reaped),
            }
        }
        // One SIGCHLD covers the remaining children too, and will not come again for them.
        self.requeued.push(Token::Children);
    }

    /// Without cgroups an ended main process is not reaped yet: its pid identifies the tree.
    fn detect_ended_weak(&mut self) {
        for key in self.running.keys() {
            self.detect_ended(key);
        }
        self.reap_orphans_at.get_or_insert(clock::boot_us() + REAP_ORPHANS_US);
    }

    /// Checks whether a main process has ended that the loop does not reap.
    pub(super) fn detect_ended(&mut self, key: usize) {
        let Some(running) = self.running.get(key) else { return };
        if running.main_exit.is_none() && running.tree.needs_main() && has_ended(running.main_pid) {
            self.main_ended(key, MainExit { reaped: None });
        }
    }

    /// Reaps orphans, where `wait(-1)` could also reap a main process.
    pub(super) fn reap_orphans(&mut self, now: u64) {
        if self.reap_orphans_at.is_some_and(|at| at <= now) {
            self.reap_orphans_at = None;
            // A process that is still being spawned is unknown, and must not be taken for an
            // orphan.
            if self.pending_starts.len() > 0 {
                self.reap_orphans_at = Some(now + REAP_ORPHANS_US);
            } else {
                reap_ended_children(|pid| self.running.has_main(pid));
            }
        }
    }

    pub(super) fn main_ended(&mut self, key: usize, exit: MainExit) {
        if let Some(running) = self.running.get(key) {
            running.main_exit = Some(exit);
            running.ended_at = clock::boot_us();
            self.advance(key);
        }
    }

    /// Asks an attempt to end.
    pub(super) fn stop(&mut self, key: usize, cause: StopCause) {
        // At a shutdown or the end of a lease, something else may have ended it for the same cause.
        let unseen = if cause == StopCause::Cancel { self.unseen_exit(key) } else { None };
        let Some(running) = self.running.get(key) else { return };
        if let Some(exit) = unseen {
            running.main_exit = Some(exit);
            running.ended_at = clock::boot_us();
        }
        running.stop(clock::boot_us(), cause);
        self.advance(key);
    }

    /// Asks an attempt to end because the node is brought down, with a checkpoint if it writes any.
    pub(super) fn stop_for_down(&mut self, key: usize) {
        let Some(running) = self.running.get(key) else { return };
        running.stop_with_checkpoint(clock::boot_us(), StopCause::Down);
        self.advance(key);
    }

    /// The end of a main process whose SIGCHLD has not had its turn yet. It has ended by itself, so
    /// a cancel that comes first must not count as the cause.
    fn unseen_exit(&mut self, key: usize) -> Option<MainExit> {
        let running = self.running.get(key).filter(|running| running.main_exit.is_none())?;
        if running.start_failure.is_some() {
            return None;
        }
        let pid = running.main_pid;
        if running.tree.needs_main() {
            return has_ended(pid).then_some(MainExit { reaped: None });
        }
        let (_, reaped) = wait_for(pid)?;
        self.running.main_reaped(pid);
        Some(MainExit { reaped: Some(reaped) })
    }

    /// Sends a signal to an attempt.
    pub(super) fn signal(&mut self, key: usize, signal: i32, to: model::SignalTarget) {
        let Some(running) = self.running.get(key) else { return };
        running.signal(clock::boot_us(), signal, to);
        self.advance(key);
    }

    /// Kills an attempt that is being stopped.
    pub(super) fn force_kill(&mut self, key: usize, now: u64) {
        let Some(running) = self.running.get(key) else { return };
        running.termination.force_kill(now);
        self.advance(key);
    }

    /// As [`EventLoop::advance`], if the attempt only waits for its pipes to be closed.
    pub(super) fn advance_if_ending(&mut self, key: usize) {
        if self.running.get(key).is_some_and(|running| running.pipes_deadline.is_some()) {
            self.advance(key);
        }
    }

    /// Takes every step that is due for an attempt, up to its end.
    pub(super) fn advance(&mut self, key: usize) {
        let now = clock::boot_us();
        let Some(running) = self.running.get(key) else { return };
        // A checkpoint ends the attempt, and only a leader can start the next one. On a bad disk
        // the task could not save its state, and would lose its work.
        if let Some(request) = &mut running.checkpoint
            && (self.health.has_disk_fault()
                || (self.lease.is_overdue(now) && self.lease.is_extended(&running.attempt)))
        {
            request.postpone(now);
        }
        running.check_timeouts(now);
        if running.paused.contains(&true) {
            running.termination.count_as_busy(now);
        }
        if running.task.prologue.is_some() && running.termination.is_file_check_due(now) {
            let is_incomplete = running.has_incomplete_file();
            running.termination.check_file(now, is_incomplete, running.tree.cpu_us());
        }
        running.abandon_blocked_helpers(now, self.health.disk_hangs());

        let wait = loop {
            let status = status(running, now);
            match running.termination.step(now, status) {
                Action::Wait(at) => break Some(at),
                Action::Gone => break None,
                action => perform(running, action),
            }
        };
        let overdue = running.termination.overdue(now);
        let changed = running.overdue != overdue;
        running.overdue = overdue;
        let attempt = running.attempt;
        let waits_for_file = wait.is_some() && running.termination.waits_for_file();
        let is_in_background = running.termination.is_in_background();
        match wait {
            Some(at) => {
                let wake = at.into_iter().chain(running.next_timeout()).min();
                self.watch_tree(key);
                self.set_wake(key, wake);
            }
            None => self.wait_for_pipes(key, now),
        }
        if is_in_background {
            // A pipe's end has no event of its own if it came with the last output.
            self.read_pipes(key);
            self.report_printed(key);
        }
        self.set_waits_for_file(attempt, waits_for_file);
        if changed {
            self.check_unkillable();
        }
    }

    /// Says once that the output is complete, because background processes may delay the end for months.
    pub(super) fn report_printed(&mut self, key: usize) {
        let Some(running) = self.running.get(key) else { return };
        let is_complete = running.termination.is_in_background() && running.pipes_ended();
        if is_complete && running.output_bytes > 0 && !running.has_printed {
            running.has_printed = true;
            self.daemon.send(Event::Started(running.started()));
            self.daemon.flush_soon();
        }
    }

    fn set_waits_for_file(&mut self, attempt: Attempt, waits: bool) {
        let has_changed = if waits {
            self.stalled_files.insert(attempt)
        } else {
            self.stalled_files.remove(&attempt)
        };
        if has_changed {
            self.send_stalled_files();
        }
    }

    pub(super) fn send_stalled_files(&mut self) {
        let attempts = self.stalled_files.iter().map(|attempt| (*attempt).into()).collect();
        self.daemon.send(Event::StalledFiles(StalledFiles { attempts }));
    }

    /// Watches a tree that is being ended for changes.
    fn watch_tree(&mut self, key: usize) {
        let Some(running) = self.running.get(key) else { return };
        if running.tree_watched || !running.termination.is_in_progress() {
            return;
        }
        let Some(changes) = running.tree.changes() else { return };
        let token = Token::Tree { key, generation: running.generation };
        // If this fails, changes are noticed up to a second later: the tree is also checked by
        // time.
        running.tree_watched =
            self.poll.add(changes, token, EventFlags::PRI | EventFlags::ET).is_ok();
    }

    /// The tree is gone. The attempt ends when its pipes are closed, or after a while if a process
    /// outside of the tree keeps them open.
    fn wait_for_pipes(&mut self, key: usize, now: u64) {
        self.read_pipes(key);
        let Some(running) = self.running.get(key) else { return };
        let until = *running.pipes_deadline.get_or_insert(now + PIPES_US);
        // What is left in a closed pipe waits for room, however long that takes.
        if running.pipes_ended() || (now >= until && running.has_pipe_writer()) {
            self.finish(key, now);
        } else {
            self.register_pipes(key);
            self.set_wake(key, (now < until).then_some(until));
        }
    }

    /// Ends an attempt whose processes are gone, unless it has to wait for something else.
    fn finish(&mut self, key: usize, now: u64) {
        let disk_hangs = self.health.disk_hangs();
        let removing = |running: &mut RunningAttempt| {
            running.container.as_mut()?.remove(running.attempt, now, disk_hangs)
        };
        if let Some(at) = self.running.get(key).and_then(removing) {
            return self.set_wake(key, Some(at));
        }
        if self.waits_for_probe(key, now) {
            return self.set_wake(key, Some(now + PROBE_POLL_US));
        }
        let unstopped = |running: &mut RunningAttempt| {
            running.stopped.is_none() && running.start_failure.is_none()
        };
        if self.running.get(key).is_some_and(unstopped) && self.must_delay_ends() {
            return self.set_wake(key, Some(now + host_state::RETRY_US));
        }

        let Some(running) = self.running.remove(key) else { return };
        self.timers.set(key, running.wake_at, None);
        self.release_and_report(*running);
    }

    /// Gives back the cgroups of an attempt that has left the running table, and reports its outcome.
    fn release_and_report(&mut self, running: RunningAttempt) {
        let RunningAttempt { attempt, tree, mut group, main_exit, start_failure, overdue, .. } =
            running;
        // Processes that had to be ended may have had more to write, to their output or elsewhere.
        // A copier that was stopped while it waited for its file has passed everything on.
        let was_copying = running.stopped.is_some() && running.task.prologue.is_some();
        let cut = running.termination.killed_leftovers() && !was_copying;
        // An abandoned helper keeps the pipes open, but writes nothing more.
        let has_writer =
            running.pipes.iter().any(Option::is_some) && !running.has_abandoned_helpers;
        let truncated = cut || has_writer;

        if let Some(measured) = &running.measured {
            measured.end();
        }
        if running.tree_watched
            && let Some(changes) = tree.changes()
        {
            self.poll.remove(changes);
        }
        let reaped = main_exit.and_then(|exit| exit.reaped).or_else(|| {
            self.running.main_reaped(running.main_pid);
            wait_for(running.main_pid).map(|(_, reaped)| reaped)
        });
        let usage = group.usage();
        if running.has_abandoned_helpers {
            self.containment().abandon(tree, group)
        } else if running.tree_removed {
            self.containment().remove(tree, group)
        } else {
            self.containment().put_back(tree, group)
        }

        let ran = start_failure.is_none();
        let seen = match &reaped {
            Some(reaped) => reaped.ending.clone(),
            None if running.has_abandoned_helpers => Ending::Signaled { signal: libc::SIGKILL },
            None => Ending::Gone,
        };
        let used = if ran { reaped } else { None };
        let [read_bytes, written_bytes] = used.as_ref().map_or([0; 2], |used| used.io_bytes);
        let guests_cpu_us = running.guests.and_then(|book| book.total_cpu_us().ok()).unwrap_or(0);
        let mut outcome = Outcome {
            ending: start_failure.map_or(seen, Ending::NotStarted),
            stopped: running.stopped,
            started_us: if ran { running.started_us } else { 0 },
            ended_us: clock::unix_us().max(running.started_us),
            cpu_us: used.as_ref().map_or(0, |used| used.cpu_us.saturating_add(guests_cpu_us)),
            memory_peak_bytes: used.as_ref().map_or(0, |used| used.memory_peak_bytes),
            output_bytes: running.output_bytes,
            output_truncated: truncated,
            usage: ran.then_some(Usage { read_bytes, written_bytes, ..usage }).into(),
            ..Outcome::from_ending(Ending::Gone)
        };

        if let Some(container) = &running.container {
            container.complete(&mut outcome);
        }
        if let Some(measured) = &running.measured {
            measured.complete(&mut outcome);
        }
        if let Some(masks) = &running.task.masks {
            let [mut stdout, mut stderr] = running.masking;
            let at_us = outcome.ended_us;
            self.writer.append(attempt, Stream::Stdout, at_us, &masks.finish(&mut stdout));
            self.writer.append(attempt, Stream::Stderr, at_us, &masks.finish(&mut stderr));
            outcome.stdout_masked = stdout.has_masked;
        }
        running.asked.reveal_answer(&mut outcome.ending);
        if let Some(request) = &running.checkpoint {
            request.note_exit(running.ended_at, &mut outcome);
        }
        self.append_remarks(attempt, &mut outcome, cut && running.stopped.is_none());

        let completion = completion(attempt, running.task, running.container, running.checkpoint);
        self.report_end(attempt, outcome, Some(completion));
        if let Some(State::Ending(end)) = self.held.get_mut(&attempt) {
            end.timeout_at = running.timeout_at;
        }
        if overdue {
            self.check_unkillable();
        }
    }

    /// Says on the attempt's stderr why its work may be incomplete, although its exit code does not show that.
    fn append_remarks(
        &mut self,
        attempt: Attempt,
        outcome: &mut Outcome,
        has_ended_leftovers: bool,
    ) {
        let exit =
            outcome.usage.describe_exit_after_request().map(|text| format!("windlass: {text}\n"));
        for line in
            exit.as_deref().into_iter().chain(has_ended_leftovers.then_some(LEFTOVERS_ENDED))
        {
            self.writer.append(attempt, Stream::Stderr, outcome.ended_us, line.as_bytes());
            outcome.output_bytes += line.len() as u64;
        }
    }

    pub(super) fn set_wake(&mut self, key: usize, at: Option<u64>) {
        if let Some(running) = self.running.get(key) {
            let old = std::mem::replace(&mut running.wake_at, at);
            self.timers.set(key, old, at);
        }
    }
}

/// The last steps for an outcome. They read and remove files, which the loop must not wait for.
fn completion(
    attempt: Attempt,
    task: Arc<PreparedTask>,
    container: Option<Contained>,
    checkpoint: Option<Box<CheckpointRequest>>,
) -> Completion {
    Box::new(move |outcome: &mut Outcome| {
        if let Some(container) = container {
            container.add_results(outcome);
        }
        let files = task.template.results.as_ref();
        if let Some(files) = files {
            outcome.results = files.take(attempt).into();
        }
        if let Some(order) = &task.prologue {
            prologue::complete(order, files, attempt, outcome);
        }
        if let Some(request) = checkpoint {
            request.complete(outcome);
        }
        if let Some(masks) = &task.masks {
            masks.check_results(outcome);
        }
    })
}

fn status(running: &mut RunningAttempt, now: u64) -> TreeStatus {
    let main_ended = running.main_exit.is_some();
    let empty = main_ended
        && running.tree.is_empty().unwrap_or_else(|error| {
            // Only an empty cgroup can be removed, so a missing one was empty.
            let removed = [libc::ENODEV, libc::ENOENT];
            running.tree_removed = error.raw_os_error().is_some_and(|e| removed.contains(&e));
            running.tree_removed
        });
    let counts = main_ended && !empty && running.termination.needs_cpu_time(now);
    TreeStatus {
        main_ended,
        empty: empty || running.has_abandoned_helpers,
        awaits_background: running.awaits_background(),
        cpu_us: if counts { running.tree.cpu_us() } else { 0 },
        frozen: running.termination.is_frozen() && running.tree.is_frozen(),
        kills_atomically: running.tree.kills_atomically(),
        notified: running.tree_watched,
    }
}

fn perform(running: &mut RunningAttempt, action: Action) {
    let done = match action {
        Action::Freeze => running.tree.freeze(),
        Action::Thaw => running.tree.thaw(),
        Action::Warn => {
            let main = running.main_exit.is_none().then_some(running.main_pid);
            let has_engine = running.task.container.as_ref().is_some_and(|task| task.has_engine());
            for (signal, to) in running.signals.drain(..) {
                if has_engine && to != model::SignalTarget::Steps {
                    if let Some(shim) = main {
                        container::send_named_signal(shim, signal);
                    }
                } else {
                    running.tree.signal(signal, to, main);
                }
            }
            running.tree.thaw()
        }
        Action::Terminate => {
            let order = running.task.prologue.as_ref();
            if let Some((order, cause)) = order.zip(running.stopped) {
                notice::tell(running.tree.processes(), cause, order.runs_again);
            } else if order.is_some() && running.termination.killed_leftovers() {
                notice::tell_leftovers(running.tree.processes());
            }
            running.tree.terminate();
            running.tree.thaw()
        }
        Action::Kill => running.kill(),
        Action::Wait(_) | Action::Gone => Ok(()),
    };
    if let Err(error) = done {
        let attempt = running.attempt;
        log::line(format_args!("attempt {attempt}: {action:?} failed: {error}"));
    }
}

/// Reaps `pid`, or any child for -1, if it has ended.
pub(super) fn wait_for(pid: Pid) -> Option<(Pid, ReapedChild)> {
    let mut status = 0;
    // SAFETY: the call writes to both; all zeros is a valid `rusage`.
    let (pid, usage) = unsafe {
        let mut usage = std::mem::zeroed::<libc::rusage>();
        (libc::wait4(pid, &mut status, libc::WNOHANG, &mut usage), usage)
    };
    if pid <= 0 {
        return None;
    }
    let ending = if libc::WIFSIGNALED(status) {
        Ending::Signaled { signal: libc::WTERMSIG(status) }
    } else {
        Ending::Exited { code: libc::WEXITSTATUS(status) }
    };
    let micros =
        |time: libc::timeval| time.tv_sec.unsigned_abs() * 1_000_000 + time.tv_usec.unsigned_abs();
    let cpu_us = micros(usage.ru_utime) + micros(usage.ru_stime);
    // In KiB.
    let memory_peak_bytes = usage.ru_maxrss.unsigned_abs() << 10;
    // In blocks of 512 bytes.
    let io_bytes = [usage.ru_inblock, usage.ru_oublock].map(|blocks| blocks.unsigned_abs() << 9);
    Some((pid, ReapedChild { ending, cpu_us, memory_peak_bytes, io_bytes }))
}

/// Whether a child has ended, without reaping it.
fn has_ended(pid: Pid) -> bool {
    // SAFETY: all zeros is a valid `siginfo_t`, which the call fills in.
    unsafe {
        let mut info = std::mem::zeroed::<libc::siginfo_t>();
        let flags = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT;
        let result = libc::waitid(libc::P_PID, pid.unsigned_abs(), &mut info, flags);
        result == 0 && info.si_pid() == pid
    }
}
