//! Predicts when a waiting task fits on one node. The prediction assumes that the node's attempts
//! end one after another, and checks after each end whether the task fits.

use model::NodeId;
use state_machine::{Demand, Taken};

use super::waiting_task::WaitingTask;
use crate::placement::capacity::{Allocation, Bottleneck, Candidates, is_start_guaranteed};
use crate::placement::nodes::{Candidate, Slot};

/// The expected future of one node, from the point of view of one waiting task.
pub(crate) struct NodeForecast<'c, 'a> {
    pub(crate) slot: Slot,
    pub(crate) candidate: &'c Candidate,
    /// The resources that one element of the waiting task needs on this node.
    pub(crate) demand: Demand<'a>,
    now_ms: u64,
    guesses_enabled: bool,
    /// The node's allocations, including those of the current plan, sorted by expected end.
    pub(super) allocations: Vec<Allocation<'a>>,
}

/// A time at which one more element of a waiting task is expected to fit on a node. Openings sort
/// by `at_ms`. In a tie, a guaranteed opening comes first. All times are Unix milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Opening {
    pub(crate) at_ms: u64,
    /// Whether `at_ms` is only estimated, rather than guaranteed by timeouts.
    pub(crate) is_guess: bool,
    pub(crate) node: NodeId,
    pub(crate) slot: Slot,
    /// The worst-case time at which the element fits, as enforced by the timeouts of the node's
    /// attempts. `None` if timeouts guarantee no such time.
    pub(super) deadline_ms: Option<u64>,
}

/// The time at which a waiting task can start, in Unix milliseconds, and how certain that time is.
#[derive(Clone, Copy)]
pub(crate) struct StartTime {
    pub(crate) at_ms: u64,
    /// Whether timeouts guarantee the start time. Otherwise the time is an estimate.
    pub(crate) is_guaranteed: bool,
    /// The waiting task's worst-case start time, as enforced by the timeouts of other attempts.
    /// `None` unless timeouts free enough capacity on each of the task's nodes.
    pub(crate) deadline_ms: Option<u64>,
}

/// The predicted state of a node just before a waiting task starts on it.
pub(crate) struct NodeAtStart<'f, 'a> {
    pub(crate) forecast: &'f NodeForecast<'f, 'a>,
    /// The number of the waiting task's elements that start on the node.
    pub(crate) count: u64,
    /// The resources that other tasks still use on the node.
    pub(crate) taken: Taken,
    /// The attempts on the node that must end before the waiting task fits.
    pub(crate) blockers: Vec<&'f Allocation<'a>>,
}

impl<'c, 'a> NodeForecast<'c, 'a> {
    pub(super) fn new(
        candidates: &'c Candidates<'a>,
        slot: Slot,
        task: &WaitingTask<'a>,
    ) -> NodeForecast<'c, 'a> {
        let candidate = candidates.get(slot);
        let now_ms = candidates.now_ms;

        let running = candidates.running_on(&candidate.node);
        let mut allocations: Vec<Allocation> = running
            .iter()
            .chain(candidates.planned_on(slot))
            .flat_map(Allocation::parts)
            .map(|allocation| allocation.assuming_preemption(task.preempts_below, now_ms))
            .collect();
        allocations.sort_by_key(|allocation| allocation.expected_end.ms);

        // The CPUs of the task's parent are already subtracted from its demand. They must not count
        // a second time when the parent is expected to end.
        for parent in allocations.iter_mut().filter(|other| task.borrows_from(other)) {
            parent.amounts.resources.cpu_milli = 0;
        }

        NodeForecast {
            slot,
            candidate,
            demand: task.demand_on(candidate.id),
            now_ms,
            guesses_enabled: candidates.state.guesses_enabled(),
            allocations,
        }
    }

    /// Returns a predicted start time on this node for each of up to `count_max` elements.
    pub(super) fn openings(&self, count_max: u64) -> impl Iterator<Item = Opening> {
        let expected_ends =
            self.allocations.iter().map(|allocation| (allocation.expected_end.ms, allocation));
        let expected_times = self.fit_times(expected_ends, count_max);
        let deadlines = self.fit_times_by_timeouts(count_max);

        let openings = expected_times.into_iter().enumerate().map(move |(index, expected_ms)| {
            let deadline_ms = deadlines.get(index).copied();
            let guaranteed_ms = deadline_ms.filter(|deadline_ms| {
                is_start_guaranteed(self.guesses_enabled, self.now_ms, expected_ms, *deadline_ms)
            });
            Opening {
                at_ms: guaranteed_ms.unwrap_or(expected_ms),
                is_guess: guaranteed_ms.is_none(),
                node: self.candidate.id,
                slot: self.slot,
                deadline_ms,
            }
        });
        // An element that starts later would run into the node's planned drain.
        openings.filter(|opening| {
            self.demand.time_needed_ms <= self.candidate.node.time_left_ms(opening.at_ms)
        })
    }

    /// Returns a worst-case start time for each of up to `count_max` elements. Assumes that
    /// attempts run until their deadlines, and that attempts without a deadline never end.
    fn fit_times_by_timeouts(&self, count_max: u64) -> Vec<u64> {
        // No start time is guaranteed on a node with prefetched elements, because those elements
        // take freed capacity first.
        if self.candidate.prefetched > 0 {
            return Vec::new();
        }

        let ends = self.allocations.iter().map(|allocation| (allocation.deadline_ms, allocation));
        let mut ends: Vec<_> = ends.collect();
        ends.retain(|(deadline_ms, _)| *deadline_ms < u64::MAX);
        ends.sort_by_key(|(deadline_ms, _)| *deadline_ms);
        self.fit_times(ends.into_iter(), count_max)
    }

    /// Returns a predicted start time for each of up to `count_max` elements. `ends` gives the
    /// assumed end times of allocations, and must be sorted with the earliest first.
    fn fit_times<'e>(
        &self,
        mut ends: impl Iterator<Item = (u64, &'e Allocation<'e>)>,
        count_max: u64,
    ) -> Vec<u64> {
        let mut taken = self.candidate.taken.clone();
        let mut times = Vec::new();
        let mut time_ms = self.now_ms;
        loop {
            let count = self.candidate.room_with(&taken).fit(&self.demand, count_max).unwrap_or(0);
            if count as usize > times.len() {
                times.resize(count as usize, time_ms);
            }
            if count >= count_max {
                return times;
            }

            let Some((end_ms, allocation)) = ends.next() else { return times };
            debug_assert!(end_ms >= time_ms, "a forecast only moves forward in time");
            allocation.release_from(&mut taken);
            time_ms = end_ms;
        }
    }

    /// Predicts the node's state when `count` elements of the waiting task start at the given time.
    pub(crate) fn at_start(&self, time: StartTime, count: u64) -> NodeAtStart<'_, 'a> {
        let StartTime { at_ms: start_ms, is_guaranteed, .. } = time;
        let mut taken = self.candidate.taken.clone();
        let mut blockers = Vec::new();
        let surely_ends = |allocation: &Allocation<'_>| {
            allocation.deadline_ms <= start_ms && allocation.preemptible.is_none()
        };

        // Attempts whose deadline passes before the start release their resources in any case.
        for allocation in self.allocations.iter().filter(|allocation| surely_ends(allocation)) {
            if self.is_blocker(allocation, &taken, count) {
                blockers.push(allocation);
            }
            allocation.release_from(&mut taken);
        }

        // Count each remaining attempt as ended only if it blocks the waiting task. The other
        // attempts may still run at `start_ms`, so backfill must not treat their resources as free.
        for allocation in self.allocations.iter().filter(|allocation| !surely_ends(allocation)) {
            let may_end = allocation.expected_end.ms <= start_ms
                && (!is_guaranteed || allocation.preemptible.is_some());
            if may_end && self.is_blocker(allocation, &taken, count) {
                blockers.push(allocation);
                allocation.release_from(&mut taken);
            }
        }

        NodeAtStart { forecast: self, count, taken, blockers }
    }

    /// Whether `allocation` holds a resource that the waiting task lacks on this node. The task
    /// needs room for `count` elements. `taken` gives the resources that are assumed to be in use.
    fn is_blocker(&self, allocation: &Allocation<'_>, taken: &Taken, count: u64) -> bool {
        let room = self.candidate.room_with(taken);
        room.fit(&self.demand, count) != Ok(count)
            && Bottleneck::of(room, &self.demand, count).is_used_by(&allocation.amounts)
    }

    /// Whether `count` elements would fit now if all attempts placed after `time_ms` ended.
    pub(super) fn is_blocked_only_since(&self, time_ms: u64, count: u64) -> bool {
        let mut taken = self.candidate.taken.clone();
        for allocation in &self.allocations {
            if allocation.since_ms > time_ms {
                allocation.release_from(&mut taken);
            }
        }
        self.candidate.room_with(&taken).fit(&self.demand, count) == Ok(count)
    }
}

impl StartTime {
    /// Returns the earliest time at which all of the selected nodes have room for the task.
    pub(crate) fn of(openings: &[Opening]) -> StartTime {
        debug_assert!(!openings.is_empty(), "a task starts on at least one node");
        let at_ms = openings.iter().map(|opening| opening.at_ms).max().unwrap_or(0);
        let is_guaranteed = openings.iter().all(|opening| !opening.is_guess);
        let deadline_ms = openings
            .iter()
            .try_fold(0, |latest_ms, opening| Some(opening.deadline_ms?.max(latest_ms)));

        debug_assert!(
            !is_guaranteed || deadline_ms == Some(at_ms),
            "a guaranteed start follows from deadlines alone"
        );
        StartTime { at_ms, is_guaranteed, deadline_ms }
    }
}
