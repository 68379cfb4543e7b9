//! `pull`: the emptiest node that has made an offer. Machines of pools come last, and the fullest of
//! them first, so that the others can end.
//!
//! An offer only says when to look at a node. How much is free follows from the state, and
//! resources are claimed by committing the placement, so nodes never compete for work.

use crate::placement::capacity::candidates::Candidates;
use crate::placement::nodes::candidate::NodeKind;
use crate::placement::nodes::ranked::{NodeFilter, Slot};
use crate::placement::policies::pack::fullest;
use crate::placement::policies::spread::emptiest;
use crate::placement::request::Request;

pub(crate) fn next(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<(Slot, u64)> {
    if !candidates.nodes.has_pools() {
        return emptiest(candidates, request);
    }
    // The room of the nodes before these that are about to make an offer.
    let mut soon = 0;
    for kind in NodeKind::ALL {
        let request = Request { kind: Some(kind), ..*request };
        let found = match kind {
            NodeKind::Own => emptiest(candidates, &request),
            _ => fullest(candidates, &request),
        };
        if found.is_some() {
            return found;
        }
        let all = Request { count: candidates.waiting, ..request };
        soon +=
            candidates.fits(&all, NodeFilter::NotOffering).map(|fit| fit.allocatable).sum::<u64>();
        if soon >= candidates.waiting {
            break;
        }
    }
    None
}
