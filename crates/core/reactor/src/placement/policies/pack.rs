//! The `pack` policy: chooses the fullest node that has capacity, so that whole nodes stay free.

use std::cmp::Reverse;

use super::NodeChoice;
use crate::placement::capacity::Candidates;
use crate::placement::nodes::{FreeKey, NodeFilter};
use crate::placement::request::Request;

/// Chooses the fullest usable node, for as many elements as fit on it.
pub(super) fn fullest(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<NodeChoice> {
    // `by_free` is sorted from the emptiest node to the fullest. Search it backwards, skipping the
    // nodes at its end that have too few free CPUs.
    let first_too_full = request.demand.wants.cpu_milli.checked_sub(1).map(|too_few| FreeKey {
        cpu_milli: Reverse(too_few),
        memory_bytes: Reverse(u64::MAX),
        running: 0,
    });
    let fullest_first = candidates.nodes.by_free.descending(first_too_full).map(|(.., slot)| *slot);

    let needs_offer = candidates.node_filter(request) != NodeFilter::All;
    fullest_first
        .filter(|slot| !needs_offer || candidates.get(*slot).has_offer)
        .map(|slot| NodeChoice { slot, count: candidates.allocatable(slot, request) })
        .find(|choice| choice.count > 0)
}
