//! Finds the runs of webhooks and watches that wait behind a run which may never end.
//!
//! Nobody waits for such a run, and it misses no tick. The length of a queue says nothing, since one look can start
//! thousands of runs: what counts is that a single attempt without a timeout keeps the queue from moving.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{Actor, JobId, RunId};
use state_machine::{Run, State};

/// How many of the overdue runs of a job are read. The leader asks every few seconds.
const RUNS_PER_JOB_MAX: usize = 100;

/// How much longer an attempt may take if runs do not pile up behind it. It may only be working off a backlog.
const BACKLOG_GRACE_MS: u64 = 23 * 3_600_000;

/// An attempt that has long been placed, and has no time limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Endless {
    placed_ms: u64,
    run: RunId,
}

/// What such attempts keep from other runs.
#[derive(Default)]
struct Held {
    /// The oldest attempt of each run that has its turn.
    turns: BTreeMap<RunId, Endless>,
    /// How much of each lock they hold together, and the newest of its holders.
    locks: BTreeMap<String, (u64, Endless)>,
}

/// The triggered runs that were submitted by `by_ms` and wait for an attempt that was placed by then, each with the
/// run of that attempt.
pub(crate) fn runs_behind(state: &State, by_ms: u64) -> BTreeMap<RunId, RunId> {
    let held = Held::since(state, by_ms);
    if held.turns.is_empty() && held.locks.is_empty() {
        return BTreeMap::new();
    }

    let mut queues = BTreeMap::<Endless, Vec<(RunId, u64)>>::new();
    for name in BTreeSet::from_iter(state.triggers().keys().map(JobId::name)) {
        for (id, run) in overdue_runs(state, name, by_ms) {
            if let Some(endless) = held.in_the_way(state, id, &run) {
                queues.entry(endless).or_default().push((id, run.submitted_ms));
            }
        }
    }

    let mut behind = BTreeMap::new();
    for (endless, queue) in queues {
        let piled_up = queue.iter().filter(|(_, since_ms)| *since_ms > endless.placed_ms).count();
        if piled_up >= 2 || endless.placed_ms.saturating_add(BACKLOG_GRACE_MS) <= by_ms {
            behind.extend(queue.into_iter().map(|(id, _)| (id, endless.run)));
        }
    }
    behind
}

/// The latest triggered runs with this name that were submitted by `by_ms`, are not held, and have nothing placed.
fn overdue_runs(state: &State, name: &str, by_ms: u64) -> Vec<(RunId, Arc<Run>)> {
    let latest_first = Vec::from_iter(state.runs_named(name));
    let recent = latest_first
        .partition_point(|id| state.run(*id).is_some_and(|run| run.submitted_ms > by_ms));
    let overdue = latest_first[recent..].iter().take(RUNS_PER_JOB_MAX);

    let waits = |run: &Run| {
        matches!(Actor::parse(run.spec.actor.as_str()), Actor::Webhook | Actor::Watch)
            && run.held.is_none()
            && run.tasks.iter().all(|task| task.live.is_empty())
    };
    overdue.filter_map(|id| Some((*id, state.run(*id)?))).filter(|(_, run)| waits(run)).collect()
}

impl Held {
    fn since(state: &State, by_ms: u64) -> Held {
        let mut held = Held::default();
        for assigned in state.nodes().values().flat_map(|node| node.assigned.values()) {
            let Some(run) = state.run(assigned.run) else { continue };
            let spec = &run.spec.tasks[assigned.task as usize];
            let live = run.tasks[assigned.task as usize].live.get(&assigned.ordinal);
            let Some(placed_ms) = live.map(|live| live.placed_ms) else { continue };
            let has_limit = spec.timeout_ms > 0 || run.spec.graph.timeout_ms > 0;
            if has_limit || assigned.prefetched || placed_ms > by_ms {
                continue;
            }

            let endless = Endless { placed_ms, run: assigned.run };
            if run.spec.graph.in_order {
                let oldest = held.turns.entry(assigned.run).or_insert(endless);
                *oldest = endless.min(*oldest);
            }
            for (name, amount) in spec.locks.iter() {
                let (sum, newest) = held.locks.entry(name.to_owned()).or_insert((0, endless));
                *sum = sum.saturating_add(amount);
                *newest = endless.max(*newest);
            }
        }
        held
    }

    /// The attempt that has the turn of a run, or a lock that it needs. A lock with room for it besides these
    /// attempts still changes hands.
    fn in_the_way(&self, state: &State, id: RunId, run: &Run) -> Option<Endless> {
        if let Some(endless) = state.run_ahead_of(id).and_then(|ahead| self.turns.get(&ahead)) {
            return Some(*endless);
        }

        let tasks = run.spec.tasks.iter().zip(run.tasks.iter());
        let unfinished = tasks.filter(|(_, task)| !task.has_ended());
        unfinished.flat_map(|(spec, _)| spec.locks.iter()).find_map(|(name, amount)| {
            let (sum, newest) = *self.locks.get(name)?;
            (sum.saturating_add(amount) > state.locks().size(name)).then_some(newest)
        })
    }
}
