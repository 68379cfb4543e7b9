//! Enforces limits of memory and processes that no cgroup enforces: measures the attempts that have
//! them, and kills those that exceed one.
//!
//! A thread of its own does this, because reading the memory of a process is slow and may block. It
//! starts with the first such attempt, sleeps while there is none, and ends with the supervisor.
//! `RLIMIT_AS` would need no thread, but it counts address space, and each process apart.

use std::collections::HashSet;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use model::{Controllers, Limits, Oom, Outcome};
use rustix::time::{ClockId, clock_gettime};

use crate::containment::{Footprint, Members, ProcessTable};
use crate::prologue::notice;
use crate::spawn::Pid;

/// The shortest pause between two rounds of measurements.
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// The longest one.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// A pause lasts this many times the CPU time of a round, so that measuring takes 2 % of a CPU.
const PAUSE_FACTOR: u32 = 50;

/// The limits of a task that have to be measured. 0 means no limit.
#[derive(Clone, Copy, Debug)]
pub(super) struct MeasuredLimits {
    controllers: Controllers,
    memory_bytes: u64,
    pids: u64,
}

/// Measures attempts.
#[derive(Debug, Default)]
pub(super) struct Meter {
    attempts: Arc<Mutex<Vec<Measured>>>,
    thread: Option<JoinHandle<()>>,
}

/// An attempt that is being measured, shared between the event loop and the meter's thread.
#[derive(Clone, Debug)]
pub(super) struct Measured(Arc<Mutex<State>>);

#[derive(Clone, Debug)]
struct State {
    limits: MeasuredLimits,
    members: Members,
    /// The processes that together were above the limit of memory in the last round.
    suspects: HashSet<Pid>,
    exceeded: Option<Exceeded>,
    /// Once the attempt has ended, `members` may match the processes of another.
    has_ended: bool,
}

#[derive(Clone, Copy, Debug)]
enum Exceeded {
    Memory { used_bytes: u64 },
    Pids,
}

impl MeasuredLimits {
    /// Those of `limits` that are among `measured`; `None` if there are none.
    pub(super) fn new(limits: &Limits, measured: Controllers) -> Option<MeasuredLimits> {
        let controllers = limits.controllers().among(measured);
        if controllers.is_empty() {
            return None;
        }

        let amount = |one, amount| if controllers.contains(one) { amount } else { 0 };
        Some(MeasuredLimits {
            controllers,
            memory_bytes: amount(Controllers::MEMORY, limits.memory_bytes),
            pids: amount(Controllers::PIDS, limits.pids),
        })
    }
}

impl Meter {
    /// Starts the thread, unless it runs. An attempt with measured limits must not start without it.
    pub(super) fn prepare(&mut self) -> io::Result<()> {
        if self.thread.as_ref().is_none_or(JoinHandle::is_finished) {
            let attempts = Arc::clone(&self.attempts);
            let thread = thread::Builder::new().name("meter".to_owned());
            self.thread = Some(thread.spawn(move || run(&attempts))?);
        }
        Ok(())
    }

    /// Measures an attempt from now on, until [`Measured::end`].
    pub(super) fn add(&self, limits: MeasuredLimits, members: Members) -> Measured {
        let state =
            State { limits, members, suspects: HashSet::new(), exceeded: None, has_ended: false };
        let measured = Measured(Arc::new(Mutex::new(state)));
        lock(&self.attempts).push(measured.clone());
        if let Some(thread) = &self.thread {
            thread.thread().unpark();
        }
        measured
    }
}

fn run(attempts: &Mutex<Vec<Measured>>) {
    let mut pause = PAUSE_MIN;
    loop {
        thread::sleep(pause);
        lock(attempts).retain(|attempt| !lock(&attempt.0).has_ended);
        let running = lock(attempts).clone();

        let before = cpu_time();
        let mut table = ProcessTable::default();
        for attempt in &running {
            attempt.measure(&mut table);
        }

        let has_suspects = running.iter().any(|attempt| !lock(&attempt.0).suspects.is_empty());
        let spent = if has_suspects { Duration::ZERO } else { cpu_time().saturating_sub(before) };
        pause = (spent * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
        if running.is_empty() {
            thread::park();
        }
    }
}

impl Measured {
    /// Notes that processes may join the attempt which the supervisor has not started.
    pub(super) fn expect_guests(&self) {
        lock(&self.0).members.expect_guests();
    }

    /// Ends the measuring. Call this before the attempt's cgroup or the pid of its main process can be reused.
    pub(super) fn end(&self) {
        lock(&self.0).has_ended = true;
    }

    /// Adds to the outcome of the attempt what a cgroup would have counted.
    pub(super) fn complete(&self, outcome: &mut Outcome) {
        if outcome.started_us == 0 {
            return;
        }

        let State { limits, exceeded, .. } = *lock(&self.0);
        let usage = &mut *outcome.usage;
        usage.unenforced = usage.unenforced.without(limits.controllers);
        usage.memory_limit_bytes = usage.memory_limit_bytes.max(limits.memory_bytes);
        match exceeded {
            Some(Exceeded::Memory { used_bytes }) => {
                usage.oom = Some(Oom::Limit);
                usage.memory_peak_bytes = used_bytes;
            }
            Some(Exceeded::Pids) => usage.pids_limit_reached = limits.pids,
            None => {}
        }
    }

    /// Measures the attempt once, and kills its processes if it has ever exceeded a limit.
    fn measure(&self, table: &mut ProcessTable) {
        // The event loop must not wait for the lock while this reads `/proc`.
        let mut found = lock(&self.0).clone();
        let (helpers, own): (Vec<Pid>, Vec<Pid>) =
            found.members.list(table).into_iter().partition(|pid| notice::is_helper(*pid));
        let processes = Vec::from_iter(own.into_iter().filter_map(Footprint::read));

        let suspects = std::mem::take(&mut found.suspects);
        if found.exceeded.is_none() {
            found.check(&processes, &suspects);
            if let Some(Exceeded::Memory { .. }) = found.exceeded
                && !lock(&self.0).has_ended
            {
                notice::tell_out_of_memory(helpers);
            }
        }

        // The helpers are spared: they complete the output files, and note the end of a container.
        let mut state = lock(&self.0);
        state.suspects = found.suspects;
        if found.exceeded.is_some() && !state.has_ended {
            state.exceeded = found.exceeded;
            processes.iter().for_each(Footprint::kill);
        }
    }
}

impl State {
    /// Compares the processes with the limits, and sets `exceeded` or new `suspects`.
    fn check(&mut self, processes: &[Footprint], suspects: &HashSet<Pid>) {
        let threads: u64 = processes.iter().map(|process| process.threads).sum();
        if self.limits.pids > 0 && threads > self.limits.pids {
            self.exceeded = Some(Exceeded::Pids);
            return;
        }

        // The shares of pages shift while processes start and end, and one round may then count a
        // page twice. So the same processes have to be above the limit again.
        let mut again = processes.to_vec();
        again.retain(|process| suspects.contains(&process.pid));
        if let Some(used_bytes) = self.memory_above_limit(&again) {
            self.exceeded = Some(Exceeded::Memory { used_bytes });
        } else if self.memory_above_limit(processes).is_some() {
            self.suspects = processes.iter().map(|process| process.pid).collect();
        }
    }

    /// The memory of these processes, if it is more than the limit.
    fn memory_above_limit(&self, processes: &[Footprint]) -> Option<u64> {
        let limit_bytes = self.limits.memory_bytes;
        let most_bytes: u64 = processes.iter().map(|process| process.mapped_bytes).sum();
        if limit_bytes == 0 || most_bytes <= limit_bytes {
            return None;
        }
        Some(Footprint::total_bytes(processes)).filter(|bytes| *bytes > limit_bytes)
    }
}

/// The CPU time of this thread.
fn cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

/// No change under these locks has several steps that a panic could separate.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
