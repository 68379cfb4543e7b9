//! The outcome of an attempt, as reported by a supervisor.
//!
//! An outcome states observed facts. [`Outcome::state`] is the only place that derives a final
//! state from them.

use crate::rare::Rare;
use crate::results::Results;
use crate::state::TaskState;
use crate::usage::{Oom, Usage};

/// The last line on the stderr of an attempt whose exit code says nothing about the work that was cut short.
pub const LEFTOVERS_ENDED: &str = "windlass: processes that the task had left running were ended; `wait` for them if their work matters\n";

/// The answer to a request for a checkpoint.
pub(crate) const CHECKPOINT_EXIT_CODE: u8 = 85;

/// How an attempt ended, as observed from outside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The process exited with this code.
    Exited {
        /// From 0 to 255.
        code: i32,
    },
    /// The process was killed by a signal.
    Signaled {
        /// The signal number.
        signal: i32,
    },
    /// No process was started.
    NotStarted(NotStarted),
    /// The process is gone, but its end was not observed because its supervisor or the machine
    /// died.
    Gone,
}

/// Why no process was started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotStarted {
    /// The attempt was stopped while it waited for resources on its node.
    Withdrawn,
    /// The command does not exist (`ENOENT`).
    NotFound(String),
    /// The command exists and cannot be executed (`EACCES`, `ENOEXEC`, …).
    NotExecutable(String),
    /// The node could not set up what the process needs, such as its user or pipes.
    Refused(String),
    /// The node lacks the working directory or that of an output file, which another may have. History keeps it as `Refused`.
    NoDirectory(String),
    /// The node temporarily lacked resources, such as processes, memory or file descriptors.
    Transient(String),
    /// The directory of users or a registry does not answer. Unlike a shortage, that uses up no attempts.
    Postponed(String),
    /// The start has hung, or needs a directory that hangs or is stale on the node. The command has not run and never
    /// will. That uses up no attempts either, and counts against the node. History keeps it as `Transient`.
    Unreachable(String),
}

/// Why an attempt was stopped before it ended by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StopCause {
    /// A user or a program cancelled it.
    Cancel,
    /// It ran longer than its `timeout`.
    Timeout,
    /// Its node was shut down.
    Down,
    /// Its element exceeded its `total_timeout`.
    Deadline,
    /// Its node has had no contact to a leader for the duration of its lease.
    Lease,
    /// Its node is being drained, and the drain's deadline has passed.
    Drain,
    /// It was asked for a checkpoint. Until it has written one, it may still end in any other way.
    Checkpoint,
    /// A task of a higher priority needs its room.
    Preemption,
    /// Another member of its gang has ended.
    Gang,
    /// A user or a program has asked for it to run again.
    Requeue,
}

impl StopCause {
    /// Whether the element is meant to run again, so that a stop that ends it has to replace this one.
    pub fn is_interruption(self) -> bool {
        self == StopCause::Checkpoint || self.for_node() == StopCause::Drain
    }

    /// Whether the attempt or its element has run out of time.
    pub fn is_timeout(self) -> bool {
        matches!(self, StopCause::Timeout | StopCause::Deadline)
    }

    /// The cause that the node is told. It does the same for all attempts that are to run again, so
    /// nodes of any version can stop them.
    #[must_use]
    pub fn for_node(self) -> StopCause {
        match self {
            StopCause::Preemption | StopCause::Gang | StopCause::Requeue => StopCause::Drain,
            other => other,
        }
    }
}

/// The position of an attempt's `End` frame in its node's output segments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutputRef {
    /// The segment number.
    pub segment: u32,
    /// The offset of the frame in the segment, in bytes.
    pub offset: u64,
}

/// The job of an attempt, at a service that names its jobs itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemoteJob {
    /// That name, by which its output is found when the service has forgotten the job.
    pub id: String,
    /// Why the service has ended it before its time; empty if it has not.
    pub interruption: String,
}

crate::rare::shared_default!(RemoteJob);

/// The facts about an ended attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// How it ended.
    pub ending: Ending,
    /// The requested stop, if one was in progress when it ended.
    pub stopped: Option<StopCause>,
    /// When its process started, Unix microseconds; 0 if none was started.
    pub started_us: u64,
    /// When all its processes had ended, Unix microseconds; 0 if this was not observed.
    pub ended_us: u64,
    /// The CPU time of the process and its reaped children, in microseconds.
    pub cpu_us: u64,
    /// The largest resident set size of any of its processes, in bytes.
    pub memory_peak_bytes: u64,
    /// Where its output is indexed; `None` if there is none.
    pub output: Option<OutputRef>,
    /// The number of bytes it wrote.
    pub output_bytes: u64,
    /// How many of them were dropped by rotation or because the disk was full.
    pub output_dropped_bytes: u64,
    /// Whether the output may be incomplete: the pipes were still open after the grace period, or
    /// processes that the task had left behind had to be killed.
    pub output_truncated: bool,
    /// Whether a secret was replaced in its standard output.
    pub stdout_masked: bool,
    /// Its job, if it ran at such a service.
    pub remote: Rare<RemoteJob>,
    /// What it has written for other tasks.
    pub results: Rare<Results>,
    /// What the kernel has counted for it.
    pub usage: Rare<Usage>,
}

impl Outcome {
    /// The exit code of `run` and `wait` for an element that was canceled before it started.
    pub const CANCELED_EXIT_CODE: i32 = 130;

    /// Creates an outcome of which only the ending is known.
    pub fn from_ending(ending: Ending) -> Outcome {
        Outcome {
            ending,
            stopped: None,
            started_us: 0,
            ended_us: 0,
            cpu_us: 0,
            memory_peak_bytes: 0,
            output: None,
            output_bytes: 0,
            output_dropped_bytes: 0,
            output_truncated: false,
            stdout_masked: false,
            remote: Rare::default(),
            results: Rare::default(),
            usage: Rare::default(),
        }
    }

    /// The final state that follows from these facts; `None` if the attempt has ended with a
    /// checkpoint, or was lost, in which case the job's `on_lost` decides. Exit codes in `success_codes` count as success, and so does 0.
    pub fn state(&self, success_codes: &[u8]) -> Option<TaskState> {
        match (&self.ending, self.stopped) {
            (_, Some(StopCause::Down | StopCause::Lease | StopCause::Drain))
            | (_, Some(StopCause::Checkpoint | StopCause::Preemption | StopCause::Gang))
            | (_, Some(StopCause::Requeue))
            | (Ending::Gone, _) => None,
            (_, Some(StopCause::Timeout | StopCause::Deadline)) => Some(TaskState::TimedOut),
            (_, Some(StopCause::Cancel)) => Some(TaskState::Canceled),
            (Ending::Exited { code }, None) => {
                let widened = u8::try_from(*code).is_ok_and(|code| success_codes.contains(&code));
                // A shell goes on after one of its commands was killed, with part of the work missing.
                let is_whole = self.results.fault.is_empty() && !self.exceeded_memory();
                let success = (*code == 0 || widened) && is_whole;
                Some(if success { TaskState::Succeeded } else { TaskState::Failed })
            }
            (Ending::Signaled { .. }, None) => Some(TaskState::Failed),
            (Ending::NotStarted(_), None) => Some(TaskState::Dead),
        }
    }

    /// The exit code that `run` and `wait` return, as a shell would: the task's own code, 128+n for
    /// a signal, 124 for a timeout, 127 and 126 for a command that does not exist or is not
    /// executable, and 125 for a failure of Windlass itself.
    pub fn exit_code(&self) -> i32 {
        match (&self.ending, self.stopped) {
            (_, Some(StopCause::Timeout | StopCause::Deadline)) => 124,
            (Ending::Exited { code }, _) => *code,
            (Ending::Signaled { signal }, _) => 128 + signal,
            (Ending::NotStarted(NotStarted::NotFound(_)), _) => 127,
            (Ending::NotStarted(NotStarted::NotExecutable(_)), _) => 126,
            (Ending::NotStarted(_) | Ending::Gone, _) => 125,
        }
    }

    /// The exit code that `run` and `wait` return for an element that ended in `state`, which must
    /// not be a success. It is never 0, and never 125 if the element was cancelled.
    pub fn failure_code(&self, state: TaskState) -> i32 {
        let withdrawn = matches!(self.ending, Ending::NotStarted(NotStarted::Withdrawn));
        if state == TaskState::TimedOut {
            return 124;
        }
        match self.exit_code() {
            0 if self.exceeded_memory() && state == TaskState::Failed => 137,
            0 if !self.results.fault.is_empty() && state == TaskState::Failed => 1,
            0 => Outcome::CANCELED_EXIT_CODE,
            125 if withdrawn || state == TaskState::Canceled => Outcome::CANCELED_EXIT_CODE,
            code => code,
        }
    }

    /// Whether the kernel has killed one of its processes for its own limit of memory.
    pub fn exceeded_memory(&self) -> bool {
        self.usage.oom == Some(Oom::Limit)
    }

    /// Whether it has ended with a checkpoint, and that is stored.
    pub fn is_checkpointed(&self) -> bool {
        self.stopped == Some(StopCause::Checkpoint) && self.results.checkpoint.is_some()
    }

    /// Whether it has timed out, and has said by its exit code that it has written a checkpoint. After a kill for
    /// memory, its state is not trusted.
    pub fn has_saved_at_timeout(&self) -> bool {
        self.stopped.is_some_and(StopCause::is_timeout)
            && self.ending == Ending::Exited { code: CHECKPOINT_EXIT_CODE.into() }
            && !self.exceeded_memory()
    }

    /// Whether the start failed because the node lacks a directory.
    pub fn lacks_directory(&self) -> bool {
        matches!(self.ending, Ending::NotStarted(NotStarted::NoDirectory(_)))
    }

    /// Whether the node has given up the start, because a file system hangs or is stale.
    pub fn is_unreachable(&self) -> bool {
        matches!(self.ending, Ending::NotStarted(NotStarted::Unreachable(_)))
    }

    /// Whether the start is tried again without a limit.
    pub fn is_postponed(&self) -> bool {
        self.is_unreachable() || matches!(self.ending, Ending::NotStarted(NotStarted::Postponed(_)))
    }

    /// Whether the start failed because of a temporary shortage, so that it can be retried.
    pub fn is_transient(&self) -> bool {
        let is_shortage = matches!(self.ending, Ending::NotStarted(NotStarted::Transient(_)));
        (is_shortage || self.is_postponed()) && self.stopped.is_none()
    }

    /// A short description: `exit code 3`, `signal 9 (SIGKILL)`, `not found: …`.
    pub fn describe(&self) -> String {
        let is_killed = self.ending == Ending::Signaled { signal: 9 };
        let text = match self.usage.describe_oom() {
            Some(oom) if self.stopped.is_none() && (is_killed || self.exceeded_memory()) => oom,
            Some(oom) => {
                format!("{}, after one of its processes was {oom}", self.describe_ending())
            }
            None => self.describe_ending(),
        };
        match self.usage.pids_limit_reached {
            0 => text,
            limit => format!("{text}, at its limit of {limit} processes"),
        }
    }

    fn describe_ending(&self) -> String {
        match &self.ending {
            _ if self.is_checkpointed() => "it has written a checkpoint".to_owned(),
            Ending::Exited { code: 125 } if !self.results.fault.is_empty() => {
                format!("exit code 125: {}", self.results.fault)
            }
            Ending::Exited { code } if !self.results.fault.is_empty() => {
                format!("exit code {code}, but {}", self.results.fault)
            }
            Ending::Exited { code } => self
                .usage
                .describe_exit_after_request()
                .unwrap_or_else(|| format!("exit code {code}")),
            Ending::Signaled { signal } => format!("signal {signal} ({})", signal_name(*signal)),
            Ending::NotStarted(NotStarted::Withdrawn) => "stopped before it started".to_owned(),
            Ending::NotStarted(
                NotStarted::NotFound(why)
                | NotStarted::NotExecutable(why)
                | NotStarted::Refused(why)
                | NotStarted::NoDirectory(why)
                | NotStarted::Transient(why)
                | NotStarted::Postponed(why)
                | NotStarted::Unreachable(why),
            ) => why.clone(),
            Ending::Gone if !self.remote.interruption.is_empty() => {
                format!("interrupted: {}", self.remote.interruption)
            }
            Ending::Gone => "its processes are gone and nobody saw how they ended".to_owned(),
        }
    }
}

/// The name of a Linux signal; `SIG?` if it has none.
pub fn signal_name(signal: i32) -> &'static str {
    const NAMES: [&str; 32] = [
        "SIG?",
        "SIGHUP",
        "SIGINT",
        "SIGQUIT",
        "SIGILL",
        "SIGTRAP",
        "SIGABRT",
        "SIGBUS",
        "SIGFPE",
        "SIGKILL",
        "SIGUSR1",
        "SIGSEGV",
        "SIGUSR2",
        "SIGPIPE",
        "SIGALRM",
        "SIGTERM",
        "SIGSTKFLT",
        "SIGCHLD",
        "SIGCONT",
        "SIGSTOP",
        "SIGTSTP",
        "SIGTTIN",
        "SIGTTOU",
        "SIGURG",
        "SIGXCPU",
        "SIGXFSZ",
        "SIGVTALRM",
        "SIGPROF",
        "SIGWINCH",
        "SIGIO",
        "SIGPWR",
        "SIGSYS",
    ];

    usize::try_from(signal).ok().and_then(|n| NAMES.get(n)).copied().unwrap_or("SIG?")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(ending: Ending, stopped: Option<StopCause>, state: Option<TaskState>, exit: i32) {
        let outcome = Outcome { stopped, ..Outcome::from_ending(ending) };
        assert_eq!((outcome.state(&[3]), outcome.exit_code()), (state, exit), "{outcome:?}");
    }

    #[test]
    fn a_timeout_has_exit_code_124_even_if_the_attempt_was_lost() {
        let gone = Outcome::from_ending(Ending::Gone);
        assert_eq!(gone.failure_code(TaskState::TimedOut), 124);
        assert_eq!(gone.failure_code(TaskState::Lost), 125);
    }

    #[test]
    fn only_the_count_of_the_kernel_makes_a_kill_one_for_memory() {
        let check = |ending, stopped, oom, expected: &str| {
            let usage = Usage {
                oom,
                memory_limit_bytes: 1 << 29,
                memory_peak_bytes: 1 << 28,
                ..Usage::default()
            };
            let outcome = Outcome { stopped, usage: usage.into(), ..Outcome::from_ending(ending) };
            let state = outcome.state(&[]).unwrap();
            assert_eq!(format!("{state}: {}", outcome.describe()), expected);
        };
        let (killed, exited) = (|| Ending::Signaled { signal: 9 }, || Ending::Exited { code: 0 });
        let (limit, machine) = (Some(Oom::Limit), Some(Oom::Machine));
        check(killed(), None, None, "failed: signal 9 (SIGKILL)");
        check(killed(), None, limit, "failed: out of memory (limit 512 MiB)");
        check(exited(), None, limit, "failed: out of memory (limit 512 MiB)");
        let shortage = "killed by the machine's memory shortage (peak 256 MiB)";
        check(killed(), None, machine, &format!("failed: {shortage}"));
        let after = "after one of its processes was";
        check(exited(), None, machine, &format!("succeeded: exit code 0, {after} {shortage}"));
        let canceled =
            format!("canceled: signal 9 (SIGKILL), {after} out of memory (limit 512 MiB)");
        check(killed(), Some(StopCause::Cancel), limit, &canceled);
    }

    #[test]
    fn a_cancel_never_has_exit_code_0_or_125() {
        let code = |ending| Outcome::from_ending(ending).failure_code(TaskState::Canceled);
        assert_eq!(code(Ending::NotStarted(NotStarted::Withdrawn)), 130);
        assert_eq!((code(Ending::Gone), code(Ending::Exited { code: 0 })), (130, 130));
        assert_eq!(code(Ending::Signaled { signal: 15 }), 143);
        assert_eq!(Outcome::from_ending(Ending::Gone).failure_code(TaskState::Lost), 125);
    }

    #[test]
    fn every_ending_has_its_state_and_its_exit_code() {
        let exited = |code| Ending::Exited { code };
        let signaled = |signal| Ending::Signaled { signal };
        check(exited(0), None, Some(TaskState::Succeeded), 0);
        check(exited(3), None, Some(TaskState::Succeeded), 3);
        check(exited(4), None, Some(TaskState::Failed), 4);
        check(signaled(9), None, Some(TaskState::Failed), 137);
        check(signaled(15), Some(StopCause::Cancel), Some(TaskState::Canceled), 143);
        check(exited(0), Some(StopCause::Timeout), Some(TaskState::TimedOut), 124);
        check(signaled(15), Some(StopCause::Down), None, 143);
        check(exited(0), Some(StopCause::Lease), None, 0);
        check(exited(0), Some(StopCause::Drain), None, 0);
        check(Ending::Gone, None, None, 125);
        let missing = Ending::NotStarted(NotStarted::NotFound("no such file".into()));
        check(missing, None, Some(TaskState::Dead), 127);
    }
}
