//! `spread`: the node with the most free resources, optionally keeping some headroom.

use model::By;

use crate::placement::capacity::candidates::{Candidates, Fit};
use crate::placement::nodes::ranked::Slot;
use crate::placement::request::Request;

pub(crate) fn next(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<(Slot, u64)> {
    match request.demand.placement.by {
        By::Reserved => emptiest(candidates, request),
        By::Measured => idlest(candidates, request),
    }
}

/// Like [`emptiest`], without what the machines are busy with otherwise, and on request only for
/// the free share of their disks. There is no ranking by that, so this looks at every node with room.
fn idlest(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<(Slot, u64)> {
    let fits = candidates.fits(request, candidates.node_filter(request)).map(|mut fit| {
        let limits = candidates.nodes.candidates[fit.slot].room().limits;
        let percent = limits.free_disk_percent.filter(|_| request.demand.placement.count_disk);
        let rest = |free: u64, foreign: u64| {
            let share = u128::from(percent.unwrap_or(100));
            (u128::from(free.saturating_sub(foreign)) * share / 100) as u64
        };
        fit.free.0.0 = rest(fit.free.0.0, limits.foreign.cpu_milli);
        fit.free.1.0 = rest(fit.free.1.0, limits.foreign.memory_bytes);
        fit
    });
    let mut fits: Vec<Fit> = fits.collect();
    fits.sort_by_key(|fit| fit.free);
    first_of(fits.into_iter(), request)
}

/// The emptiest node that may be used, and how many elements it gets before another node is
/// emptier.
pub(crate) fn emptiest(candidates: &Candidates<'_>, request: &Request<'_>) -> Option<(Slot, u64)> {
    first_of(candidates.fits(request, candidates.node_filter(request)), request)
}

fn first_of(mut fits: impl Iterator<Item = Fit>, request: &Request<'_>) -> Option<(Slot, u64)> {
    let first = fits.next()?;
    let count = match fits.next() {
        None => first.allocatable,
        Some(next) => {
            let lead = first.free.0.0.saturating_sub(next.free.0.0);
            lead.div_ceil(request.demand.wants.cpu_milli.max(1)).clamp(1, first.allocatable)
        }
    };
    Some((first.slot, count))
}
