//! Distributes interchangeable elements among the nodes.
//!
//! The policy chooses a node and how many elements go there, and is asked again until all are
//! placed or no node fits. Then the remaining elements are prefetched, if their job allows that.
//! Nodes for overflow come last.

use machine::Demand;
use model::{NodeId, Policy};

use super::candidates::{Candidates, Request};
use super::ranked::{NodeFilter, Slot};
use super::{pack, prefetched, pull, random, round_robin, spread};

/// Consecutive elements that go to one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Share {
    pub(super) slot: Slot,
    node: NodeId,
    pub(super) count: u64,
    pub(super) prefetched: bool,
}

/// Whether one element with this demand can be placed or prefetched anywhere.
pub(super) fn has_room(candidates: &Candidates<'_>, demand: Demand<'_>) -> bool {
    let request = Request::one(demand);
    let can_allocate = candidates.fits(&request, candidates.node_filter(&request)).next().is_some();
    can_allocate || prefetched::next(candidates, &request).is_some()
}

/// Places as many elements as possible, in order.
pub(super) fn distribute(candidates: &mut Candidates<'_>, mut request: Request<'_>) -> Vec<Share> {
    let policy = request.demand.placement.policy;
    let mut shares = Vec::new();
    while request.count > 0 {
        let Some(share) = next(candidates, &request) else { break };
        let Share { slot, node, count, prefetched } = share;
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
        shares.push(share);
    }
    match policy {
        Policy::RoundRobin | Policy::Random => shares,
        // These policies do not care which element goes where, so neighbours can stay together.
        Policy::Pull | Policy::Spread | Policy::Pack => merge_neighbours(shares),
    }
}

/// Chooses the next share: another node than that of the previous attempt if there is one, and a
/// node that the task prefers.
fn next(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<Share> {
    let share = |(slot, count): (Slot, u64), prefetched| {
        let node = candidates.nodes.candidates[slot].id;
        Share { slot, node, count, prefetched }
    };
    if let Some(found) = request.by_preference().find_map(|one| choose(candidates, &one)) {
        return Some(share(found, false));
    }
    if let Some(found) = request.by_preference().find_map(|one| prefetched::next(candidates, &one))
    {
        return Some(share(found, true));
    }
    overflow(candidates, request).map(|found| share(found, false))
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
        Policy::Pack => pack::next(candidates, request),
        Policy::RoundRobin => round_robin::next(candidates, request),
        Policy::Random => random::next(candidates, request),
    }
}

/// Merges the shares of each node, separately for placed and prefetched elements.
fn merge_neighbours(mut shares: Vec<Share>) -> Vec<Share> {
    shares.sort_unstable_by_key(|share| (share.prefetched, share.node));
    shares.dedup_by(|next, share| {
        let same = (next.prefetched, next.slot) == (share.prefetched, share.slot);
        share.count += if same { next.count } else { 0 };
        same
    });
    shares
}
