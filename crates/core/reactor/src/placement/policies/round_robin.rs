//! `round_robin`: one node after the other, ordered by id.
//!
//! Only the leader remembers the last node. A new leader starts again at the first one, which does
//! no harm.

use crate::placement::capacity::candidates::Candidates;
use crate::placement::nodes::ranked::Slot;
use crate::placement::request::Request;

pub(crate) fn next(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<(Slot, u64)> {
    let ids = &candidates.nodes.ids;
    let behind = ids.partition_point(|(id, _)| Some(*id) <= candidates.turn);
    let in_turn = ids[behind..].iter().chain(&ids[..behind]);
    let allocatable = in_turn.map(|(_, slot)| (*slot, candidates.allocatable(*slot, request)));
    let mut able = allocatable.filter(|(_, allocatable)| *allocatable > 0);
    let (slot, allocatable) = able.next()?;
    Some((slot, if able.next().is_some() { 1 } else { allocatable }))
}
