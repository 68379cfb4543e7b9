//! Predicts when a waiting task fits on one node, by releasing the node's allocations one by one.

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
    has_guesses: bool,
    /// The node's allocations, including those of the current plan, sorted by expected end.
    pub(super) allocations: Vec<Allocation<'a>>,
}

/// A time at which one more element of a waiting task fits on a node. Openings sort by time, with
/// guaranteed openings before guessed ones. All times are Unix milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Opening {
    pub(crate) at_ms: u64,
    /// Whether the opening's time is only estimated, rather than guaranteed by timeouts.
    pub(crate) is_guess: bool,
    pub(crate) node: NodeId,
    pub(crate) slot: Slot,
    /// The time by which timeouts free enough capacity, if enough attempts have a timeout.
    pub(super) deadline_ms: Option<u64>,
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
            .map(|allocation| allocation.assuming_preemption(task.preempts_below, now_ms))
            .collect();
        allocations.sort_by_key(|allocation| allocation.expected_end.ms);

        NodeForecast {
            slot,
            candidate,
            demand: task.demand_on(candidate.id),
            now_ms,
            has_guesses: candidates.state.has_guesses(),
            allocations,
        }
    }

    /// Returns the node's openings for the first, second and further elements, up to `count_max`.
    pub(super) fn openings(&self, count_max: u64) -> impl Iterator<Item = Opening> {
        let expected_ends =
            self.allocations.iter().map(|allocation| (allocation.expected_end.ms, allocation));
        let expected_times = self.fit_times(expected_ends, count_max);
        let deadlines = self.fit_times_by_timeouts(count_max);

        expected_times.into_iter().enumerate().map(move |(index, expected_ms)| {
            let deadline_ms = deadlines.get(index).copied();
            let guaranteed_ms = deadline_ms.filter(|deadline_ms| {
                is_start_guaranteed(self.has_guesses, self.now_ms, expected_ms, *deadline_ms)
            });
            Opening {
                at_ms: guaranteed_ms.unwrap_or(expected_ms),
                is_guess: guaranteed_ms.is_none(),
                node: self.candidate.id,
                slot: self.slot,
                deadline_ms,
            }
        })
    }

    /// Returns when each further element fits in the worst case: attempts run until their deadlines,
    /// and attempts without a deadline never end.
    fn fit_times_by_timeouts(&self, count_max: u64) -> Vec<u64> {
        // Prefetched elements take freed capacity first, so nothing is certain on their node.
        if self.candidate.prefetched > 0 {
            return Vec::new();
        }

        let ends = self.allocations.iter().map(|allocation| (allocation.deadline_ms, allocation));
        let mut ends: Vec<_> = ends.filter(|(deadline_ms, _)| *deadline_ms < u64::MAX).collect();
        ends.sort_by_key(|(deadline_ms, _)| *deadline_ms);
        self.fit_times(ends.into_iter(), count_max)
    }

    /// Releases allocations at the given ascending times, and returns when each further element fits.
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
            taken.remove(&allocation.amounts, allocation.gpus);
            time_ms = end_ms;
        }
    }

    /// Predicts the node's state when `count` elements of the waiting task start at `start_ms`.
    pub(crate) fn at_start(
        &self,
        start_ms: u64,
        is_guaranteed: bool,
        count: u64,
    ) -> NodeAtStart<'_, 'a> {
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
            taken.remove(&allocation.amounts, allocation.gpus);
        }

        // Other attempts count as ended only if the task needs their resources. They may well keep
        // running, so their resources must not look like spare capacity for other tasks.
        for allocation in self.allocations.iter().filter(|allocation| !surely_ends(allocation)) {
            let may_end = allocation.expected_end.ms <= start_ms
                && (!is_guaranteed || allocation.preemptible.is_some());
            if may_end && self.is_blocker(allocation, &taken, count) {
                blockers.push(allocation);
                taken.remove(&allocation.amounts, allocation.gpus);
            }
        }

        NodeAtStart { forecast: self, count, taken, blockers }
    }

    /// Whether `count` elements do not fit beside `taken`, and lack a resource of the allocation.
    fn is_blocker(&self, allocation: &Allocation<'_>, taken: &Taken, count: u64) -> bool {
        let room = self.candidate.room_with(taken);
        room.fit(&self.demand, count) != Ok(count)
            && Bottleneck::of(room, &self.demand, count).is_used_by(&allocation.amounts)
    }

    /// Whether `count` elements would fit now without the attempts that were placed after `time_ms`.
    pub(super) fn is_blocked_only_since(&self, time_ms: u64, count: u64) -> bool {
        let mut taken = self.candidate.taken.clone();
        for allocation in &self.allocations {
            if allocation.since_ms > time_ms {
                taken.remove(&allocation.amounts, allocation.gpus);
            }
        }
        self.candidate.room_with(&taken).fit(&self.demand, count) == Ok(count)
    }
}
