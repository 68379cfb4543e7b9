//! Lists the reasons why a task cannot start: quotas, locks, reservations and the size of a gang.

use std::collections::BTreeMap;

use model::NodeId;
use state_machine::queue::QueuedTask;
use state_machine::{Shape, State};

use crate::placement::capacity::{Allowance, Allowances, Candidates, Limit};
use crate::placement::forecast::WaitingTask;
use crate::placement::output::Obstacle;
use crate::placement::place::{Draft, gang};
use crate::placement::request::{Request, ReservationMode};

/// Returns the quota and locks that block a task with this `shape`. Assumes that the task is first
/// in the queue.
pub fn quota_and_lock_obstacles(state: &State, shape: &Shape) -> Vec<Obstacle> {
    of_allowance(&mut Allowances::new(state, state.time_ms()), &Request::for_shape(shape))
}

/// Returns all reasons why the task cannot start at this point in the plan.
pub(super) fn of_task<'a>(draft: &mut Draft<'a>, task: &WaitingTask<'a>) -> Vec<Obstacle> {
    let candidates = &draft.candidates;
    let mut obstacles = of_allowance(&mut draft.allowances, &task.request);
    obstacles.extend(of_reservations(candidates, task));
    obstacles.extend(of_gang(candidates, task));
    obstacles
}

/// Returns the reasons for a task that waits only for preempted attempts to exit. The plan has
/// already counted its quota and locks as taken, so those are looked up in the state.
pub(super) fn until_exit(draft: &Draft<'_>, task: &WaitingTask<'_>) -> Vec<Obstacle> {
    let mut obstacles = quota_and_lock_obstacles(draft.state, task.request.shape);
    obstacles.extend(of_reservations(&draft.candidates, task));
    obstacles
}

/// Returns one obstacle if the request exceeds its quota, and one for each lock that it cannot get.
fn of_allowance<'a>(allowances: &mut Allowances<'a>, request: &Request<'a>) -> Vec<Obstacle> {
    let Some(after_claims) = allowances.after_claims(request) else { return Vec::new() };
    let mut obstacles = Vec::new();

    if let Some(shortage) = after_claims.quota_shortage(request) {
        let quota = Limit::Quota(&request.shape.owner);
        let claimed_by = decisive_claim(allowances, request, quota, |allowance| {
            allowance.quota_shortage(request).is_some()
        });
        // Prefer to report `real_shortage`, which counts only the quota that is in use. `shortage`
        // also counts the quota that is kept for waiting tasks.
        let unclaimed = allowances.ignoring_claims(request);
        let real_shortage = unclaimed.and_then(|allowance| allowance.quota_shortage(request));
        obstacles.push(Obstacle::Quota { shortage: real_shortage.unwrap_or(shortage), claimed_by });
    }

    for name in after_claims.unavailable_locks(request) {
        let claimant = decisive_claim(allowances, request, Limit::Lock(name), |allowance| {
            allowance.unavailable_locks(request).any(|other| other == name)
        });
        let claimed_by = claimant.or_else(|| allowances.promised_to(request, name));
        obstacles.push(Obstacle::Lock { name: name.to_owned(), claimed_by });
    }
    obstacles
}

/// Returns the waiting task that keeps `request` from getting enough of `limit`.
///
/// Starts with the unused quota and locks, and deducts what is kept for each waiting task in turn.
/// The result is the first task whose deduction makes `is_too_small` true. The result is `None` if
/// `is_too_small` is true before any deduction, or never becomes true.
fn decisive_claim<'a>(
    allowances: &mut Allowances<'a>,
    request: &Request<'a>,
    limit: Limit<'a>,
    is_too_small: impl Fn(&Allowance<'a>) -> bool,
) -> Option<QueuedTask> {
    let mut allowance = allowances.ignoring_claims(request)?;
    if is_too_small(&allowance) {
        return None;
    }

    for claim in allowances.claims_against(request, limit) {
        allowance.deduct(&claim.kept_of(limit));
        if is_too_small(&allowance) {
            return Some(claim.request.task());
        }
    }
    None
}

/// Returns one obstacle for each reservation that keeps the task off nodes on which it would fit.
fn of_reservations(
    candidates: &Candidates<'_>,
    task: &WaitingTask<'_>,
) -> impl Iterator<Item = Obstacle> {
    let mut nodes_by_task: BTreeMap<QueuedTask, Vec<NodeId>> = BTreeMap::new();
    for (slot, reserved) in candidates.reserved.iter() {
        let candidate = candidates.get(slot);
        let request = Request { demand: task.demand_on(candidate.id), ..task.request };
        let fitting = candidate.room().fit(&request.demand, request.per_node_max()).unwrap_or(0);
        if candidates.count_allowed_by(reserved, slot, &request, fitting) < fitting {
            nodes_by_task.entry(reserved.task).or_default().push(candidate.id);
        }
    }

    nodes_by_task.into_iter().map(|(task, mut nodes)| {
        nodes.sort_unstable();
        Obstacle::Reserved { task, nodes }
    })
}

/// Returns an obstacle if the task is a gang whose members do not all fit, even ignoring
/// reservations.
fn of_gang(candidates: &Candidates<'_>, task: &WaitingTask<'_>) -> Option<Obstacle> {
    let gang = task.request.shape.gang?;
    let anywhere = Request { mode: ReservationMode::Ignore, may_overflow: true, ..task.request };
    let unplaceable = gang::unplaceable_members(candidates, &anywhere, gang);
    if unplaceable == 0 {
        return None;
    }

    let size = task.request.shape.at_once();
    let ever =
        task.count_on_idle_nodes(candidates) + task.count_on_possible_machines(candidates.state);
    Some(Obstacle::Gang { now: size - unplaceable, ever: ever.min(size) })
}
