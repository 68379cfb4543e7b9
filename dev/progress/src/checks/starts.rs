//! What fits starts within a bound, and nothing is passed for ever.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use model::{By, NodeId, WhenFull};
use reactor::placement::estimate;
use state_machine::{Event, Node, State};

use super::room::{self, Durations, GPUS, Held, Key, LOCKS, Need};
use crate::Fault;
use crate::cluster::{Cluster, Placed};
use crate::draw::{BUSY_S, SECOND};
use crate::work::{LONGEST_S, Lasts, Programs};

/// How long a task may wait beside room that is not kept for another, in milliseconds.
const UNRESERVED_MS_MAX: u64 = 2 * SECOND;
/// How long an attempt may wait on its node while there is other work, in milliseconds.
const IN_ADVANCE_MS_MAX: u64 = 8 * SECOND;
/// For this long nothing may be left to do before a world ends, in milliseconds.
const QUIET_MS: u64 = 30 * SECOND;

#[derive(Default)]
pub(super) struct Starts {
    /// The elements that fit anywhere.
    pub(super) fitting: Durations<Key>,
    /// The elements that fit beside all reservations.
    unhindered: Durations<Key>,
    /// The children that fit beside all reservations but those that wait for their parents.
    children: Durations<Key>,
    /// The elements that should have ended instead of waiting.
    overdue: Durations<Key>,
    /// When each waiting element was first seen in the queue.
    queued_ms: BTreeMap<Key, u64>,
    /// The assignments that wait on their nodes beside other work.
    parked: Durations<(NodeId, u64)>,
    /// The longest that an ended run has taken. No guess is far above that.
    longest_ms: u64,
    quiet_since_ms: Option<u64>,
}

/// Whether a node keeps room for a task: by a reservation, or while attempts are stopped for it.
pub(super) fn keeps_room(state: &State, node: &Node) -> bool {
    state.sharing().reservations().iter().any(|one| one.nodes.contains(&node.id))
        || is_stopping_any(state, node)
}

fn is_stopping_any(state: &State, node: &Node) -> bool {
    node.assigned.values().any(|at| {
        let run = state.run(at.run).expect("what is placed has a run");
        run.tasks[at.task as usize].live[&at.ordinal].stop.is_some()
    })
}

impl Starts {
    pub(super) fn check(
        &mut self,
        cluster: &Cluster,
        held: &Held<'_>,
        waiting: &[Need],
    ) -> Result<(), Fault> {
        let state = cluster.state();
        let now_ms = cluster.now_ms;
        for event in &cluster.events {
            if let Event::RunEnded { last, .. } = event
                && last.started_us > 0
            {
                self.longest_ms = self.longest_ms.max(now_ms - last.started_us / 1000);
            }
        }

        let fits = |need: &&Need| {
            (held.is_within_limits(need) && held.has_room(cluster.usable(), need))
                || held.fits_with_loans(cluster.usable(), need, &need.lenders(cluster))
        };
        let fitting = Vec::from_iter(waiting.iter().filter(fits));
        // What blocks has to be as old as a guess is long, and a wrong guess may come in between.
        // Without guesses, a task that has no timeout may never pass a reservation.
        let bound_ms = 4 * self.longest_ms.max(LONGEST_S * SECOND) + BUSY_S * SECOND;
        let may_pass = fitting.iter().filter(|need| {
            passes_by_guess(state, need, waiting)
                && !has_new_blocker(cluster, need, waiting)
                && !is_behind_strict_claim(cluster, need, waiting)
        });
        if let Some(key) = self.fitting.update(may_pass.map(|need| need.key()), now_ms, bound_ms) {
            return Err(room::fault("long wait beside room", cluster, key));
        }

        let unlimited = || fitting.iter().copied().filter(|need| !need.is_limited(state));
        let unhindered =
            unlimited().filter(|need| fits_beside_reservations(cluster, held, need, None));
        if let Some(key) =
            self.unhindered.update(unhindered.map(Need::key), now_ms, UNRESERVED_MS_MAX)
        {
            return Err(room::fault("wait beside unreserved room", cluster, key));
        }
        let children = unlimited().filter(|need| {
            let parent = need.parent(cluster);
            parent.is_some() && fits_beside_reservations(cluster, held, need, parent.as_ref())
        });
        if let Some(key) = self.children.update(children.map(Need::key), now_ms, UNRESERVED_MS_MAX)
        {
            return Err(room::fault("child kept from its parent's node", cluster, key));
        }

        self.check_overdue(cluster, waiting)?;
        self.check_parked(cluster)
    }

    fn check_overdue(&mut self, cluster: &Cluster, waiting: &[Need]) -> Result<(), Fault> {
        let now_ms = cluster.now_ms;
        let queued_ms = |need: &Need| *self.queued_ms.get(&need.key()).unwrap_or(&now_ms);
        self.queued_ms = waiting.iter().map(|need| (need.key(), queued_ms(need))).collect();

        let overdue =
            waiting.iter().filter(|need| must_not_wait(cluster, need, self.queued_ms[&need.key()]));
        match self.overdue.update(overdue.map(Need::key), now_ms, UNRESERVED_MS_MAX) {
            Some(key) => Err(room::fault("wait beyond its limit", cluster, key)),
            None => Ok(()),
        }
    }

    fn check_parked(&mut self, cluster: &Cluster) -> Result<(), Fault> {
        let mut parked = Vec::new();
        if cluster.state().runs().len() > 1 {
            for node in cluster.usable() {
                let prefetched = node.assigned.iter().filter(|(_, at)| at.prefetched);
                parked.extend(prefetched.map(|(seq, _)| (node.id, *seq)));
            }
        }
        let parked = self.parked.update(parked.into_iter(), cluster.now_ms, IN_ADVANCE_MS_MAX);
        match parked.and_then(|(node, seq)| cluster.find(node, seq)) {
            Some(placed) => Err(format!("parked behind long tasks: {}", placed.attempt)),
            None => Ok(()),
        }
    }

    pub(super) fn is_settled(
        &mut self,
        cluster: &Cluster,
        programs: &Programs,
        last: bool,
    ) -> Result<bool, Fault> {
        let state = cluster.state();
        let ends = |placed: &Placed| {
            matches!(programs.of(placed.spec()).lasts, Lasts::Between(..))
                || (1..=BUSY_S * SECOND).contains(&placed.spec().timeout_ms)
        };
        let lasting = Held::by(cluster, |placed| !ends(placed));
        let waiting = room::waiting(state);
        let could_run = |need: &Need| {
            let may_pass = passes_by_guess(state, need, &waiting);
            let is_open =
                |node: &&Node| may_pass || !is_kept_for_other(cluster, node, need, &waiting);
            let nodes = cluster.usable().chain(room::future_machines(state, need)).filter(is_open);
            let has_room = lasting.is_within_limits(need) && lasting.has_room(nodes, need);

            let mut lenders = need.lenders(cluster);
            lenders.retain(|lender| !ends(lender));
            let nodes =
                cluster.usable().filter(|node| is_open(node) || borrows_all(node, need, &lenders));
            !programs.of(need.spec()).is_stream
                && (has_room || lasting.fits_with_loans(nodes, need, &lenders))
        };

        let is_overdue = |need: &&Need| {
            could_run(need)
                && !waiting.iter().any(|other| has_strict_claim(cluster, other, need, ends))
        };
        if last && let Some(need) = waiting.iter().find(is_overdue) {
            return Err(room::fault("never started", cluster, need.key()));
        }

        let goes_on =
            cluster.placed().iter().any(|one| ends(one) && !programs.of(one.spec()).is_stream);
        let is_quiet = !goes_on && !waiting.iter().any(could_run);
        self.quiet_since_ms = is_quiet.then(|| self.quiet_since_ms.unwrap_or(cluster.now_ms));
        Ok(self.quiet_since_ms.is_some_and(|since_ms| cluster.now_ms >= since_ms + QUIET_MS))
    }
}

/// Whether `ahead` still rightly keeps its quota or its lock from `need`, although it waits for an
/// attempt that does not end by itself.
///
/// A guess may overtake such a claim once that attempt has run for half of the wait of `ahead`. The
/// planner notices this within another eighth.
fn has_strict_claim(
    cluster: &Cluster,
    ahead: &Need,
    need: &Need,
    ends: impl Fn(&Placed) -> bool,
) -> bool {
    if !may_claim_limit(cluster.state(), ahead, need) {
        return false;
    }

    let is_blocked_for = |age_ms: u64| {
        let is_old = |placed: &Placed| placed.since_ms() + age_ms <= cluster.now_ms;
        !Held::by(cluster, |placed| !ends(placed) && is_old(placed)).is_within_limits(ahead)
    };
    is_blocked_for(0) && !is_blocked_for(ahead.waited_ms(cluster.now_ms) * 5 / 8)
}

/// Whether another task keeps a quota or a lock from `need`, and no guess may overtake it yet. That lasts
/// as long as the other task had waited before, so no fixed bound covers it.
fn is_behind_strict_claim(cluster: &Cluster, need: &Need, waiting: &[Need]) -> bool {
    let mut others = waiting.iter().filter(|other| !need.is_of((other.id, other.task)));
    others.any(|other| has_strict_claim(cluster, other, need, |_| false))
}

/// Whether `ahead` can keep a quota or a lock from `need` while it waits.
fn may_claim_limit(state: &State, ahead: &Need, need: &Need) -> bool {
    let has_same_limit = (ahead.each[LOCKS] > 0 && need.each[LOCKS] > 0)
        || (ahead.run.spec.owner == need.run.spec.owner && need.is_limited(state));
    has_same_limit && ahead.spec().priority >= need.spec().priority
}

/// Whether an attempt that was placed in this second is in the way of a task that keeps room, quota or a lock
/// from `need`, and is ahead of `need` itself.
///
/// The wait of `need` then counts anew, because that attempt is too young for a guess to pass. An array does
/// that once for each element.
fn has_new_blocker(cluster: &Cluster, need: &Need, waiting: &[Need]) -> bool {
    let state = cluster.state();
    let own_rank = (need.spec().priority, Reverse((need.id, need.task)));
    let blocks = |placed: &Placed, other: &Need| {
        let reservation = state.sharing().reservation((other.id, other.task));
        let takes_room = reservation.is_some_and(|one| one.nodes.contains(&placed.live.node));
        takes_room || may_claim_limit(state, other, need)
    };

    cluster.events.iter().any(|event| {
        let Event::Assigned { node, first_seq, .. } = event else { return false };
        let Some(placed) = cluster.find(*node, *first_seq) else { return false };
        let rank = (placed.spec().priority, Reverse((placed.at.run, placed.at.task)));
        let mut others = waiting.iter().filter(|other| !need.is_of((other.id, other.task)));
        rank > own_rank && others.any(|other| blocks(&placed, other))
    })
}

/// Whether a task has a guessed run time, and nothing is kept for a higher priority. If not, it may
/// wait behind another task for as long as that waits.
fn passes_by_guess(state: &State, need: &Need, waiting: &[Need]) -> bool {
    let is_kept_for = |other: &Need| {
        other.is_limited(state) || state.sharing().reservation((other.id, other.task)).is_some()
    };
    let mut higher = waiting.iter().filter(|other| other.spec().priority > need.spec().priority);
    estimate::guess(state, &need.run, (need.id, need.task)).is_some() && !higher.any(is_kept_for)
}

/// Whether another task keeps this node, or the quota or the lock that `need` would use there.
fn is_kept_for_other(cluster: &Cluster, node: &Node, need: &Need, waiting: &[Need]) -> bool {
    let state = cluster.state();
    // A gang that has reserved only some of its nodes would add a new machine to them.
    let would_reserve_it = |other: &Need| {
        state.node(node.id).is_none()
            && other.spec().priority >= need.spec().priority
            && room::has_partial_reservation(state, (other.id, other.task))
            && Held::nothing(cluster).count_on(node, other) > 0
    };

    let mut others = waiting.iter().filter(|other| !need.is_of((other.id, other.task)));
    let mut reservations = state.sharing().reservations().iter();
    others.any(|other| may_claim_limit(state, other, need) || would_reserve_it(other))
        || reservations.any(|one| one.nodes.contains(&node.id) && !need.is_of(one.task))
}

/// Whether an element would still fit if each task with a reservation had its room already. So no
/// reservation keeps more than it needs. Those that have to wait for `parent` do not count.
fn fits_beside_reservations(
    cluster: &Cluster,
    held: &Held<'_>,
    need: &Need,
    parent: Option<&Placed>,
) -> bool {
    let state = cluster.state();
    let of_parent =
        Held::by(cluster, |placed| parent.is_some_and(|one| one.attempt == placed.attempt));
    // A gang or a task on each node that can borrow the CPUs of that parent does not wait for it.
    let fits_beside_parent = |node: &Node, other: &Need| {
        let mut lenders = other.lenders(cluster);
        lenders.retain(|lender| {
            other.is_distributed() && parent.is_some_and(|one| one.attempt == lender.attempt)
        });
        of_parent.with_loans(other, &lenders).count_on(node, other) > 0
    };
    let mut held = held.clone();
    let mut open = Vec::from_iter(cluster.usable().filter(|node| !is_stopping_any(state, node)));

    for reservation in state.sharing().reservations().iter().filter(|one| !need.is_of(one.task)) {
        let (id, task) = reservation.task;
        let elements = Need::all_of(state, id, task);
        for node in reservation.nodes.iter().filter_map(|id| state.node(*id)) {
            let there = elements.iter().filter(|other| fits_beside_parent(node, other));
            let Some(other) = there.max_by_key(|other| other.each) else { continue };
            held.add(node.id, &other.run, other.each);

            // Sums do not tell what a headroom or the choice of a device leaves.
            let placement = other.spec().placement;
            let both_use_gpus = other.each[GPUS] > 0 && need.each[GPUS] > 0;
            if both_use_gpus || placement.headroom_percent > 0 || placement.by == By::Measured {
                open.retain(|one| one.id != node.id);
            }
        }
    }
    held.with_loans(need, &need.lenders(cluster)).has_room(open.into_iter(), need)
}

/// Whether a timeout of a queued element has expired, or it should fail when the cluster is full.
fn must_not_wait(cluster: &Cluster, need: &Need, queued_ms: u64) -> bool {
    let state = cluster.state();
    let spec = need.spec();
    let waited_ms = need.waited_ms(cluster.now_ms);
    let has_expired = |timeout_ms| (1..=waited_ms).contains(&timeout_ms);
    let all_answer = state.nodes().keys().all(|id| cluster.view.is_ready(*id));
    let fails = spec.placement.when_full == WhenFull::Fail
        && all_answer
        && cluster.ready().next().is_some()
        && !need.is_limited(state);
    // An element that has its own parent may have been queued later than the first of its task.
    let has_own_parent = spec.graph.parents().any(|(_, is_element_wise)| is_element_wise)
        || need.run.spec.graph.after.iter().any(model::After::is_element_wise);
    let pending_ms = if has_own_parent { cluster.now_ms - queued_ms } else { waited_ms };
    let is_overdue = (1..=pending_ms).contains(&spec.pending_timeout_ms);
    has_expired(spec.total_timeout_ms) || (need.attempts() == 0 && (fails || is_overdue))
}

/// Whether an element needs only CPUs and can borrow them all on this node, so that it takes nothing
/// that is kept.
fn borrows_all(node: &Node, need: &Need, lenders: &[Placed]) -> bool {
    let mut here = lenders.iter().filter(|lender| lender.live.node == node.id);
    need.each[room::MEMORY] == 0
        && need.each[LOCKS] == 0
        && need.spec().counted.is_empty()
        && here.any(|lender| need.each[room::CPUS] <= node.lendable_cpu_milli(lender.live.seq))
}
