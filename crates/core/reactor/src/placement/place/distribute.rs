//! Distributes interchangeable elements among the nodes.
//!
//! The policy chooses a node and how many elements go there, and is asked again until all are
//! placed or no node fits. Then the remaining elements are prefetched, if their job allows that.
//! Nodes for overflow come last.

use model::{NodeId, Policy};

use crate::placement::capacity::candidates::Candidates;
use crate::placement::nodes::ranked::{NodeFilter, Slot};
use crate::placement::place::prefetch;
use crate::placement::policies::pack;
use crate::placement::policies::pull;
use crate::placement::policies::random;
use crate::placement::policies::round_robin;
use crate::placement::policies::spread;
use crate::placement::request::Request;

/// Consecutive elements that go to one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Portion {
    pub(crate) slot: Slot,
    node: NodeId,
    pub(crate) count: u64,
    pub(crate) prefetched: bool,
}

/// Whether one of these elements can be placed or prefetched anywhere.
pub(crate) fn has_room(candidates: &Candidates<'_>, request: &Request<'_>) -> bool {
    let can_allocate = candidates.fits(request, candidates.node_filter(request)).next().is_some();
    can_allocate || prefetch::next(candidates, request).is_some()
}

/// Places as many elements as possible, in order.
pub(crate) fn distribute<'a>(
    candidates: &mut Candidates<'a>,
    mut request: Request<'a>,
) -> Vec<Portion> {
    let policy = request.demand.placement.policy;
    let mut portions = Vec::new();
    while request.count > 0 {
        let Some(portion) = next(candidates, &request) else { break };
        let Portion { slot, node, count, prefetched } = portion;
        if prefetched {
            candidates.prefetch(slot, count);
        } else {
            candidates.allocate(slot, &request, count);
            candidates.turn =
                if policy == Policy::RoundRobin { Some(node) } else { candidates.turn };
        }
        // Saturates only after the largest possible ordinal, when nothing is left.
        request.first = request.first.saturating_add(count as u32);
        request.count -= count;
        portions.push(portion);
    }
    match policy {
        Policy::RoundRobin | Policy::Random => portions,
        // These policies do not care which element goes where, so neighbours can stay together.
        Policy::Pull | Policy::Spread | Policy::Pack => merge_neighbours(portions),
    }
}

/// Chooses the next portion: another node than that of the previous attempt if there is one, and a
/// node that the task prefers.
fn next(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<Portion> {
    let portion = |(slot, count): (Slot, u64), prefetched| {
        let node = candidates.nodes.candidates[slot].id;
        Portion { slot, node, count, prefetched }
    };
    if let Some(found) = request.by_preference().find_map(|one| choose(candidates, &one)) {
        return Some(portion(found, false));
    }
    if let Some(found) = request.by_preference().find_map(|one| prefetch::next(candidates, &one)) {
        return Some(portion(found, true));
    }
    overflow(candidates, request).map(|found| portion(found, false))
}

/// A node for overflow, unless another has room and will soon ask for work.
fn overflow(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<(Slot, u64)> {
    let anywhere = Request { avoid: None, ..*request };
    let is_full = || candidates.fits(&anywhere, NodeFilter::All).next().is_none();
    (candidates.nodes.may_overflow() && is_full()).then_some(())?;
    Request { overflows: true, ..*request }.by_preference().find_map(|one| choose(candidates, &one))
}

fn choose(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<(Slot, u64)> {
    match request.demand.placement.policy {
        Policy::Pull => pull::next(candidates, request),
        Policy::Spread => spread::next(candidates, request),
        Policy::Pack => pack::fullest(candidates, request),
        Policy::RoundRobin => round_robin::next(candidates, request),
        Policy::Random => random::next(candidates, request),
    }
}

/// Merges the portions of each node, separately for placed and prefetched elements.
fn merge_neighbours(mut portions: Vec<Portion>) -> Vec<Portion> {
    portions.sort_unstable_by_key(|portion| (portion.prefetched, portion.node));
    portions.dedup_by(|next, portion| {
        let same = (next.prefetched, next.slot) == (portion.prefetched, portion.slot);
        portion.count += if same { next.count } else { 0 };
        same
    });
    portions
}
