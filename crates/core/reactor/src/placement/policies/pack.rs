//! `pack`: the node with the least free resources that still fits, so that whole nodes stay free.

use std::cmp::Reverse;

use crate::placement::capacity::candidates::Candidates;
use crate::placement::nodes::ranked::{NodeFilter, Slot};
use crate::placement::request::Request;

/// The fullest node that may be used, and how many elements fit there.
pub(crate) fn fullest(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<(Slot, u64)> {
    // Nodes with too few CPUs all rank after those with enough, so start at that boundary.
    let too_few = request.demand.wants.cpu_milli.checked_sub(1);
    let enough = too_few.map(|too_few| (Reverse(too_few), Reverse(u64::MAX), 0));
    let able = candidates.nodes.by_free.descending(enough);
    let is_any = candidates.node_filter(request) == NodeFilter::All;
    let able = able.filter(|(.., slot)| is_any || candidates.nodes.candidates[*slot].has_offer);
    able.map(|(.., slot)| (*slot, candidates.allocatable(*slot, request)))
        .find(|(_, allocatable)| *allocatable > 0)
}
