//! When an attempt is expected to end, and when a node then has room.
//!
//! An attempt with a timeout ends by then. One without is expected to run as long again as it has.

use machine::{Assigned, Demand, State, Taken};
use model::{Amounts, GpuSet};

use super::candidate::{Candidate, allocated};

/// What an attempt gives back, and when.
#[derive(Clone, Debug)]
pub(super) struct Leaving {
    /// Unix milliseconds.
    pub(super) at_ms: u64,
    /// Whether a timeout ends it by then.
    pub(super) is_certain: bool,
    pub(super) amounts: Amounts,
    pub(super) gpus: GpuSet,
}

impl Leaving {
    /// An attempt that starts now.
    pub(super) fn starting(now_ms: u64, timeout_ms: Option<u64>, amounts: Amounts) -> Leaving {
        let at_ms = now_ms.saturating_add(timeout_ms.unwrap_or(0));
        Leaving { at_ms, is_certain: timeout_ms.is_some(), amounts, gpus: GpuSet::default() }
    }

    fn of(state: &State, now_ms: u64, at: &Assigned) -> Option<Leaving> {
        let run = state.run(at.run)?;
        let (task, spec) = (&run.tasks[at.task as usize], &run.spec.tasks[at.task as usize]);
        let live = task.live.get(&at.ordinal)?;
        let started_ms = live.started_ms(now_ms).unwrap_or(now_ms);
        let left_ms = spec.timeout_ms.saturating_sub(task.progress.get(at.ordinal).ran_ms);
        let own = (spec.timeout_ms > 0).then(|| started_ms.saturating_add(left_ms));
        let ready_ms = run.ready_ms(at.task).filter(|_| spec.total_timeout_ms > 0);
        let total = ready_ms.map(|ready_ms| ready_ms.saturating_add(spec.total_timeout_ms));
        let limit_ms =
            own.into_iter().chain(total).chain(live.is_being_ended().then_some(now_ms)).min();
        Some(Leaving {
            at_ms: limit_ms.unwrap_or(now_ms.saturating_add(now_ms - started_ms)).max(now_ms),
            is_certain: limit_ms.is_some(),
            amounts: Amounts { resources: at.own(), counted: at.counted.clone() },
            gpus: at.gpus,
        })
    }
}

/// A node, with what runs there in the order of the expected ends.
pub(super) struct Forecast<'a> {
    node: &'a Candidate,
    now_ms: u64,
    leaving: Vec<Leaving>,
}

impl<'a> Forecast<'a> {
    /// `planned` is what the plan has allocated on the node.
    pub(super) fn new(
        state: &State,
        now_ms: u64,
        node: &'a Candidate,
        planned: impl Iterator<Item = Leaving>,
    ) -> Forecast<'a> {
        let running = allocated(&node.node).filter_map(|at| Leaving::of(state, now_ms, at));
        let mut leaving: Vec<Leaving> = running.chain(planned).collect();
        leaving.sort_by_key(|one| one.at_ms);
        Forecast { node, now_ms, leaving }
    }

    /// For each of up to `most` elements, when there is room for it and whether that is certain.
    pub(super) fn openings(&self, demand: &Demand<'_>, most: u64) -> Vec<(u64, bool)> {
        let times = self.times(self.leaving.iter(), demand, most);
        let certain = self.times(self.leaving.iter().filter(|one| one.is_certain), demand, most);
        // Elements that wait on the node get the room first, for a time that nobody knows.
        let is_certain = |at: usize| self.node.prefetched == 0 && certain.get(at) == times.get(at);
        (0..times.len()).map(|at| (times[at], is_certain(at))).collect()
    }

    /// What is still taken at a time when `count` elements have room. Of the attempts whose ends are
    /// guesses, only those are gone that have to be: the room of the others is not spare.
    pub(super) fn taken_at(&self, at_ms: u64, demand: &Demand<'_>, count: u64) -> Taken {
        let mut taken = self.node.taken.clone();
        let gone = || self.leaving.iter().take_while(|one| one.at_ms <= at_ms);
        gone().filter(|one| one.is_certain).for_each(|one| taken.remove(&one.amounts, one.gpus));
        for one in gone().filter(|one| !one.is_certain) {
            if self.node.room_with(&taken).fit(demand, count) == Ok(count) {
                break;
            }
            taken.remove(&one.amounts, one.gpus);
        }
        taken
    }

    fn times<'b>(
        &self,
        mut leaving: impl Iterator<Item = &'b Leaving>,
        demand: &Demand<'_>,
        most: u64,
    ) -> Vec<u64> {
        let (mut taken, mut times, mut at_ms) = (self.node.taken.clone(), Vec::new(), self.now_ms);
        loop {
            let count = self.node.room_with(&taken).fit(demand, most).unwrap_or(0);
            times.resize(times.len().max(count as usize), at_ms);
            let Some(next) = leaving.next().filter(|_| count < most) else { return times };
            taken.remove(&next.amounts, next.gpus);
            at_ms = next.at_ms;
        }
    }
}
