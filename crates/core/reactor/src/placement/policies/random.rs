//! `random`: any node with free resources, chosen by a hash of the element and of the last applied
//! entry.
//!
//! The same plan therefore always chooses the same nodes, while a later attempt is likely to choose
//! another one.

use splitmix::mix;

use crate::placement::capacity::candidates::Candidates;
use crate::placement::nodes::ranked::Slot;
use crate::placement::request::Request;

/// How many nodes are drawn before falling back to the next one with free resources. While most
/// nodes have some, each is equally likely.
const DRAWS_MAX: u64 = 16;

pub(crate) fn next(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<(Slot, u64)> {
    let ids = &candidates.nodes.ids;
    let nodes = (ids.len() as u64).max(1);
    let element = [candidates.after, request.run.0, request.task.into(), request.first.into()];
    let seed = element.into_iter().fold(0, |sum, word| mix(sum ^ word));
    let drawn = |draw| (mix(seed ^ draw) % nodes) as usize;
    let slot = |at: usize| ids.get(at).map(|(_, slot)| *slot);
    let able = |at: usize| slot(at).filter(|slot| candidates.allocatable(*slot, request) > 0);
    let found = (0..DRAWS_MAX).map(drawn).find_map(able);
    let from = drawn(DRAWS_MAX);
    let slot = found.or_else(|| (from..ids.len()).chain(0..from).find_map(able))?;
    Some((slot, 1))
}
