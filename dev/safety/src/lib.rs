//! A seeded simulation in which the reactors run, fail and must recover.
//!
//! Control parts on a modelled journal, and several workers with modelled supervisors, run in one
//! thread on virtual time. In the hostile phase everything that can fail does, and invariants are
//! checked after every step. Some clusters lose part of their journal and continue from a snapshot,
//! or from what a single control part has. Then the disruptions stop, and every element of every run
//! must end exactly once.
//!
//! The reactors are the real ones. Everything else is a model that follows the wire protocols. The
//! seed determines the whole run, so nothing here may read a clock, use another source of
//! randomness, or iterate in an unspecified order.

mod rng;
mod trace;
mod world;

use std::fmt;
use std::panic::{self, AssertUnwindSafe};

/// Which world to run, and for how long it is hostile.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Determines the whole run.
    pub seed: u64,
    /// The number of steps in the hostile phase.
    pub steps: u64,
    /// Whether to print each event.
    pub trace: bool,
}

impl Options {
    /// The default number of steps in the hostile phase.
    pub const STEPS: u64 = 1500;

    /// The default options, without printing events.
    pub fn new(seed: u64) -> Options {
        Options { seed, steps: Self::STEPS, trace: false }
    }
}

/// The statistics of a successful run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The hash of all events.
    pub trace: u64,
    /// The number of events until everything had ended.
    pub steps: u64,
    /// The number of entries in the journal.
    pub entries: u64,
    /// The number of runs created.
    pub runs: u64,
    /// The number of elements that ended.
    pub elements: u64,
    /// The number of processes started.
    pub processes: u64,
    /// Crashes of control parts, daemons and supervisors, and reboots.
    pub crashes: u64,
    /// How often a node was lost.
    pub lost: u64,
    /// How often an attempt with an extension was still undisturbed when its lost node returned.
    pub outlasted: u64,
    /// How many attempts with an extension were given up with their node.
    pub given_up: u64,
    /// How often a node was registered from another machine than before.
    pub takeovers: u64,
    /// How often elements were placed on a processor.
    pub on_processors: u64,
    /// How often the cluster was restored from a snapshot.
    pub restores: u64,
    /// How often it was recovered from a single control part.
    pub recoveries: u64,
    /// The number of elements that were placed after their parents.
    pub run_by_rule: u64,
    /// The number of those whose rule could not hold.
    pub ended_by_rule: u64,
    /// What became of the ticks of schedules.
    pub ticks: Ticks,
    /// What happened between owners.
    pub shared: Shared,
    /// How often the optional features were used.
    pub used: Used,
}

/// How often the optional features were used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Used {
    /// Times that two processes were seen on one GPU.
    pub shared_gpus: u64,
    /// Attempts that started from a checkpoint.
    pub resumed: u64,
    /// Runs that a task has submitted.
    pub children: u64,
    /// Attempts of polling tasks that were followed by another.
    pub looks: u64,
    /// Runs whose quota limits their time.
    pub time_limited: u64,
    /// Requeues that reached an attempt.
    pub requeued: u64,
    /// Signals that reached an attempt.
    pub signaled: u64,
    /// Changes of a timeout.
    pub timeouts_set: u64,
    /// Attempts that ended on a node which their task then avoided.
    pub avoided: u64,
    /// Attempts that ended on a degraded node.
    pub on_degraded: u64,
    /// Attempts that ended on a machine of a pool.
    pub on_machines: u64,
    /// Attempts whose node had found another image than that of their task.
    pub images_replaced: u64,
}

/// How often the rules of sharing applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shared {
    /// Placements that left their owner less than one more CPU of its quota.
    pub at_quota: u64,
    /// Attempts that were preempted.
    pub preempted: u64,
    /// Placements of gangs.
    pub gangs: u64,
    /// Those of them that followed an earlier one.
    pub gangs_again: u64,
}

/// The numbers of entries in the ledgers of schedules.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ticks {
    /// Ticks that ran at their time.
    pub on_time: u64,
    /// Ticks that fell into a change of leader, and ran.
    pub failed_over: u64,
    /// Ticks that fell into an outage, and ran.
    pub caught_up: u64,
    /// Ticks that ran on request, alone or in a backfill.
    pub requested: u64,
    /// Ticks that were skipped because of an earlier run.
    pub overlapped: u64,
    /// Ticks whose place a later one took.
    pub replaced: u64,
    /// Ranges of ticks that were too old, or too many.
    pub missed: u64,
    /// Ranges of ticks that may have run before the cluster lost data.
    pub unknown: u64,
    /// Runs of deliveries and keys, which are no ticks.
    pub triggered: u64,
    /// How often the schedules went back with the clock.
    pub rewinds: u64,
}

/// An invariant was violated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The seed of the world.
    pub seed: u64,
    /// The number of steps in its hostile phase.
    pub steps: u64,
    /// The violated invariant, and at which step.
    pub what: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Failure { seed, steps, what } = self;
        write!(
            f,
            "seed {seed}: {what}\nhint: `cargo run -p safety -- --seed {seed} --steps {steps} --trace` shows how"
        )
    }
}

impl std::error::Error for Failure {}

/// Runs a world to its end. If a reactor panics, that is a failure like any other.
pub fn run(options: Options) -> Result<Summary, Failure> {
    let run = AssertUnwindSafe(|| world::run(options));
    let result = panic::catch_unwind(run).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no text");
        Err(format!("something panicked: {text}"))
    });
    result.map_err(|what| Failure { seed: options.seed, steps: options.steps, what })
}

/// Runs a world twice and compares the results.
pub fn run_twice(options: Options) -> Result<Summary, Failure> {
    let first = run(options)?;
    let second = run(Options { trace: false, ..options })?;
    if first != second {
        let what = format!("two runs differ: {first:?} and {second:?}");
        return Err(Failure { seed: options.seed, steps: options.steps, what });
    }
    Ok(first)
}
