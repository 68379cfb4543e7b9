//! When a node has room for a task, by the expected ends of what runs there.

use state_machine::{Demand, Taken};

use crate::placement::capacity::allocation::Leaving;
use crate::placement::capacity::bottleneck::Scarce;
use crate::placement::capacity::candidates::Candidates;
use crate::placement::capacity::window::PROMISE_MS_MAX;
use crate::placement::nodes::candidate::Candidate;
use crate::placement::nodes::ranked::Slot;

/// A node, with what runs there in the order of the expected ends.
pub(crate) struct Forecast<'p, 'a> {
    pub(crate) node: &'p Candidate,
    /// What the task asks of this node.
    pub(crate) demand: Demand<'a>,
    now_ms: u64,
    has_guesses: bool,
    pub(crate) leaving: Vec<Leaving<'a>>,
}

/// When there is room for one more element. Times are Unix milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Opening {
    pub(crate) at_ms: u64,
    /// When timeouts make room at the latest, if they do.
    pub(crate) latest_ms: Option<u64>,
    /// The two are the same, and only timeouts are to pass.
    pub(crate) is_firm: bool,
}

/// A node at the time when a task has room there.
pub(crate) struct Then<'f, 'a> {
    /// Without the task.
    pub(crate) taken: Taken,
    /// The attempts that have ended for it, in that order.
    pub(crate) waits_for: Vec<&'f Leaving<'a>>,
}

/// Whether something that is expected at one time, and certain by another, is to be taken as certain.
pub(crate) fn is_firm(has_guesses: bool, now_ms: u64, at_ms: u64, latest_ms: u64) -> bool {
    if has_guesses {
        latest_ms <= now_ms.saturating_add(PROMISE_MS_MAX)
    } else {
        latest_ms == at_ms
    }
}

impl<'p, 'a> Forecast<'p, 'a> {
    /// For a task that may preempt what is below a priority.
    pub(crate) fn new(
        candidates: &'p Candidates<'a>,
        slot: Slot,
        demand: Demand<'a>,
        preempts_below: u32,
    ) -> Forecast<'p, 'a> {
        let node = &candidates.nodes.candidates[slot];
        let now_ms = candidates.now_ms;
        let running = candidates.running(&node.node);
        let all = running.iter().chain(candidates.planned(Some(slot)));
        let mut leaving: Vec<Leaving> =
            all.map(|one| one.for_task(preempts_below, now_ms)).collect();
        leaving.sort_by_key(|one| one.at.ms);
        Forecast { node, demand, now_ms, has_guesses: candidates.state.has_guesses(), leaving }
    }

    /// One for each of up to `most` elements.
    pub(crate) fn openings(&self, most: u64) -> Vec<Opening> {
        let times = self.times(self.leaving.iter().map(|one| (one.at.ms, one)), most);
        let limited = self.leaving.iter().filter(|one| one.limit_ms < u64::MAX);
        let mut limited: Vec<_> = limited.map(|one| (one.limit_ms, one)).collect();
        limited.sort_by_key(|(limit_ms, _)| *limit_ms);
        // Elements that wait on the node get the room first, for a time that nobody knows.
        let latest = if self.node.prefetched == 0 {
            self.times(limited.into_iter(), most)
        } else {
            Vec::new()
        };
        let opening = |(at, at_ms): (usize, u64)| {
            let latest_ms = latest.get(at).copied();
            let firm_ms = latest_ms.filter(|ms| is_firm(self.has_guesses, self.now_ms, at_ms, *ms));
            Opening { at_ms: firm_ms.unwrap_or(at_ms), latest_ms, is_firm: firm_ms.is_some() }
        };
        times.into_iter().enumerate().map(opening).collect()
    }

    /// The node at a time when `count` elements have room. Of the attempts that are not certain to have
    /// ended by then, only those are gone that have to be: the room of the others is not spare.
    pub(crate) fn then(&self, at_ms: u64, is_firm: bool, count: u64) -> Then<'_, 'a> {
        let mut then = Then { taken: self.node.taken.clone(), waits_for: Vec::new() };
        let is_certain = |one: &Leaving| one.limit_ms <= at_ms && one.preemptible.is_none();
        let is_possible = |one: &Leaving| {
            one.at.ms <= at_ms && !is_certain(one) && (!is_firm || one.preemptible.is_some())
        };
        let certain = self.leaving.iter().filter(|one| is_certain(one));
        for one in certain.chain(self.leaving.iter().filter(|one| is_possible(one))) {
            let room = self.node.room_with(&then.taken);
            let is_needed = room.fit(&self.demand, count) != Ok(count)
                && Scarce::of(room, &self.demand, count).is_in(&one.amounts);
            if is_needed || is_certain(one) {
                then.taken.remove(&one.amounts, one.gpus);
            }
            then.waits_for.extend(is_needed.then_some(one));
        }
        then
    }

    /// Whether `count` elements would fit without the attempts that have begun after a time.
    pub(crate) fn fits_without_those_after(&self, begun_ms: u64, count: u64) -> bool {
        let mut taken = self.node.taken.clone();
        self.leaving
            .iter()
            .filter(|one| one.begun_ms > begun_ms)
            .for_each(|one| taken.remove(&one.amounts, one.gpus));
        self.node.room_with(&taken).fit(&self.demand, count) == Ok(count)
    }

    fn times<'b>(
        &self,
        mut leaving: impl Iterator<Item = (u64, &'b Leaving<'b>)>,
        most: u64,
    ) -> Vec<u64> {
        let mut taken = self.node.taken.clone();
        let mut times = Vec::new();
        let mut at_ms = self.now_ms;
        loop {
            let count = self.node.room_with(&taken).fit(&self.demand, most).unwrap_or(0);
            times.resize(times.len().max(count as usize), at_ms);
            let Some((next_ms, next)) = leaving.next().filter(|_| count < most) else {
                return times;
            };
            taken.remove(&next.amounts, next.gpus);
            at_ms = next_ms;
        }
    }
}
