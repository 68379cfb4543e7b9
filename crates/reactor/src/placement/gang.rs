//! Finds room for all members of a gang, on the nodes that it prefers and then on the emptiest.

use std::collections::BTreeSet;

use model::Gang;
use proto::record::{GangNode, PlaceGang};

use super::candidates::Candidates;
use super::ranked::{NodeFilter, Slot};
use super::request::Request;

/// The nodes with the number of members on each; `None` unless all fit.
pub(super) fn find(
    candidates: &Candidates<'_>,
    request: &Request<'_>,
    gang: Gang,
) -> Option<Vec<(Slot, u64)>> {
    let (mut found, mut seen, mut left) = (Vec::new(), BTreeSet::new(), u64::from(gang.size));
    for request in (Request { count: gang.per_node_max(), ..*request }).by_preference() {
        // A gang that ends before the reservation goes there first, and leaves the other nodes to
        // tasks that do not.
        for is_held in [true, false] {
            let fits = candidates.fits(&request, NodeFilter::All);
            let fits = fits.filter(|fit| candidates.holds.has(fit.slot) == is_held);
            for fit in fits.filter(|fit| seen.insert(fit.slot)) {
                let members = fit.allocatable.min(left);
                found.push((fit.slot, members));
                left -= members;
                if left == 0 {
                    return Some(found);
                }
            }
        }
    }
    None
}

/// Places all members, or none.
pub(super) fn place(
    candidates: &mut Candidates<'_>,
    request: &Request<'_>,
    gang: Gang,
) -> Option<PlaceGang> {
    let mut nodes = Vec::new();
    for (slot, members) in find(candidates, request, gang)? {
        candidates.allocate(slot, request, members);
        let node = &candidates.nodes.candidates[slot].node;
        nodes.push(GangNode {
            node_id: node.id.to_bytes(),
            epoch: node.epoch,
            members: members as u32,
        });
    }
    Some(PlaceGang { run: request.run.0, task: request.task, nodes })
}
