//! `pack`: the node with the least free resources that still fits, so that whole nodes stay free.

use std::cmp::Reverse;

use super::candidates::Candidates;
use super::ranked::Slot;
use super::request::Request;

pub(super) fn next(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<(Slot, u64)> {
    // Nodes with too few CPUs all rank after those with enough, so start at that boundary.
    let too_few = request.demand.wants.cpu_milli.checked_sub(1);
    let enough = too_few.map(|too_few| (Reverse(too_few), Reverse(u64::MAX), 0));
    let able = candidates.nodes.by_free.descending(enough);
    able.map(|(.., slot)| (*slot, candidates.allocatable(*slot, request)))
        .find(|(_, allocatable)| *allocatable > 0)
}
