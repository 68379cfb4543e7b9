//! `pull`: the emptiest node that has made an offer.
//!
//! An offer only says when to look at a node. How much is free follows from the state, and
//! resources are claimed by committing the placement, so nodes never compete for work.

use super::candidates::Candidates;
use super::ranked::Slot;
use super::request::Request;
use super::spread::emptiest;

pub(super) fn next(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<(Slot, u64)> {
    emptiest(candidates, request)
}
