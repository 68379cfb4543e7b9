//! How the cluster is shared: shares, quotas, reservations, and what was used.

pub(crate) mod expected;
mod past;
mod storage;
mod sums;
mod usage;
mod workload;

use std::collections::{BTreeMap, BTreeSet};

use model::NodeId;
use proto::api;
use reactor::placement::standing::{Standing, capacity};
use reactor::placement::{Expected, Needs, NodeAvailability, PlacementInput, Plan};
use reactor::pools;
use state_machine::State;
use state_machine::sharing::Dominant;

pub use storage::storage;
pub use sums::sum_up;
pub use usage::{GroupBy, series, usage};
pub use workload::workload;

use crate::view::View;

const HOUR_MS: f64 = 3_600_000.0;
/// The resources of fair share, each with the amount that an hour of it is counted in.
const RESOURCES: [(&str, f64); 3] = [("cpus", 1000.0), ("memory", 1024.0), ("gpu", 1000.0)];

/// The settings of fair share, and the owners in the order of their turns.
pub fn shares(state: &State, now_ms: u64) -> api::Shares {
    let mut all = Dominant::default();
    for node in state.nodes().values() {
        for (sum, amount) in all.iter_mut().zip(capacity(node)) {
            *sum = sum.saturating_add(amount);
        }
    }

    let owners: BTreeSet<&str> = state.sharing().owners().chain(state.owners()).collect();
    let standing = |owner| (owner, Standing::new(state, owner, all, now_ms));
    let is_listed = |(owner, standing): &(&str, Standing)| {
        standing.weight > 1
            || standing.used != Dominant::default()
            || state.owner_run_count(owner) > 0
    };
    let mut standings: Vec<_> = owners.into_iter().map(standing).filter(is_listed).collect();
    standings.sort_by(|(_, one), (_, other)| one.load().total_cmp(&other.load()));

    let total_weight: f64 = standings.iter().map(|(_, standing)| f64::from(standing.weight)).sum();
    let total_use: f64 = standings.iter().map(|(_, standing)| standing.dominant_use().1).sum();
    let share = |(owner, standing): (&str, Standing)| {
        let (at, used) = standing.dominant_use();
        api::OwnerShare {
            owner: owner.to_owned(),
            weight: standing.weight,
            share: f64::from(standing.weight) / total_weight,
            used: if total_use > 0.0 { used / total_use } else { 0.0 },
            resource: RESOURCES[at].0.to_owned(),
            used_hours: standing.used[at] as f64 / RESOURCES[at].1 / HOUR_MS,
            runs: state.owner_run_count(owner),
        }
    };

    let state_machine::sharing::Settings { fair_share, half_life_ms, min_run_time_ms, .. } =
        state.sharing().settings();
    api::Shares {
        fair_share,
        half_life_ms,
        min_run_time_ms,
        guesses: state.guesses_enabled(),
        owners: standings.into_iter().map(share).collect(),
    }
}

/// The default quota, and the owners with one of their own or with unfinished runs.
pub fn quotas(state: &State) -> api::Quotas {
    let sharing = state.sharing();
    let mut owners: BTreeMap<&str, bool> = state.owners().map(|owner| (owner, false)).collect();
    owners.extend(sharing.quotas().map(|(owner, _)| (owner, true)));
    owners.remove("");
    let quota =
        |owner: &str| Some(sharing.quota(owner).as_deref().cloned().unwrap_or_default().into());
    let one = |(owner, is_own): (&str, bool)| {
        let held = sharing.held_with_extra_gpus(owner);
        api::OwnerQuota {
            owner: owner.to_owned(),
            quota: quota(owner),
            is_own,
            reserved: Some(proto::resources(held.resources, &held.counted)),
            tasks: sharing.placed(owner).largest(),
            runs: state.owner_run_count(owner),
        }
    };
    api::Quotas { default_quota: quota(""), owners: owners.into_iter().map(one).collect() }
}

/// The tasks that room is kept for, in their order.
pub fn reservations(view: &View, now_ms: u64) -> Vec<api::Reservation> {
    if view.state.sharing().reservations().is_empty() {
        return Vec::new();
    }
    let reservation = |one: Expected| {
        let (run, task) = one.task;
        Some(api::Reservation {
            run: run.0,
            task: view.state.run(run)?.spec.tasks[task as usize].name.clone(),
            expected_ms: one.at_ms,
            is_certain: one.is_certain,
            nodes: Vec::from_iter(BTreeSet::from_iter(
                one.nodes.iter().map(|id| view.node_name(*id)),
            )),
            text: expected::start_text(&view.state, &one, now_ms),
        })
    };
    plan(view, now_ms)
        .expected
        .into_iter()
        .filter(|one| one.is_reserved)
        .filter_map(reservation)
        .collect()
}

/// What the planner would do now on the nodes that are ready. How much each may prefetch is only known
/// to the control part, and does not matter here: prefetched elements are already placed.
pub(crate) fn plan(view: &View, now_ms: u64) -> Plan {
    reactor::placement::plan(&view.state, &PlacementInput { explains: true, ..input(view, now_ms) })
}

/// What the pools are about to do.
pub(crate) fn needs(view: &View, now_ms: u64) -> Needs {
    let allowed = |pool: &state_machine::Pool| {
        let may_grow = !pool.is_removed
            && pool.problem.is_empty()
            && pools::pause(&view.state, pool).until_ms <= now_ms;
        u64::from(may_grow) * u64::from(pool.spec.max).saturating_sub(pool.machines.len() as u64)
    };
    reactor::placement::needs(
        &view.state,
        &input(view, now_ms),
        pools::supplies(&view.state, &view.connections, allowed),
    )
}

fn input(view: &View, now_ms: u64) -> PlacementInput {
    let ready = view.state.nodes().keys().filter(|id| view.is_ready(**id));
    let spare =
        |id: &NodeId| NodeAvailability { prefetched: 0, has_offer: true, limits: view.limits(*id) };
    let nodes = ready.map(|id| (*id, spare(id))).collect();
    PlacementInput { nodes, now_ms, ..PlacementInput::default() }
}
