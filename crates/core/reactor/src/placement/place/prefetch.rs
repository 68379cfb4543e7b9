//! Prefetching: elements are sent to a busy node before it has room for them. When an attempt ends,
//! the node can then start the next one without waiting for the leader to commit a placement.
//!
//! Whatever the task's placement policy, the next element goes to the node that is expected to
//! finish its prefetched work first.

use crate::placement::capacity::Candidates;
use crate::placement::policies::NodeChoice;
use crate::placement::request::Request;

/// Chooses the node with the shortest backlog that accepts the requested elements for prefetching.
pub(super) fn choose(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<NodeChoice> {
    if !request.may_prefetch || !request.demand.allows_prefetch(candidates.state.level()) {
        return None;
    }

    let targets = candidates.prefetch_targets(request);
    let choices =
        targets.map(|slot| NodeChoice { slot, count: candidates.prefetchable(slot, request) });
    NodeChoice::one_at_a_time(choices)
}
