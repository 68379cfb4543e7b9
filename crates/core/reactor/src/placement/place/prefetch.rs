//! Prefetching: elements are sent to a busy node before it has room for them, so that the next
//! short task can start without another round trip through the journal.
//!
//! This is independent of the policy: the next element goes to the node that will finish its
//! prefetched work first.

use crate::placement::capacity::candidates::Candidates;
use crate::placement::nodes::ranked::Slot;
use crate::placement::request::Request;

pub(crate) fn next(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<(Slot, u64)> {
    if !request.may_prefetch || !request.demand.allows_prefetch() {
        return None;
    }
    let ranked =
        candidates.ranked(request).map(|slot| (slot, candidates.prefetchable(slot, request)));
    let mut able = ranked.filter(|(_, count)| *count > 0);
    let (slot, count) = able.next()?;
    Some((slot, if able.next().is_some() { 1 } else { count }))
}
