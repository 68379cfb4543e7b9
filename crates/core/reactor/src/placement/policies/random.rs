//! The `random` policy: chooses any node with capacity, by a hash of the element and the journal index.
//!
//! The same state therefore always gives the same plan, while a retry is likely to get another node.

use splitmix::mix;

use super::NodeChoice;
use crate::placement::capacity::Candidates;
use crate::placement::request::Request;

/// How many random nodes are tried before the policy scans all nodes for one with capacity.
const DRAWS_MAX: u64 = 16;

pub(super) fn choose(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<NodeChoice> {
    let ids = &candidates.nodes.ids;
    if ids.is_empty() {
        return None;
    }

    let journal_index = candidates.state.applied();
    let words =
        [journal_index, request.run.0, request.position.into(), request.first_ordinal.into()];
    let seed = words.into_iter().fold(0, |hash, word| mix(hash ^ word));
    let draw = |number| (mix(seed ^ number) % ids.len() as u64) as usize;

    let scan_from = draw(DRAWS_MAX);
    let scan = (scan_from..ids.len()).chain(0..scan_from);
    let mut nodes = (0..DRAWS_MAX).map(draw).chain(scan).map(|index| ids[index]);
    let (_, slot) = nodes.find(|(_, slot)| candidates.allocatable(*slot, request) > 0)?;
    Some(NodeChoice { slot, count: 1 })
}
