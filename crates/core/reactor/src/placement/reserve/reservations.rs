//! Grants or renews the reservation of one waiting task.

use std::collections::BTreeMap;
use std::rc::Rc;

use model::Resources;
use proto::record::Reserve;
use state_machine::queue::QueuedTask;
use state_machine::sharing::Reservation;
use state_machine::{Demand, State};

use super::competitors::Competitors;
use super::{node_choice, renewal};
use crate::placement::capacity::{BackfillWindow, Bottleneck, ReservedCapacity, blocking_runs};
use crate::placement::explain::Explanations;
use crate::placement::forecast::{AllowanceWait, NodeAtStart, Openings, Start, WaitingTask};
use crate::placement::make_room::GangAwaitingMachines;
use crate::placement::nodes::Slot;
use crate::placement::place::Draft;

/// The maximum number of tasks for which one plan reserves capacity.
pub const RESERVATIONS_MAX: usize = 32;
/// The limit on the nodes and attempts that one plan examines to predict start times. A plan that
/// has reached this limit makes no further reservations.
const FORECAST_COST_MAX: usize = 100_000;
/// The most nodes that one `--each-node` task reserves at a time. Later plans reserve its other
/// nodes. Without this limit, one task could keep capacity idle on every node of a large cluster.
const PINNED_NODES_MAX: u64 = 32;

/// The reservations that one plan has granted or renewed.
#[derive(Default)]
pub(crate) struct Reservations<'a> {
    competitors: Competitors<'a>,
    /// The number of nodes and attempts that the forecasts for reservations have examined so far.
    forecast_cost: usize,
    /// The commands that store the new and changed reservations.
    pub(crate) commands: Vec<Reserve>,
    pub(crate) gangs_awaiting_machines: Vec<GangAwaitingMachines<'a>>,
}

impl<'a> Reservations<'a> {
    pub(crate) fn is_empty(&self) -> bool {
        self.competitors.count() == 0
    }

    /// Reserves capacity for a waiting task, or renews its reservation. Returns the period in which
    /// other tasks may backfill, or `None` if the task has no reservation in this plan.
    pub(crate) fn try_reserve(
        &mut self,
        draft: &mut Draft<'a>,
        task: &WaitingTask<'a>,
        allowance_wait: Option<&AllowanceWait>,
        explanations: &mut Explanations<'a>,
    ) -> Option<Rc<BackfillWindow>> {
        let stored = task.stored_reservation(draft);
        if !self.has_budget() || !self.competitors.might_admit(&draft.candidates, task, stored) {
            return None;
        }

        // Predict when the task fits on each node.
        let only_on = if task.needs_loan(draft) { task.lender_node() } else { None };
        let candidates = &draft.candidates;
        let mut openings = Openings::find(candidates, task, only_on);
        self.forecast_cost += openings.cost();

        // Choose the nodes, giving way to the reservations of tasks that are ahead in the queue.
        node_choice::remove_conflicts(&mut openings, candidates, task);
        let connected_part =
            node_choice::select_connected_part(&openings, candidates, task, stored);
        let is_partial = connected_part.is_some();
        let selected =
            connected_part.or_else(|| node_choice::select(&openings, candidates, task, stored))?;
        let start = openings.start_in(&selected);
        if !self.competitors.admit(candidates, task, stored, &start) {
            return None;
        }

        // Part of a gang's nodes tells nothing about its start. It may start as soon as the others
        // reconnect, so only the children of the attempts in its way may overtake it.
        if is_partial {
            let new = || renewal::new_or_renewed(candidates, task.request.task(), None, &start);
            let reservation = stored.cloned().unwrap_or_else(new);
            let window = Rc::new(BackfillWindow {
                blocking_runs: blocking_runs(draft.state, &start.blockers),
                ..BackfillWindow::closed(candidates.now_ms)
            });
            let by_node = capacity_to_reserve(draft, reservation.task, start, &window);
            self.grant(draft, task, &reservation, &window, by_node);
            return Some(window);
        }

        // The task gets the reservation. Work out which tasks may overtake it.
        let reservation = renewal::new_or_renewed(candidates, task.request.task(), stored, &start);
        let window = backfill_window(draft.state, task, &reservation, &start, allowance_wait);
        explanations.record_start(draft, task, &start, &window, allowance_wait);

        if start.needs_new_machines(task) {
            let gang = GangAwaitingMachines { request: task.request, window: window.clone() };
            self.gangs_awaiting_machines.push(gang);
        }
        let by_node = capacity_to_reserve(draft, reservation.task, start, &window);
        self.grant(draft, task, &reservation, &window, by_node);
        Some(window)
    }

    /// Like [`Self::try_reserve`], but for an `--each-node` task. The task's elements start
    /// independently, so each reserved node has its own period for backfill. Returns the period of
    /// the node that is free first.
    pub(crate) fn try_reserve_pinned(
        &mut self,
        draft: &mut Draft<'a>,
        task: &WaitingTask<'a>,
        allowance_wait: Option<&AllowanceWait>,
        explanations: &mut Explanations<'a>,
    ) -> Option<Rc<BackfillWindow>> {
        let allowed = draft.allowed_count(&task.request).clamp(1, PINNED_NODES_MAX);
        let count_max = draft.pinned_count(&task.request).min(allowed);
        if count_max == 0 || !self.has_budget() {
            return None;
        }

        // Predict when each element fits on its node.
        let candidates = &draft.candidates;
        let stored = draft.state.sharing().reservation(task.request.task());
        let mut elements = BTreeMap::new();
        for element in draft.pinned_elements(&task.request) {
            let waiting = task.with_request(element.request(&task.request));
            if self.competitors.might_admit(candidates, &waiting, stored) {
                elements.insert(element.slot, waiting);
            }
        }
        let mut openings =
            Openings::find_on(candidates, elements.iter().map(|(slot, one)| (*slot, one)));
        self.forecast_cost += openings.cost();

        // Choose the nodes, giving way to the reservations of tasks that are ahead in the queue.
        node_choice::remove_conflicts(&mut openings, candidates, task);
        let mut selected =
            node_choice::select_pinned(&openings, count_max, stored, candidates.now_ms);
        selected.retain(|opening| {
            let start = openings.start_in(&[*opening]);
            self.competitors.admit(candidates, &elements[&opening.slot], stored, &start)
        });
        if selected.is_empty() {
            return None;
        }
        let on_all = openings.start_in(&selected);
        let reservation = renewal::new_or_renewed(candidates, task.request.task(), stored, &on_all);

        // Work out which tasks may overtake on each node. The reservation has only one count of
        // wrong guesses for all its nodes, which misses delays on a single node. So each node also
        // limits guesses with `claim_accepts_guesses_from_ms`, which needs no count.
        let mut by_node = Vec::new();
        for opening in selected {
            let start = openings.start_in(&[opening]);
            let is_blocked_only_since = |time_ms| start.is_blocked_only_since(time_ms);
            let from_ms = task.claim_accepts_guesses_from_ms(candidates, is_blocked_only_since);
            let mut window =
                backfill_window(draft.state, task, &reservation, &start, allowance_wait);
            // Skip this limit on guesses if the task waits at least as long for quota or locks as
            // for the node. `window` then comes from `allowance_wait`, which has its own limit.
            if !allowance_wait.is_some_and(|wait| wait.lasts_until(start.time.at_ms)) {
                Rc::make_mut(&mut window).guesses_from_ms = window.guesses_from_ms.max(from_ms);
            }

            explanations.record_start(
                draft,
                &elements[&opening.slot],
                &start,
                &window,
                allowance_wait,
            );
            by_node.extend(capacity_to_reserve(draft, reservation.task, start, &window));
        }
        explanations.record_task_ahead(task.request.shape, Demand::of(task.request.shape));

        let window = by_node.first().map(|(_, reserved)| reserved.window.clone())?;
        self.grant(draft, task, &reservation, &window, by_node);
        Some(window)
    }

    /// Enforces a reservation in the rest of this plan, and stores it for later plans.
    fn grant(
        &mut self,
        draft: &mut Draft<'a>,
        task: &WaitingTask<'a>,
        reservation: &Reservation,
        window: &BackfillWindow,
        by_node: Vec<(Slot, ReservedCapacity<'a>)>,
    ) {
        self.competitors.add(reservation, window, &by_node);
        for (slot, reserved) in by_node {
            draft.candidates.reserved.add(slot, reserved);
        }

        if task.stored_reservation(draft) != Some(reservation) {
            self.commands.push(reservation.to_message());
        }
    }

    fn has_budget(&self) -> bool {
        self.competitors.count() < RESERVATIONS_MAX && self.forecast_cost < FORECAST_COST_MAX
    }
}

/// Returns the period in which other tasks may use the reserved capacity. It lasts until the
/// waiting task has its capacity, its quota and its locks.
fn backfill_window(
    state: &State,
    task: &WaitingTask<'_>,
    reservation: &Reservation,
    start: &Start<'_, '_>,
    allowance_wait: Option<&AllowanceWait>,
) -> Rc<BackfillWindow> {
    let mut blocking_runs = blocking_runs(state, &start.blockers);
    if let Some(wait) = allowance_wait {
        blocking_runs.extend(&wait.window.blocking_runs);
        if wait.lasts_until(start.time.at_ms) {
            return Rc::new(BackfillWindow { blocking_runs, ..*wait.window });
        }
    }

    Rc::new(BackfillWindow {
        closes_ms: start.time.at_ms,
        deadline_ms: start.time.deadline_ms,
        guesses_from_ms: if state.guesses_enabled() {
            reservation.strict_until_ms()
        } else {
            u64::MAX
        },
        priority: task.request.priority(),
        is_guaranteed: start.time.is_guaranteed,
        blocking_runs,
    })
}

/// Computes the capacity to keep for the task on each node of its predicted start.
fn capacity_to_reserve<'a>(
    draft: &Draft<'_>,
    task: QueuedTask,
    start: Start<'_, 'a>,
    window: &Rc<BackfillWindow>,
) -> Vec<(Slot, ReservedCapacity<'a>)> {
    // A task's `headroom` is capacity that must remain free after an element is placed. It is meant
    // for other tasks to use, so reserve it only while none of the task's elements is on a node.
    let has_placed_elements = draft.has_placed_elements(task);

    let mut by_node = Vec::with_capacity(start.nodes.len());
    for NodeAtStart { forecast, count, mut taken, blockers } in start.nodes {
        let room = forecast.candidate.room();
        let demand = &forecast.demand;
        // Always reserve headroom for an element that can run on only one node. Unlike an element
        // of an array, it cannot take over the capacity that another element of its task frees.
        let reserves_headroom = !has_placed_elements || demand.only.is_some();
        let headroom_and_load =
            if reserves_headroom { room.headroom_and_load(demand) } else { Resources::default() };
        taken.add(room.node, demand, count);

        let mut needed = demand.wants.times(count);
        needed.add(headroom_and_load);
        let released = blockers.iter().map(|blocker| blocker.amounts.resources);

        let reserved = ReservedCapacity {
            is_promise: false,
            task,
            window: window.clone(),
            taken_at_start: taken,
            headroom_and_load,
            needed_beyond_blockers: released.fold(needed, Resources::beyond),
            bottleneck: Bottleneck::of(room, demand, count),
        };
        by_node.push((forecast.slot, reserved));
    }
    by_node
}
