//! The `spread` policy: chooses the node with the most free resources.

use std::cmp::Reverse;

use model::By;

use super::NodeChoice;
use crate::placement::capacity::{Candidates, Fit};
use crate::placement::request::Request;

pub(super) fn choose(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<NodeChoice> {
    match request.demand.placement.by {
        By::Reserved => emptiest(candidates, request),
        By::Measured => emptiest_by_measurement(candidates, request),
    }
}

/// Chooses the usable node with the most unallocated resources.
pub(super) fn emptiest(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<NodeChoice> {
    level_first_with_second(candidates.fits(request, candidates.node_filter(request)), request)
}

/// Chooses the emptiest node, counting the measured load of programs outside Windlass as used. If
/// the task sets `count_disk`, each node's free CPUs and memory are multiplied by the fraction of
/// its disk that is free.
fn emptiest_by_measurement(
    candidates: &Candidates<'_>,
    request: &Request<'_>,
) -> Option<NodeChoice> {
    // The node index has no ranking by measured load, so all nodes with capacity are sorted here.
    let mut fits: Vec<Fit> = candidates.fits(request, candidates.node_filter(request)).collect();
    for fit in &mut fits {
        let limits = candidates.get(fit.slot).room().limits;
        let percent = if request.demand.placement.count_disk {
            limits.free_disk_percent.unwrap_or(100)
        } else {
            100
        };
        let adjust = |Reverse(free): Reverse<u64>, foreign: u64| {
            Reverse((u128::from(free.saturating_sub(foreign)) * u128::from(percent) / 100) as u64)
        };
        fit.free.cpu_milli = adjust(fit.free.cpu_milli, limits.foreign.cpu_milli);
        fit.free.memory_bytes = adjust(fit.free.memory_bytes, limits.foreign.memory_bytes);
    }

    fits.sort_by_key(|fit| fit.free);
    level_first_with_second(fits.into_iter(), request)
}

/// Chooses the emptiest node, which must be the first of `fits`. The node gets elements until it
/// has no more free CPUs than the second node. It gets at least one, and never more than fit.
fn level_first_with_second(
    mut fits: impl Iterator<Item = Fit>,
    request: &Request<'_>,
) -> Option<NodeChoice> {
    let first = fits.next()?;
    let Some(second) = fits.next() else {
        return Some(NodeChoice { slot: first.slot, count: first.allocatable });
    };

    let lead_cpu_milli = first.free.cpu_milli.0.saturating_sub(second.free.cpu_milli.0);
    let count = lead_cpu_milli.div_ceil(request.demand.wants.cpu_milli.max(1));
    Some(NodeChoice { slot: first.slot, count: count.clamp(1, first.allocatable) })
}
