//! Finds room for all members of a gang, on the nodes that it prefers and then on the emptiest.

use std::collections::BTreeSet;

use model::Gang;
use proto::record::{GangNode, Place, PlaceGang};

use crate::placement::capacity::candidates::Candidates;
use crate::placement::nodes::candidate::NodeKind;
use crate::placement::nodes::ranked::{NodeFilter, Slot};
use crate::placement::request::Request;

/// The nodes with the number of members on each, for as many members as fit.
pub(crate) fn find(
    candidates: &Candidates<'_>,
    request: &Request<'_>,
    gang: Gang,
) -> Vec<(Slot, u64)> {
    let mut found = Vec::new();
    let mut seen = BTreeSet::new();
    let mut left = u64::from(gang.size);
    let by_kind = candidates.nodes.has_pools() && request.is_pull();
    let kinds = || {
        NodeKind::ALL.into_iter().map(|kind| by_kind.then_some(kind)).take(if by_kind {
            3
        } else {
            1
        })
    };
    let requests = Request { count: gang.per_node_max(), ..*request }.by_preference();
    for request in requests.flat_map(|request| kinds().map(move |kind| Request { kind, ..request }))
    {
        // A gang that ends before the reservation goes there first, and leaves the other nodes to
        // tasks that do not.
        for is_held in [true, false] {
            let fits = candidates.fits(&request, NodeFilter::All);
            let fits = fits.filter(|fit| candidates.holds.on(fit.slot).is_empty() != is_held);
            for fit in fits.filter(|fit| seen.insert(fit.slot)) {
                let members = fit.allocatable.min(left);
                found.push((fit.slot, members));
                left -= members;
                if left == 0 {
                    return found;
                }
            }
        }
    }
    found
}

/// For how many members there is no room.
pub(crate) fn lacking(candidates: &Candidates<'_>, request: &Request<'_>, gang: Gang) -> u64 {
    u64::from(gang.size) - members(&find(candidates, request, gang))
}

fn members(found: &[(Slot, u64)]) -> u64 {
    found.iter().map(|(_, members)| members).sum()
}

/// Places all members, or none.
pub(crate) fn place<'a>(
    candidates: &mut Candidates<'a>,
    request: &Request<'a>,
    gang: Gang,
) -> Option<PlacedGang> {
    let mut nodes = Vec::new();
    let found = find(candidates, request, gang);
    let mut before = Vec::new();
    (members(&found) == u64::from(gang.size)).then_some(())?;
    for (slot, members) in found {
        before.extend(candidates.nodes.candidates[slot].take_allocated_picks());
        candidates.allocate(slot, request, members);
        let node = &candidates.nodes.candidates[slot].node;
        nodes.push(GangNode {
            node_id: node.id.to_bytes(),
            epoch: node.epoch,
            members: members as u32,
        });
    }
    Some(PlacedGang { before, gang: PlaceGang { run: request.run.0, task: request.task, nodes } })
}

/// A gang in a plan.
pub(crate) struct PlacedGang {
    /// What the plan has placed on its nodes earlier. After the gang, that might lack its headroom.
    pub(crate) before: Vec<Place>,
    pub(crate) gang: PlaceGang,
}
