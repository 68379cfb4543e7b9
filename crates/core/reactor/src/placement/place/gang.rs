//! Places a gang: a task whose members must all start at the same time.

use std::collections::BTreeSet;

use model::Gang;
use proto::record::{GangNode, Place, PlaceGang};

use crate::placement::capacity::Candidates;
use crate::placement::nodes::{NodeFilter, NodeKind};
use crate::placement::policies::NodeChoice;
use crate::placement::request::Request;

/// The command that places a gang, with the commands that must be committed before it.
pub(super) struct PlacedGang {
    /// The plan's earlier placements on the gang's nodes. They are committed before the gang, which
    /// could otherwise use up the spare capacity that their `headroom` requires.
    pub(super) earlier_places: Vec<Place>,
    pub(super) command: PlaceGang,
}

/// Allocates capacity for all members of the gang. If not all fit, allocates nothing.
pub(super) fn place<'a>(
    candidates: &mut Candidates<'a>,
    request: &Request<'a>,
    gang: Gang,
) -> Option<PlacedGang> {
    let choices = choose_nodes(candidates, request, gang);
    if member_count(&choices) != u64::from(gang.size) {
        return None;
    }

    let mut earlier_places = Vec::new();
    let mut nodes = Vec::new();
    for NodeChoice { slot, count } in choices {
        debug_assert!(count <= gang.per_node_max(), "a gang keeps its limit of members per node");
        earlier_places.extend(candidates.nodes.candidates[slot].take_command_before_gang());
        candidates.allocate(slot, request, count);

        let node = &candidates.get(slot).node;
        nodes.push(GangNode {
            node_id: node.id.to_bytes(),
            epoch: node.epoch,
            members: count as u32,
        });
    }

    let command = PlaceGang { run: request.run.0, task: request.position, nodes };
    Some(PlacedGang { earlier_places, command })
}

/// Returns the number of the gang's members for which no node has capacity.
pub(crate) fn unplaceable_members(
    candidates: &Candidates<'_>,
    request: &Request<'_>,
    gang: Gang,
) -> u64 {
    u64::from(gang.size) - member_count(&choose_nodes(candidates, request, gang))
}

/// Chooses nodes for as many members as fit. The criteria, the most important first:
///
/// 1. Nodes that the task prefers come before other nodes.
/// 2. With the `pull` policy, permanent nodes come before pool machines.
/// 3. Reserved nodes come before unreserved nodes.
/// 4. Emptier nodes come before fuller nodes.
fn choose_nodes(candidates: &Candidates<'_>, request: &Request<'_>, gang: Gang) -> Vec<NodeChoice> {
    let each_kind = NodeKind::ALL.map(Some);
    let kinds: &[Option<NodeKind>] =
        if candidates.nodes.has_pools() && request.is_pull() { &each_kind } else { &[None] };
    let variants = Request { count: gang.per_node_max(), ..*request }
        .by_preference()
        .flat_map(|variant| kinds.iter().map(move |&node_kind| Request { node_kind, ..variant }));

    let mut choices = Vec::new();
    let mut chosen_slots = BTreeSet::new();
    let mut members_left = u64::from(gang.size);
    for variant in variants {
        // A gang that can backfill uses reserved nodes first, leaving the others to longer tasks.
        for wants_reserved in [true, false] {
            for fit in candidates.fits(&variant, NodeFilter::All) {
                let is_reserved = !candidates.reserved.on(fit.slot).is_empty();
                if is_reserved != wants_reserved || !chosen_slots.insert(fit.slot) {
                    continue;
                }

                let count = fit.allocatable.min(members_left);
                choices.push(NodeChoice { slot: fit.slot, count });
                members_left -= count;
                if members_left == 0 {
                    return choices;
                }
            }
        }
    }
    choices
}

fn member_count(choices: &[NodeChoice]) -> u64 {
    choices.iter().map(|choice| choice.count).sum()
}
