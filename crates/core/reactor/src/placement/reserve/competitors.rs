//! Whether a task gets a reservation although others have one.
//!
//! One that waits for other nodes or other resources does. One that waits for the same is next anyway, and
//! a reservation for each would leave much room idle. It gets one only if it could pass the other, and
//! has itself been passed for some time or by a lower priority: the other may never start.

use std::rc::Rc;

use state_machine::Demand;

use crate::placement::capacity::allocation::Leaving;
use crate::placement::capacity::bottleneck::Scarce;
use crate::placement::capacity::candidates::Candidates;
use crate::placement::capacity::reserved::Hold;
use crate::placement::capacity::window::Gate;
use crate::placement::estimate;
use crate::placement::forecast::openings::Waiter;
use crate::placement::nodes::candidate::Candidate;
use crate::placement::nodes::ranked::Slot;

/// A task has been passed for long enough after this many times its own run time, and that of those in its way.
const RUN_TIMES: u64 = 2;

/// A task with a reservation.
struct Rival<'a> {
    gate: Rc<Gate>,
    since_ms: u64,
    /// What it lacks on each of its nodes.
    nodes: Vec<(Slot, Scarce<'a>)>,
}

#[derive(Default)]
pub(crate) struct Rivals<'a> {
    reserved: Vec<Rival<'a>>,
    /// What the tasks ask for that go first in the next plan as well.
    ahead: Vec<Demand<'a>>,
    /// The lowest priority of what runs, once it is needed.
    lowest: Option<u32>,
}

impl<'a> Rivals<'a> {
    pub(crate) fn note_waiting(&mut self, waiter: &Waiter<'a>, is_stored: bool) {
        self.ahead.extend(is_stored.then_some(waiter.request.demand));
    }

    pub(crate) fn note_reserved(
        &mut self,
        waiter: &Waiter<'a>,
        was_stored: bool,
        since_ms: u64,
        holds: &[(Slot, Hold<'a>)],
    ) {
        self.note_waiting(waiter, !was_stored);
        let nodes = holds.iter().map(|(slot, hold)| (*slot, hold.scarce.clone())).collect();
        self.reserved.push(Rival { gate: holds[0].1.gate.clone(), since_ms, nodes });
    }

    /// Whether a task further ahead could use a node that this one could use. Nothing can be promised then.
    pub(crate) fn could_take_room_of(
        &self,
        candidates: &Candidates<'_>,
        waiter: &Waiter<'_>,
    ) -> bool {
        let nodes = || candidates.all().filter(|(_, node)| waiter.could_use(node));
        self.ahead
            .iter()
            .any(|demand| nodes().any(|(_, node)| node.empty_room().fit(demand, 1).is_ok()))
    }

    /// False if it is clear without a forecast that the task gets no reservation.
    pub(crate) fn may_be_enough(
        &mut self,
        candidates: &Candidates<'_>,
        waiter: &Waiter<'a>,
        is_stored: bool,
    ) -> bool {
        if self.has_waited(candidates, waiter, is_stored, 0) {
            return true;
        }
        let lowest = || {
            let on_node = |(_, node): (_, &Candidate)| {
                candidates.running(&node.node).iter().map(|one| one.priority).min()
            };
            candidates.all().filter_map(on_node).min().unwrap_or(u32::MAX)
        };
        *self.lowest.get_or_insert_with(lowest) < waiter.request.shape.priority.0
    }

    /// Whether it gets one, if it would start at this time and after these attempts.
    pub(crate) fn is_enough(
        &self,
        candidates: &Candidates<'_>,
        waiter: &Waiter<'a>,
        is_stored: bool,
        (at_ms, waits_for): (u64, &[&Leaving<'_>]),
    ) -> bool {
        let begun_ms = waits_for.iter().map(|one| one.begun_ms).min().unwrap_or(at_ms);
        waits_for.iter().any(|one| one.priority < waiter.request.shape.priority.0)
            || self.has_waited(candidates, waiter, is_stored, at_ms.saturating_sub(begun_ms))
    }

    /// Whether it has waited for long enough behind all that wait for the same.
    fn has_waited(
        &self,
        candidates: &Candidates<'_>,
        waiter: &Waiter<'a>,
        is_stored: bool,
        others_ms: u64,
    ) -> bool {
        let is_same = |(slot, scarce): &(Slot, Scarce<'_>)| {
            let node = &candidates.nodes.candidates[*slot];
            waiter.could_use(node)
                && Scarce::of(node.room(), &waiter.request.demand, 1).overlaps(scarce)
        };
        let mut rivals = self.reserved.iter().filter(|rival| rival.nodes.iter().any(is_same));
        rivals.all(|rival| {
            let is_known = estimate::of_shape(candidates.state, waiter.request.shape)
                .is_some_and(|guess| guess.basis != model::TimeBasis::Default);
            let own_ms = if is_known { waiter.request.lasts.guess_ms } else { 0 };
            let least_ms = own_ms.max(others_ms).saturating_mul(RUN_TIMES);
            let has_waited = || {
                candidates.now_ms.saturating_sub(rival.since_ms) >= least_ms
                    && waiter.waited_ms(candidates) >= least_ms
            };
            !rival.gate.is_firm && (is_stored || has_waited())
        })
    }
}
