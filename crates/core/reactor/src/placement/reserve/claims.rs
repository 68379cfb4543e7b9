//! Until when a task that waits lets others use its quota and its locks.
//!
//! Nothing is stored for this. Guesses pass only while the task waits for an attempt that is at least half
//! as old as its own wait. One that never ends gets that old, and a stream of tasks that end never does.

use std::rc::Rc;

use model::TimeBasis;

use crate::placement::capacity::allocation::Leaving;
use crate::placement::capacity::allowance::Held;
use crate::placement::capacity::candidates::Candidates;
use crate::placement::capacity::window::{Gate, with_descendants};
use crate::placement::forecast::node::is_firm;
use crate::placement::forecast::openings::{self, Openings, Waiter};
use crate::placement::place::draft::Picks;
use crate::placement::request::Request;

/// No guess passes a task for a quota or a lock before it has waited this long, in milliseconds.
const PATIENCE_MS: u64 = 10_000;

/// When a task gets its quota and its locks.
pub(crate) struct Wait {
    pub(crate) gate: Rc<Gate>,
    /// It would get them by stopping attempts that it may preempt.
    pub(crate) needs_only_preemption: bool,
    /// What its time rests on, with the run whose end that is.
    pub(crate) last: Option<(TimeBasis, model::RunId)>,
}

/// All attempts that have their room, also on nodes that take no work.
pub(crate) fn all_running<'a>(candidates: &Candidates<'a>) -> Vec<Rc<[Leaving<'a>]>> {
    let nodes = candidates.state.nodes().values().filter(|node| node.running() > 0);
    nodes.map(|node| candidates.running(node)).collect()
}

/// `None` if it has them now.
pub(crate) fn wait<'a>(picks: &mut Picks<'a>, waiter: &Waiter<'a>) -> Option<Wait> {
    let request = waiter.least();
    let now_ms = picks.candidates.now_ms;
    let held = picks
        .limits
        .held_or_claimed(&request, now_ms)
        .filter(|held| held.fit_count(&request) == 0)?;
    let candidates = &picks.candidates;
    let running = all_running(&picks.candidates);
    let all = running.iter().flat_map(|node| node.iter()).chain(candidates.planned(None));
    let helps = all.filter(|one| held.is_eased_by(&request, one));
    let mut leaving: Vec<Leaving> =
        helps.map(|one| one.for_task(waiter.preempts_below, now_ms)).collect();
    leaving.sort_by_key(|one| one.limit_ms);
    let latest_ms =
        needed(&held, &request, &leaving).map(|needed| needed[needed.len() - 1].limit_ms);
    let stoppable = leaving.iter().filter(|one| one.preemptible.is_some() || one.is_stopping);
    let needs_only_preemption =
        waiter.preempts_below > 0 && needed(&held, &request, stoppable).is_some();
    leaving.sort_by_key(|one| one.at.ms);
    let (Some(waits_for), Some(latest_ms)) = (needed(&held, &request, &leaving), latest_ms) else {
        // It is behind another task, or behind elements that have yet to get room on their nodes.
        let ahead = picks.limits.claims_against(&request, now_ms).map(|claim| claim.gate.clone());
        let gate =
            ahead.max_by_key(|gate| gate.until_ms).unwrap_or_else(|| Rc::new(Gate::closed(now_ms)));
        return Some(Wait { gate, needs_only_preemption, last: None });
    };
    let last = waits_for[waits_for.len() - 1];
    let is_firm = is_firm(candidates.state.has_guesses(), now_ms, last.at.ms, latest_ms);
    let is_young = |begun_ms| {
        needed(&held, &request, leaving.iter().filter(|one| one.begun_ms > begun_ms)).is_some()
    };
    let gate = Gate {
        until_ms: if is_firm { latest_ms } else { last.at.ms },
        latest_ms: if latest_ms == u64::MAX { 0 } else { latest_ms },
        guesses_from_ms: guesses_from_ms(candidates, waiter, is_young),
        is_firm,
        waits_for: with_descendants(candidates.state, &waits_for),
    };
    let basis =
        if is_firm && last.preemptible.is_none() { TimeBasis::Timeout } else { last.at.basis };
    Some(Wait { gate: Rc::new(gate), needs_only_preemption, last: Some((basis, last.run)) })
}

/// The first of these attempts whose ends are enough for a request that lacks something.
fn needed<'l, 'a>(
    held: &Held<'_>,
    request: &Request<'_>,
    leaving: impl IntoIterator<Item = &'l Leaving<'a>>,
) -> Option<Vec<&'l Leaving<'a>>> {
    let mut held = held.clone();
    let mut needed = Vec::new();
    for one in leaving {
        held.remove(one);
        needed.push(one);
        if held.fit_count(request) > 0 {
            return Some(needed);
        }
    }
    None
}

/// `is_young` says whether the task could start without the attempts that have begun after a time.
fn guesses_from_ms(
    candidates: &Candidates<'_>,
    waiter: &Waiter<'_>,
    is_young: impl Fn(u64) -> bool,
) -> u64 {
    let now_ms = candidates.now_ms;
    let waited_ms = waiter.waited_ms(candidates);
    if !candidates.state.has_guesses() {
        u64::MAX
    } else if waited_ms < PATIENCE_MS {
        now_ms - waited_ms + PATIENCE_MS
    } else if is_young(now_ms - waited_ms / 2) {
        // That is only when it is worth another look.
        now_ms + waited_ms / 8
    } else {
        0
    }
}

/// The gate of a task that no room is kept for; `None` if it is to claim nothing.
pub(crate) fn gate_without_reservation<'a>(
    picks: &Picks<'a>,
    waiter: &Waiter<'a>,
    limited: Option<Wait>,
) -> Option<Rc<Gate>> {
    let candidates = &picks.candidates;
    let count = waiter.request.shape.at_once();
    let on_nodes = waiter.room_on_nodes(candidates, count);
    let in_pools = waiter.room_in_pools(picks.state, true);
    match &limited {
        _ if on_nodes + in_pools < count => return None,
        // It preempts only once it has room, which may be never.
        Some(wait) if wait.needs_only_preemption && in_pools < count => {}
        Some(wait) => return Some(wait.gate.clone()),
        // Its machine would be started in vain if the quota were gone by then.
        None if in_pools >= count => return Some(Rc::new(Gate::closed(candidates.now_ms))),
        // Only locks go by the order of the queue, whatever a task waits for.
        None if waiter.request.locks().is_empty() => return None,
        None => {}
    }
    let openings = Openings::of(candidates, waiter, false);
    let chosen = openings.earliest((count - in_pools) as usize)?;
    let (until_ms, is_firm) = openings::start(&chosen);
    let counts = openings::by_node(&chosen);
    let on_each = || counts.iter().map(|(slot, count)| (&openings.forecasts[slot], *count));
    let is_young =
        |begun_ms| on_each().all(|(node, count)| node.fits_without_those_after(begun_ms, count));
    let waits_for =
        on_each().flat_map(|(node, count)| node.then(until_ms, is_firm, count).waits_for);
    let own = Gate {
        until_ms,
        latest_ms: 0,
        guesses_from_ms: guesses_from_ms(candidates, waiter, is_young),
        is_firm,
        waits_for: with_descendants(candidates.state, &Vec::from_iter(waits_for)),
    };
    let holds = counts.iter().map(|(slot, _)| slot).flat_map(|slot| candidates.holds.on(*slot));
    let ahead = holds
        .filter(|hold| !hold.gate.lets_pass(until_ms, waiter.request.lasts))
        .map(|hold| hold.gate.clone());
    let limited = limited.map(|wait| wait.gate);
    ahead.chain([Rc::new(own)]).chain(limited).max_by_key(|gate| gate.until_ms)
}

/// Tasks with locks keep their order for a while, since people count on that.
pub(crate) fn for_locks(picks: &Picks<'_>, waiter: &Waiter<'_>, gate: Rc<Gate>) -> Rc<Gate> {
    if waiter.request.locks().is_empty() {
        return gate;
    }
    let from_ms = picks.candidates.now_ms - waiter.waited_ms(&picks.candidates) + PATIENCE_MS;
    Rc::new(Gate { guesses_from_ms: gate.guesses_from_ms.max(from_ms), ..Gate::clone(&gate) })
}
