//! Chooses the nodes that keep room for the first task that does not fit, and works out when it starts.
//!
//! The nodes are in the state, and the time follows from what runs there. A reservation that went
//! wherever the guess is best would never be met: on the node that it has just left, new tasks look
//! as if they were about to end. So without timeouts it stays for as long again as it has lasted.

use std::collections::BTreeMap;

use machine::queue::QueuedTask;
use machine::{Demand, Shape};
use model::NodeId;

use super::candidates::Candidates;
use super::forecast::{Forecast, Leaving};
use super::holds::Hold;
use super::input::Expected;
use super::ranked::Slot;

/// The least time for which a reservation stays on its nodes because of a guess, in milliseconds.
const STAYS_MS_MIN: u64 = 10_000;

/// Room for one element.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Opening {
    at_ms: u64,
    is_guess: bool,
    node: NodeId,
    slot: Slot,
}

/// Keeps room for a task. `None` if the nodes could not take it even if they were idle.
pub(super) fn make(
    candidates: &mut Candidates<'_>,
    task: QueuedTask,
    shape: &Shape,
    demand: &Demand<'_>,
) -> Option<Expected> {
    let forecasts = forecasts(candidates, demand);
    let per_node = shape.gang.map_or(1, |gang| gang.per_node_max());
    let mut openings = Vec::new();
    for (slot, forecast) in &forecasts {
        let (slot, node) = (*slot, candidates.nodes.candidates[*slot].id);
        let opening =
            |(at_ms, is_certain): (u64, bool)| Opening { at_ms, is_guess: !is_certain, node, slot };
        openings.extend(forecast.openings(demand, per_node).into_iter().map(opening));
    }
    openings.sort_unstable();
    let chosen = choose(candidates, task, &openings, shape.at_once() as usize)?;
    let (at_ms, is_certain) = start(&chosen);
    let mut counts: BTreeMap<Slot, u64> = BTreeMap::new();
    chosen.iter().for_each(|opening| *counts.entry(opening.slot).or_default() += 1);
    let hold = |(slot, count): (Slot, u64)| {
        let mut then = forecasts[&slot].taken_at(at_ms, demand, count);
        then.add(&candidates.nodes.candidates[slot].node, demand, count);
        (slot, Hold { until_ms: at_ms, recedes: !is_certain, then })
    };
    let holds: Vec<(Slot, Hold)> = counts.into_iter().map(hold).collect();
    holds.into_iter().for_each(|(slot, hold)| candidates.holds.add(slot, hold));
    let mut nodes: Vec<NodeId> = chosen.iter().map(|opening| opening.node).collect();
    nodes.sort_unstable();
    Some(Expected { task, nodes, at_ms, is_certain, is_kept: true })
}

fn forecasts<'a>(
    candidates: &'a Candidates<'_>,
    demand: &Demand<'_>,
) -> BTreeMap<Slot, Forecast<'a>> {
    let mut planned: BTreeMap<Slot, Vec<Leaving>> = BTreeMap::new();
    for (slot, leaving, count) in &candidates.planned {
        planned
            .entry(*slot)
            .or_default()
            .extend(std::iter::repeat_n(leaving.clone(), *count as usize));
    }
    let able = candidates.all().filter(|(_, node)| node.empty_room().fit(demand, 1).is_ok());
    let forecast = |(slot, node)| {
        let planned = planned.remove(&slot).into_iter().flatten();
        (slot, Forecast::new(candidates.state, candidates.now_ms, node, planned))
    };
    able.map(forecast).collect()
}

/// The openings that the task has, or better ones. `openings` are in order.
fn choose(
    candidates: &Candidates<'_>,
    task: QueuedTask,
    openings: &[Opening],
    count: usize,
) -> Option<Vec<Opening>> {
    let best = earliest(openings, count)?;
    let stored = candidates.state.sharing().reservation().filter(|stored| stored.task == task);
    let Some((stored, kept)) =
        stored.and_then(|stored| Some((stored, on(openings, &stored.nodes)?)))
    else {
        return Some(best);
    };
    let ((best_ms, best_is_certain), (kept_ms, kept_is_certain)) = (start(&best), start(&kept));
    let stays_ms = stored.chosen_ms.saturating_sub(stored.since_ms).max(STAYS_MS_MIN);
    let has_stayed = candidates.now_ms >= stored.chosen_ms.saturating_add(stays_ms);
    let moves = match best_is_certain {
        // For a gang, other nodes that are as early may leave more of the idle ones to others.
        true => best_ms < kept_ms || best_ms == kept_ms && count > 1,
        false => best_ms < kept_ms && !kept_is_certain && has_stayed,
    };
    Some(if moves || kept.len() != count { best } else { kept })
}

/// Of the openings up to the time when there are enough, those that come last: the others are idle
/// for longer, and so are of more use to other tasks.
fn earliest(openings: &[Opening], count: usize) -> Option<Vec<Opening>> {
    let last = openings.get(count.checked_sub(1)?)?;
    let is_as_good = |other: &Opening| (other.at_ms, other.is_guess) <= (last.at_ms, last.is_guess);
    let end = openings.partition_point(is_as_good);
    Some(openings[end - count..end].to_vec())
}

/// The first openings on these nodes, if they still have them.
fn on(openings: &[Opening], nodes: &[NodeId]) -> Option<Vec<Opening>> {
    let mut wanted: BTreeMap<NodeId, usize> = BTreeMap::new();
    nodes.iter().for_each(|node| *wanted.entry(*node).or_default() += 1);
    let takes = |opening: &&Opening| {
        wanted.get_mut(&opening.node).filter(|left| **left > 0).map(|left| *left -= 1).is_some()
    };
    let found: Vec<Opening> = openings.iter().filter(takes).copied().collect();
    (found.len() == nodes.len()).then_some(found)
}

/// When all of them are there, and whether that is certain.
fn start(openings: &[Opening]) -> (u64, bool) {
    let at_ms = openings.iter().map(|opening| opening.at_ms).max().unwrap_or(0);
    (at_ms, openings.iter().all(|opening| !opening.is_guess))
}
