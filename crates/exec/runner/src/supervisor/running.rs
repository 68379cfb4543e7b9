//! The running attempts: their processes, pipes and timeouts.

use std::collections::HashMap;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use model::{Attempt, Ending, NotStarted, SignalTarget, StopCause};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::checkpoint::CheckpointRequest;
use super::contained::Contained;
use super::directories::Check;
use super::due_stop::DueStop;
use super::meter::Measured;
use super::prepared_task::PreparedTask;
use super::termination::Termination;
use crate::containment::{ResourceGroup, Tree};
use crate::guests::GuestBook;
use crate::mask::Masking;
use crate::spawn::{AttemptStart, Pid};

/// How long after the end of a main process its output files may be incomplete without a stall.
const FILE_CLOSE_US: u64 = 200_000;

/// An attempt, from the spawning of its process until its tree is proved gone.
#[derive(Debug)]
pub(super) struct RunningAttempt {
    pub(super) attempt: Attempt,
    /// Distinguishes it from earlier attempts with the same key.
    pub(super) generation: u32,
    pub(super) tree: Tree,
    pub(super) group: ResourceGroup,
    /// Present if it has limits that `group` does not enforce, and that are measured instead.
    pub(super) measured: Option<Measured>,
    /// Present once a command may have been run inside of it.
    pub(super) guests: Option<GuestBook>,
    pub(super) main_pid: Pid,
    /// Set once the main process has ended.
    pub(super) main_exit: Option<MainExit>,
    /// When the end of the main process was noticed.
    pub(super) ended_at: u64,
    /// Why its program never ran, although a process was spawned.
    pub(super) start_failure: Option<NotStarted>,
    /// Whether a directory is to blame for that failure is found out before its end is reported.
    pub(super) directory_check: Check,
    /// It also keeps the file for standard input, for later attempts that read the same one.
    pub(super) task: Arc<PreparedTask>,
    pub(super) start: Arc<AttemptStart>,
    pub(super) container: Option<Contained>,
    /// The read ends of standard output and standard error; `None` after end of file, or if both
    /// share the first one.
    pub(super) pipes: [Option<OwnedFd>; 2],
    /// For each, how far its secrets are masked.
    pub(super) masking: [Masking; 2],
    /// How much was passed to the writer, whose own count is missing while the disk hangs.
    pub(super) output_bytes: u64,
    /// For each pipe, whether it waits until the writer has room.
    pub(super) paused: [bool; 2],
    /// Whether epoll watches the pipes.
    pub(super) pipes_watched: bool,
    /// Whether epoll watches the tree for changes.
    pub(super) tree_watched: bool,
    pub(super) stopped: Option<StopCause>,
    /// A stop that came after the main process had exited. It counts only if it cuts an output file short.
    pub(super) late_stop: Option<StopCause>,
    /// A timeout that counts only if its container still runs.
    pub(super) due_stop: Option<Box<DueStop>>,
    pub(super) termination: Termination,
    pub(super) started_us: u64,
    /// The same on the clock of its timeouts.
    pub(super) begun_at: u64,
    pub(super) timeout_at: Option<u64>,
    /// When to send the warning; `None` once it is sent.
    pub(super) warn_at: Option<u64>,
    /// The signals to send once the tree is frozen.
    pub(super) signals: Vec<(i32, SignalTarget)>,
    pub(super) checkpoint: Option<Box<CheckpointRequest>>,
    /// Who has got the signal for a checkpoint, unless a shim passes it on.
    pub(super) asked: container::Asked,
    /// When to stop waiting for the pipes to be closed; set once the tree is gone.
    pub(super) pipes_deadline: Option<u64>,
    /// Its deadline in the timers.
    pub(super) wake_at: Option<u64>,
    /// It has survived SIGKILL for too long.
    pub(super) overdue: bool,
    /// Its cgroup was removed by something else, or may be entered by something else, and must not be reused.
    pub(super) tree_removed: bool,
    /// It ends without waiting for the helpers that are left in its tree.
    pub(super) has_abandoned_helpers: bool,
    /// Its output is closed and not empty, and it only waits for background processes.
    pub(super) has_printed: bool,
}

impl RunningAttempt {
    /// An attempt whose main process was just spawned; its timeouts count from `now`.
    pub(super) fn new(
        start: Arc<AttemptStart>,
        generation: u32,
        tree: Tree,
        group: ResourceGroup,
        main_pid: Pid,
        task: &Arc<PreparedTask>,
        now: u64,
    ) -> RunningAttempt {
        let timeout_at = task.timeout_us.map(|timeout| now.saturating_add(timeout));
        let warn = task.warn.zip(timeout_at);

        RunningAttempt {
            attempt: start.attempt(),
            generation,
            tree,
            group,
            measured: None,
            guests: None,
            main_pid,
            main_exit: None,
            ended_at: 0,
            start_failure: None,
            directory_check: Check::Done,
            task: task.clone(),
            start,
            container: task.container.as_ref().map(Contained::new),
            pipes: [None, None],
            masking: Default::default(),
            output_bytes: 0,
            paused: [false; 2],
            pipes_watched: false,
            tree_watched: false,
            stopped: None,
            late_stop: None,
            due_stop: None,
            termination: Termination::new(task.grace_us),
            started_us: 0,
            begun_at: now,
            timeout_at,
            warn_at: warn.map(|(warn, at)| at.saturating_sub(warn.before_us).max(now)),
            signals: Vec::new(),
            checkpoint: task
                .checkpoint
                .map(|checkpoint| Box::new(CheckpointRequest::new(checkpoint, now))),
            asked: container::Asked::default(),
            pipes_deadline: None,
            wake_at: None,
            overdue: false,
            tree_removed: false,
            has_abandoned_helpers: false,
            has_printed: false,
        }
    }

    /// Counts another timeout from its start; 0 for none. It is warned again only if it gets more time.
    pub(super) fn set_timeout(&mut self, timeout_ms: u64) {
        let at =
            (timeout_ms > 0).then(|| self.begun_at.saturating_add(timeout_ms.saturating_mul(1000)));
        if self.warn_at.is_some() || at > self.timeout_at {
            self.warn_at =
                self.task.warn.zip(at).map(|(warn, at)| at.saturating_sub(warn.before_us));
        }
        self.timeout_at = at;
    }

    /// Whether its copier waits for an output file. This reads `/proc`.
    pub(super) fn has_incomplete_file(&self) -> bool {
        self.task.prologue.is_some()
            && crate::prologue::notice::waits_for_file(&self.tree.processes())
    }

    /// Whether its main process has exited with 0, and its task waits for the other processes then.
    pub(super) fn awaits_background(&self) -> bool {
        if !self.task.template.waits_for_background() {
            return false;
        }
        self.main_exit.as_ref().is_some_and(|exit| match &exit.reaped {
            Some(reaped) => reaped.ending == Ending::Exited { code: 0 },
            None => has_exited_with_zero(self.main_pid),
        })
    }

    /// Whether its main process still runs, or background processes that it waits for.
    fn is_at_work(&self) -> bool {
        self.main_exit.is_none()
            || self.awaits_background() && self.tree.is_empty().is_ok_and(|is_empty| !is_empty)
    }

    /// Kills all processes.
    pub(super) fn kill(&mut self) -> std::io::Result<()> {
        if self.stopped.is_none() && self.has_incomplete_file() {
            self.stopped = self.late_stop;
        }
        self.tree.kill()
    }

    /// Lets a stopped attempt end if only killed helpers are left, such as a copier or a shim whose
    /// write to a hung disk cannot be interrupted. They die when that write returns.
    ///
    /// The task's own processes are always waited for: they hold its memory and GPUs, and their last
    /// write could damage the files of the next attempt.
    pub(super) fn abandon_blocked_helpers(&mut self, now: u64, disk_hangs: bool) {
        if self.stopped.is_none() || !self.termination.is_blocked(now) {
            return;
        }
        let left = self.tree.processes();
        let may_end = if left.is_empty() {
            // A cgroup counts a process that is exiting, but does not list it. The last one of a
            // container unmounts the overlay as it exits, which waits for the data disk.
            disk_hangs && self.container.is_some()
        } else {
            left.into_iter().all(crate::prologue::notice::is_helper)
        };
        if may_end {
            self.has_abandoned_helpers = true;
            self.main_exit.get_or_insert(MainExit { reaped: None });
        }
    }

    /// The message that it has started.
    pub(super) fn started(&self) -> proto::supervisor::Started {
        proto::supervisor::Started {
            attempt: Some(self.attempt.into()),
            started_us: self.started_us,
            pid: self.main_pid.unsigned_abs(),
            has_printed: self.has_printed,
        }
    }

    pub(super) fn pipes_ended(&self) -> bool {
        self.pipes.iter().all(Option::is_none)
    }

    /// Whether any process still has one of its pipes open for writing.
    pub(super) fn has_pipe_writer(&self) -> bool {
        self.pipes.iter().flatten().any(|pipe| {
            let mut polled = [PollFd::new(pipe, PollFlags::IN)];
            let _ = poll(&mut polled, Some(&Timespec::default()));
            !polled[0].revents().contains(PollFlags::HUP)
        })
    }

    /// Asks the attempt to end. The first cause counts. If the main process has exited by itself,
    /// its outcome stands, and only its remaining processes are ended, unless it waits for those.
    ///
    /// A checkpoint is only asked for.
    pub(super) fn stop(&mut self, now: u64, cause: StopCause) {
        if cause == StopCause::Drain {
            return self.stop_with_checkpoint(now, cause);
        }
        if cause.is_timeout() && self.container.as_ref().is_some_and(Contained::has_engine) {
            self.due_stop.get_or_insert_with(|| Box::new(DueStop::new(cause, now)));
            return;
        }
        if cause.is_timeout() {
            return self.time_out(now, cause);
        }
        if cause.is_interruption() {
            self.ask_for_checkpoint(now);
        }
        if cause != StopCause::Checkpoint {
            self.terminate(now, cause);
        }
    }

    /// As [`RunningAttempt::stop`], but an attempt that takes the request for a checkpoint has the
    /// grace period for it, without a SIGTERM that would cut it short.
    pub(super) fn stop_with_checkpoint(&mut self, now: u64, cause: StopCause) {
        self.ask_for_checkpoint(now);
        let until = now.saturating_add(self.task.grace_us);
        let is_saving = self.main_exit.is_none()
            && self.checkpoint.as_mut().is_some_and(|request| request.finish_by(until, cause));
        if !is_saving {
            self.terminate(now, cause);
        }
    }

    /// Lets a task save its state for a rerun, which a dump is of no use to.
    fn time_out(&mut self, now: u64, cause: StopCause) {
        if self.task.checkpoint.is_some_and(|checkpoint| !checkpoint.criu) {
            self.stop_with_checkpoint(now, cause);
        } else {
            self.terminate(now, cause);
        }
    }

    fn ask_for_checkpoint(&mut self, now: u64) {
        if let Some(request) = &mut self.checkpoint {
            request.ask(now);
            self.signal_for_checkpoint(now);
        }
    }

    /// Has a signal sent, unless the attempt is ending.
    pub(super) fn signal(&mut self, now: u64, signal: i32, to: SignalTarget) {
        if self.stopped.is_some() && signal == libc::SIGKILL {
            self.termination.force_kill(now);
        } else if self.stopped.is_none() && self.is_at_work() {
            self.signals.push((signal, to));
            self.termination.warn(now);
        }
    }

    fn terminate(&mut self, now: u64, cause: StopCause) {
        let interrupts_command = self.termination.stop(now) && self.is_at_work();
        // Without its whole output file, the attempt is no success.
        let interrupts_file = self.main_exit.is_some()
            && self.stopped.is_none()
            && now >= self.ended_at + FILE_CLOSE_US
            && self.has_incomplete_file();
        if interrupts_command || interrupts_file {
            self.stopped = Some(cause);
        } else {
            self.late_stop.get_or_insert(cause);
        }
    }

    /// Sends the warning, enforces the timeout and asks for a checkpoint, if they are due.
    pub(super) fn check_timeouts(&mut self, now: u64) {
        if self.main_exit.is_some()
            && self.stopped.is_none()
            && let Some(cause) = self.checkpoint.as_ref().and_then(|request| request.timeout())
        {
            if self.awaits_background() {
                self.terminate(now, cause);
            }
            self.stopped = Some(cause);
        }
        if self.next_timeout().is_none_or(|at| at > now) {
            return;
        }
        if let Some((_, warn)) = self.warn_at.take_if(|at| *at <= now).zip(self.task.warn) {
            self.signal(now, warn.signal, warn.to);
        }
        if self.timeout_at.take_if(|at| *at <= now).is_some() {
            self.stop(now, StopCause::Timeout);
        }
        if let Some((due, container)) = self.due_stop.as_mut().zip(self.container.as_ref())
            && due.must_stop(now, container.end_check(self.attempt))
        {
            let cause = due.cause;
            self.due_stop = None;
            self.time_out(now, cause);
        }
        self.signal_for_checkpoint(now);
        if self.main_exit.is_none()
            && let Some(cause) = self.checkpoint.as_ref().and_then(|request| request.overdue(now))
        {
            self.terminate(now, cause);
            self.termination.force_kill(now);
        }
    }

    /// Sends the signal for a checkpoint if that is due, and the attempt is not ending anyway.
    fn signal_for_checkpoint(&mut self, now: u64) {
        if self.main_exit.is_some() || self.stopped.is_some() {
            return;
        }
        let Some(request) = &mut self.checkpoint else { return };

        let is_for_shim = self.task.container.as_ref().is_some_and(|task| task.takes_requests());
        request.advance(now, |signal| {
            let pids = if is_for_shim {
                Vec::from_iter(container::blocks(self.main_pid, signal).then_some(self.main_pid))
            } else {
                let handlers = container::handlers(self.tree.processes(), signal);
                self.asked = container::Asked::watch(&handlers);
                handlers
            };
            for pid in &pids {
                // SAFETY: a simple system call.
                unsafe { libc::kill(*pid, signal.cast_signed()) };
            }
            !pids.is_empty()
        });
    }

    /// The next of the attempt's own timeouts; none once it is being stopped.
    pub(super) fn next_timeout(&self) -> Option<u64> {
        if self.stopped.is_some() {
            return None;
        }

        let checkpoint_at = match &self.checkpoint {
            Some(request) if self.main_exit.is_none() => request.next(),
            _ => None,
        };
        let due_at = self.due_stop.as_ref().map(|due| due.next_at);
        [self.timeout_at, self.warn_at, checkpoint_at, due_at].into_iter().flatten().min()
    }
}

/// Whether a child has exited with 0, without reaping it.
fn has_exited_with_zero(pid: Pid) -> bool {
    // SAFETY: all zeros is a valid `siginfo_t`, which the call fills in.
    unsafe {
        let mut info = std::mem::zeroed::<libc::siginfo_t>();
        let flags = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT;
        let result = libc::waitid(libc::P_PID, pid.unsigned_abs(), &mut info, flags);
        result == 0 && info.si_code == libc::CLD_EXITED && info.si_status() == 0
    }
}

/// The end of a main process.
#[derive(Clone, Debug)]
pub(super) struct MainExit {
    /// `None` while the process is kept unreaped, until the tree is gone.
    pub(super) reaped: Option<ReapedChild>,
}

/// Exit status and resource usage of a reaped child, including the children it waited for.
#[derive(Clone, Debug)]
pub(super) struct ReapedChild {
    pub(super) ending: Ending,
    pub(super) cpu_us: u64,
    pub(super) memory_peak_bytes: u64,
    /// What it has read from block devices and written to them, in bytes.
    pub(super) io_bytes: [u64; 2],
}

/// The running attempts, by key. Keys are reused; generations are not, for a very long time.
#[derive(Debug, Default)]
pub(super) struct RunningTable {
    entries: Vec<Option<Box<RunningAttempt>>>,
    free: Vec<usize>,
    generation: u32,
    /// The keys of attempts whose main process has not been reaped, by its pid.
    by_pid: HashMap<Pid, usize>,
}

impl RunningTable {
    pub(super) fn len(&self) -> usize {
        self.entries.len() - self.free.len()
    }

    pub(super) fn next_generation(&mut self) -> u32 {
        self.generation = self.generation.wrapping_add(1);
        self.generation
    }

    pub(super) fn insert(&mut self, running: RunningAttempt) -> usize {
        let main_pid = running.main_pid;
        let running = Some(Box::new(running));
        let key = match self.free.pop() {
            Some(key) => {
                self.entries[key] = running;
                key
            }
            None => {
                self.entries.push(running);
                self.entries.len() - 1
            }
        };
        self.by_pid.insert(main_pid, key);
        key
    }

    /// Whether an attempt has this main process, and it has not been reaped.
    pub(super) fn has_main(&self, pid: Pid) -> bool {
        self.by_pid.contains_key(&pid)
    }

    /// The attempt whose main process is reaped now: from then on its pid may be reused.
    pub(super) fn main_reaped(&mut self, pid: Pid) -> Option<usize> {
        self.by_pid.remove(&pid)
    }

    pub(super) fn get(&mut self, key: usize) -> Option<&mut RunningAttempt> {
        self.entries.get_mut(key)?.as_deref_mut()
    }

    pub(super) fn remove(&mut self, key: usize) -> Option<Box<RunningAttempt>> {
        let removed = self.entries.get_mut(key)?.take();
        if removed.is_some() {
            self.free.push(key);
        }
        removed
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (usize, &RunningAttempt)> {
        self.entries
            .iter()
            .enumerate()
            .filter_map(|(key, running)| Some((key, running.as_deref()?)))
    }

    pub(super) fn keys(&self) -> Vec<usize> {
        self.iter().map(|(key, _)| key).collect()
    }
}
