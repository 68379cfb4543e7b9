//! Prefetching: elements are sent to a busy node before it has room for them, so that the next
//! short task can start without another round trip through the journal.
//!
//! This is independent of the policy: the next element goes to the node that will finish its
//! prefetched work first.

use crate::placement::capacity::Candidates;
use crate::placement::policies::NodeChoice;
use crate::placement::request::Request;

/// Chooses the node with the shortest backlog that accepts the requested elements for prefetching.
pub(super) fn choose(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<NodeChoice> {
    if !request.may_prefetch || !request.demand.allows_prefetch() {
        return None;
    }

    let targets = candidates.prefetch_targets(request);
    let choices =
        targets.map(|slot| NodeChoice { slot, count: candidates.prefetchable(slot, request) });
    NodeChoice::one_at_a_time(choices)
}
