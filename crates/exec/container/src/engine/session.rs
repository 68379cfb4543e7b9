//! The shim for an image: creates the container, attaches to it before its start, and follows it to its end.

use std::cell::Cell;
use std::io::{self, Read};
use std::ops::ControlFlow;
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

use model::{Controllers, Ending, NotStarted, Oom, Outcome, Usage};
use proto::supervisor::EngineTraits;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::Pid;
use serde_json::{Value, json};

use super::checkpoint::Checkpoint;
use super::client::{Body, Engine, Error, OnHang, escape};
use super::create::{create, not_started};
use super::kernel_log::KernelLog;
use super::signaling::{HOLD_INTERVAL, Signaler};
use super::streams::Streams;
use super::usage::Samples;
use super::{parts, rights, stop_signal, terminal, traits};
use crate::asked::Asked;
use crate::dump::{self, Dumps, NotStored};
use crate::launch::{Task, cannot};
use crate::processes::{Processes, send};
use crate::signals::{self, Received, Signals};
use crate::state::EndNote;

/// How often the counters are read, and an engine that is unreachable is looked for.
const INTERVAL: Duration = Duration::from_millis(200);
/// How long a container that has ended during an outage of its engine waits for its exit code.
const EXIT_CODE_WAIT_MAX: Duration = Duration::from_secs(3600);
/// What Docker records for a container of which it finds no trace after a restart.
const UNKNOWN_EXIT_CODE: u8 = 255;

struct Session<'a> {
    task: &'a Task,
    engine: Engine,
    id: String,
    /// The limits of the task that the engine has dropped.
    unenforced: Controllers,
    signals: Signals,
    signaler: Signaler,
    /// What the container gets when its task is stopped.
    stop_signal: i32,
    /// Whether its task was stopped.
    is_stopped: bool,
    /// Whether the container still ran at that time.
    is_interrupted: bool,
    samples: Samples,
    kernel_log: Option<KernelLog>,
    /// Output may have been written while the engine was unreachable.
    has_gap: bool,
    /// A checkpoint was asked for, and no process has a handler for its signal yet.
    owes_request: Cell<bool>,
    asked: Cell<Asked>,
    /// Only for a task that CRIU dumps.
    dumps: Option<Dumps<'a>>,
    /// The dump that has ended the container.
    dumped: Cell<Option<Checkpoint>>,
}

/// The connections by which a container is followed.
struct Attached {
    streams: Streams,
    /// It closes when the engine stops. With socket activation, nothing else tells that.
    events: Body,
}

/// Runs the container, and notes its end.
pub(crate) fn run(task: &Task, end: &EndNote) -> Result<Ending, NotStarted> {
    signals::defer_named();
    rights::check(task).map_err(NotStarted::Refused)?;
    parts::prepare(task)?;

    let engine = Engine::new(&task.launch.engine);
    let dumps = Dumps::of(task)?;
    let (id, unenforced) = create(task, &engine.on_hang(OnHang::GiveUp))?;
    let missing = unenforced.without(traits::measured(&task.traits()));
    if task.limits().is_required && !missing.is_empty() {
        return Err(NotStarted::Transient(format!(
            "the container engine does not enforce its limits of {missing}"
        )));
    }

    let signals = Signals::block().map_err(cannot("watch for signals"))?;
    if task.launch.has_terminal {
        // Only the controlling terminal of this session sends it SIGWINCH.
        let taken = rustix::process::ioctl_tiocsctty(io::stdin()).map_err(io::Error::from);
        taken.and_then(|()| terminal::make_raw()).map_err(cannot("use its terminal"))?;
    }

    let kernel_log = KernelLog::open();
    let processes = Processes::of(&task.dir, &id);
    let signaler = Signaler::new(&engine, &id, processes, !task.container.no_init);
    let mut session = Session {
        task,
        engine,
        id,
        unenforced,
        signals,
        signaler,
        stop_signal: libc::SIGTERM,
        is_stopped: false,
        is_interrupted: false,
        samples: Samples::default(),
        kernel_log,
        has_gap: false,
        owes_request: Cell::new(false),
        asked: Cell::default(),
        dumps,
        dumped: Cell::new(None),
    };

    let mut outcome = match session.restore() {
        Some(attached) => session.follow(attached),
        None => session.start()?,
    };
    session.asked.take().reveal_answer(&mut outcome.ending);
    end.write(outcome.clone());
    Ok(outcome.ending)
}

impl Session<'_> {
    fn processes(&self) -> Processes {
        Processes::of(&self.task.dir, &self.id)
    }

    fn attach(&self, with_stdin: bool) -> Result<Attached, Error> {
        let filter = json!({ "container": [self.id], "event": ["rename"] }).to_string();
        let engine = self.engine.on_hang(OnHang::GiveUp);
        let events =
            engine.open(&format!("GET /events?filters={}", escape(&filter)), "", &Value::Null)?;
        let stdin = u8::from(with_stdin);
        let request =
            format!("POST /containers/{}/attach?stream=1&stdout=1&stderr=1&stdin={stdin}", self.id);
        let streams =
            Streams::new(engine.open(&request, "", &Value::Null)?, self.task.launch.has_terminal)?;
        if with_stdin {
            streams.send_stdin()?;
        }
        Ok(Attached { streams, events })
    }

    fn resize(&self) {
        if self.task.launch.has_terminal {
            terminal::resize(&self.engine, &format!("/containers/{}", self.id));
        }
    }

    /// Runs the container from its beginning.
    fn start(&mut self) -> Result<Outcome, NotStarted> {
        let attached = self.attach(self.task.launch.has_stdin);
        let attached = attached.map_err(|error| not_started(&self.engine, error))?;
        let request = format!("POST /containers/{}/start", self.id);
        match self.engine.on_hang(OnHang::Wait).call(&request, &Value::Null) {
            // The program may have run.
            Err(Error::NoAnswer(_)) => Ok(match self.attach_again() {
                ControlFlow::Break(outcome) => outcome,
                ControlFlow::Continue(again) => self.follow(again),
            }),
            Err(error) => Err(not_started(&self.engine, error)),
            Ok(_) => {
                self.resize();
                Ok(self.follow(attached))
            }
        }
    }

    /// Starts the container from the dump of an earlier attempt, if there is one that works.
    fn restore(&self) -> Option<Attached> {
        let dumps = self.dumps.as_ref()?;
        dumps.restore(|| {
            let checkpoint = Checkpoint::of(&self.engine, &self.id)?;
            let copied = checkpoint.copy_from(&dumps.images());
            copied.map_err(|error| format!("cannot give it to the engine: {error}"))?;
            self.resume(&checkpoint)
        })
    }

    fn resume(&self, checkpoint: &Checkpoint) -> Result<Attached, String> {
        let attached = self.attach(false).map_err(|error| error.to_string())?;
        checkpoint.restore().map(|()| attached)
    }

    /// Has the dump stored that has ended the container, or lets the container go on from it.
    fn store(&self, dumps: &Dumps<'_>, checkpoint: &Checkpoint) -> ControlFlow<Outcome, Attached> {
        let ending = match dumps.store(&checkpoint.images, &self.signals) {
            Ok(()) => {
                let ended = self.outcome(&Value::Null);
                return ControlFlow::Break(Outcome {
                    cpu_us: ended.cpu_us,
                    usage: ended.usage,
                    ..dump::checkpointed()
                });
            }
            Err(NotStored::Terminated) => Ending::Signaled { signal: libc::SIGTERM },
            Err(NotStored::Failed(why)) => {
                dumps.failed(&why);
                match self.resume(checkpoint) {
                    Ok(attached) => return ControlFlow::Continue(attached),
                    Err(why) => eprintln!("windlass: its container cannot continue: {why}"),
                }
                Ending::Gone
            }
        };
        ControlFlow::Break(Outcome::from_ending(ending))
    }

    fn follow(&mut self, mut attached: Attached) -> Outcome {
        loop {
            let state =
                self.until_exit(attached.streams).and_then(|()| self.engine.inspect(&self.id));
            if let Some((dumps, checkpoint)) = self.dumps.as_ref().zip(self.dumped.take()) {
                match self.store(dumps, &checkpoint) {
                    ControlFlow::Break(outcome) => return outcome,
                    ControlFlow::Continue(again) => attached = again,
                }
                continue;
            }
            // Without a store for events, Podman closes their stream at once.
            let has_stayed = is_open(&mut attached.events) || self.is_podman();
            if let Ok(found) = state
                && found["State"]["Running"] == false
                && has_stayed
            {
                return self.outcome(&found["State"]);
            }
            match self.attach_again() {
                ControlFlow::Break(outcome) => return outcome,
                ControlFlow::Continue(again) => attached = again,
            }
        }
    }

    fn is_podman(&self) -> bool {
        !self.task.traits().podman_version.is_empty()
    }

    /// Returns when the output has ended and the engine has answered a wait, or has gone.
    fn until_exit(&mut self, streams: Streams) -> Result<(), Error> {
        let found = self.engine.inspect(&self.id)?;
        let pid = found["State"]["Pid"].as_i64().unwrap_or(0);
        self.stop_signal = stop_signal::of(&found);
        self.samples = Samples::new(pid, &self.id);
        if let Some(pid) = Pid::from_raw(pid as i32) {
            Processes::note_init(&self.task.dir, pid);
            self.signaler.processes = self.processes();
        }

        let wait =
            self.engine.send(&format!("POST /containers/{}/wait", self.id), "", &Value::Null)?;
        let mut streams = Some(streams);
        let mut wait = Some(wait);
        let mut sampled = Instant::now();
        while streams.is_some() || wait.is_some() {
            let has_buffered = streams.as_ref().is_some_and(Streams::has_buffered);
            let sources = [
                streams.as_ref().map(AsFd::as_fd),
                wait.as_ref().map(|wait| wait.get_ref().as_fd()),
            ];
            let [has_output, has_answer] =
                if has_buffered { [true, false] } else { self.pause(sources) };

            if has_output
                && let Some(open) = &mut streams
                && !open.copy()
            {
                streams = None;
            }
            if has_answer
                && let Some(answer) = &mut wait
                && !matches!(answer.get_mut().read(&mut [0; 4096]), Ok(1..))
            {
                wait = None;
            }

            if sampled.elapsed() >= INTERVAL {
                sampled = Instant::now();
                self.samples.take();
            }
        }
        Ok(())
    }

    /// Waits for a moment, and passes signals on; returns which of the sources can be read.
    fn pause(&mut self, sources: [Option<std::os::fd::BorrowedFd<'_>>; 2]) -> [bool; 2] {
        let [first, second] = sources.map(|source| source.unwrap_or(self.signals.as_fd()));
        let mut all = [first, second, self.signals.as_fd()]
            .map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN));
        let time = if self.signaler.is_holding() { HOLD_INTERVAL } else { INTERVAL };
        let _ = poll(&mut all, Timespec::try_from(time).ok().as_ref());
        let readable = [0, 1].map(|at| sources[at].is_some() && !all[at].revents().is_empty());

        while let Some(received) = self.signals.next_received() {
            self.pass_on(received);
        }
        if self.owes_request.get() {
            self.owes_request.set(!self.ask_for_checkpoint());
        }
        self.signaler.release_when_due();
        readable
    }

    fn pass_on(&mut self, received: Received) {
        let Received { signal, is_named } = received;
        if is_named {
            self.signaler.signal_all(signal, Duration::from_millis(self.task.launch.grace_ms));
        } else if signal.unsigned_abs() == self.task.launch.checkpoint_signal {
            self.owes_request.set(true);
        } else if signal == libc::SIGWINCH && self.task.launch.has_terminal {
            self.resize();
        } else if signal == libc::SIGTERM {
            self.is_stopped = true;
            self.is_interrupted |= self.signaler.processes.init().is_some();
            self.signaler.stop(self.stop_signal);
        } else {
            self.signaler.signal_main(signal);
        }
    }

    /// Returns whether the signal was sent. The engine passes it to the command if the shim may not
    /// send it, or cannot tell which processes are those of the container.
    fn ask_for_checkpoint(&self) -> bool {
        if let Some(dumps) = &self.dumps {
            let dumped = self.dumped.take().map_or_else(|| self.dump(), Ok);
            self.dumped.set(dumped.inspect_err(|why| dumps.failed(why)).ok());
            return true;
        }
        let processes = self.processes();
        let signal = self.task.launch.checkpoint_signal;
        let handlers = processes.handlers(signal);
        if handlers.is_empty() && processes.are_known() {
            return false;
        }

        self.asked.set(Asked::watch(&handlers));
        let pids = handlers.into_iter().filter_map(Pid::from_raw);
        let sent = pids.filter(|pid| send(*pid, signal.cast_signed())).count();
        if sent == 0 {
            self.signaler.signal_main(signal.cast_signed());
        }
        true
    }

    fn dump(&self) -> Result<Checkpoint, String> {
        let checkpoint = Checkpoint::of(&self.engine, &self.id)?;
        checkpoint.create().map(|()| checkpoint)
    }

    /// Waits for an engine that has gone: while the container runs without it, and then for its exit code.
    fn attach_again(&mut self) -> ControlFlow<Outcome, Attached> {
        self.has_gap = true;
        let mut ended_at = None;
        loop {
            self.pause([None, None]);
            match self.engine.inspect(&self.id) {
                Ok(found) if found["State"]["Running"] == true => {
                    if let Ok(attached) = self.attach(false) {
                        return ControlFlow::Continue(attached);
                    }
                }
                Ok(found) => match self.engine.traits() {
                    Ok(traits)
                        if has_own_exit_code(&found["State"], &self.task.traits(), &traits) =>
                    {
                        return ControlFlow::Break(self.outcome(&found["State"]));
                    }
                    Ok(_) => return ControlFlow::Break(self.outcome_without_code()),
                    Err(_) => {}
                },
                Err(Error::Refused { status: 404, .. }) => {
                    return ControlFlow::Break(self.outcome_without_code());
                }
                Err(_) => {}
            }

            if ended_at.is_none() && !self.processes().all().is_empty() {
                continue;
            }
            let waited = ended_at.get_or_insert_with(Instant::now).elapsed();
            let awaits_code = self.task.traits().keeps_containers && !self.is_stopped;
            if !awaits_code || waited >= EXIT_CODE_WAIT_MAX {
                return ControlFlow::Break(self.outcome_without_code());
            }
        }
    }

    /// A container that has ended by its stop is no loss, or else a task that has timed out would run again.
    fn outcome_without_code(&self) -> Outcome {
        if !self.is_interrupted {
            return Outcome::from_ending(Ending::Gone);
        }
        let ending = Ending::Signaled { signal: self.stop_signal };
        Outcome { ending, ..self.outcome(&Value::Null) }
    }

    fn outcome(&self, state: &Value) -> Outcome {
        let mut limits = self.task.limits();
        if self.unenforced.contains(Controllers::MEMORY) {
            limits.memory_bytes = 0;
        }
        let cause = if limits.memory_bytes > 0 { Oom::Limit } else { Oom::Machine };
        let is_logged = || self.kernel_log.as_ref().is_some_and(|log| log.has_kill(&self.id));
        let oom = (state["OOMKilled"] == true || is_logged()).then_some(cause);
        let reached = if oom.is_some() { limits.memory_bytes } else { 0 };
        let usage = Usage {
            memory_peak_bytes: self.samples.memory_peak_bytes.max(reached),
            memory_limit_bytes: limits.memory_bytes,
            oom,
            pids_limit_reached: if self.samples.has_refused_forks { limits.pids } else { 0 },
            unenforced: self.unenforced,
            ..Usage::default()
        };
        let code = state["ExitCode"].as_u64().and_then(|code| u8::try_from(code).ok());
        Outcome {
            cpu_us: self.samples.cpu_us,
            output_truncated: self.has_gap,
            usage: usage.into(),
            ..Outcome::from_ending(
                code.map_or(Ending::Gone, |code| Ending::Exited { code: code.into() }),
            )
        }
    }
}

/// Whether the code of a container that has ended during an outage is that of its task, given the traits of the engine
/// before and after. One that does not keep its containers ends them when it stops, or when it starts again.
fn has_own_exit_code(state: &Value, before: &EngineTraits, after: &EngineTraits) -> bool {
    let has_run = state["Status"] == "exited" || state["Status"] == "stopped";
    let is_known = state["ExitCode"] != UNKNOWN_EXIT_CODE || !after.podman_version.is_empty();
    before.keeps_containers && after.keeps_containers && has_run && is_known
}

/// Whether the engine has kept a connection open.
fn is_open(connection: &mut Body) -> bool {
    let ended = connection
        .get_ref()
        .set_nonblocking(true)
        .and_then(|()| io::copy(connection, &mut io::sink()));
    ended.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exit_code_after_an_outage_counts_only_if_it_is_the_tasks() {
        let counts = |status: &str, code: u8, keeps: [bool; 2]| {
            let [before, after] = keeps
                .map(|keeps_containers| EngineTraits { keeps_containers, ..Default::default() });
            has_own_exit_code(&json!({ "Status": status, "ExitCode": code }), &before, &after)
        };
        assert!(counts("exited", 0, [true, true]));
        assert!(!counts("created", 0, [true, true]));
        assert!(!counts("exited", 255, [true, true]));
        assert!(!counts("exited", 0, [false, true]));
        assert!(!counts("exited", 143, [true, false]));
    }
}
