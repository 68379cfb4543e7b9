//! The `pull` policy: chooses the emptiest node that has asked for work with an *offer*. Pool
//! machines come last and are filled one by one, so that the unused ones can be shut down.
//!
//! An offer only says when to consider a node. The free capacity follows from the state, and only the
//! leader allocates it, so nodes never compete for work.

use super::NodeChoice;
use super::pack::fullest;
use super::spread::emptiest;
use crate::placement::capacity::Candidates;
use crate::placement::nodes::{NodeFilter, NodeKind};
use crate::placement::request::Request;

pub(super) fn choose(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<NodeChoice> {
    if !candidates.nodes.has_pools() {
        return emptiest(candidates, request);
    }

    let mut unoffered_capacity = 0;
    for kind in NodeKind::ALL {
        let request = Request { node_kind: Some(kind), ..*request };
        let choice = match kind {
            NodeKind::Permanent => emptiest(candidates, &request),
            NodeKind::BusyMachine | NodeKind::IdleMachine => fullest(candidates, &request),
        };
        if choice.is_some() {
            return choice;
        }

        // Use no costlier kind of node if all waiting elements fit on nodes that will ask soon.
        let all_waiting = Request { count: candidates.waiting_elements, ..request };
        for fit in candidates.fits(&all_waiting, NodeFilter::NotOffering) {
            unoffered_capacity += fit.allocatable;
        }
        if unoffered_capacity >= candidates.waiting_elements {
            break;
        }
    }
    None
}
