//! When and where a task that waits could start: on the nodes, and with machines that pools could add.

use std::collections::BTreeMap;

use model::NodeId;
use state_machine::sharing::Reservation;
use state_machine::{Demand, Room, State};

use crate::placement::capacity::candidates::Candidates;
use crate::placement::forecast::node::Forecast;
use crate::placement::nodes::candidate::Candidate;
use crate::placement::nodes::ranked::Slot;
use crate::placement::place::draft::Picks;
use crate::placement::request::Request;

/// The next element of a task that cannot start, or its whole gang.
#[derive(Clone, Copy)]
pub(crate) struct Waiter<'a> {
    pub(crate) request: Request<'a>,
    /// The node of its parent, and the CPUs that it could borrow there.
    loan: Option<(NodeId, u64)>,
    /// It may preempt what is below this priority.
    pub(crate) preempts_below: u32,
}

/// Room for one element.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Opening {
    pub(crate) at_ms: u64,
    pub(crate) is_guess: bool,
    pub(crate) node: NodeId,
    pub(crate) slot: Slot,
    pub(crate) latest_ms: Option<u64>,
}

/// The nodes that could take a task.
pub(crate) struct Openings<'p, 'a> {
    pub(crate) forecasts: BTreeMap<Slot, Forecast<'p, 'a>>,
    /// The earliest first.
    pub(crate) all: Vec<Opening>,
}

impl<'a> Waiter<'a> {
    pub(crate) fn new(
        state: &State,
        request: Request<'a>,
        loan: Option<(NodeId, u64)>,
    ) -> Waiter<'a> {
        let may_preempt = !state.sharing().preemptible().is_empty()
            && state.sharing().may_preempt(&request.shape.owner);
        // What it could borrow on a node that is too small for it is of no use.
        let fits = |node| Room::empty(node).fit(&request.demand, 1).is_ok();
        Waiter {
            request,
            loan: loan.filter(|(lender, _)| state.node(*lender).is_some_and(fits)),
            preempts_below: if may_preempt { request.shape.priority.0 } else { 0 },
        }
    }

    /// The least that it needs of its quota.
    pub(crate) fn least(&self) -> Request<'a> {
        self.request.borrowing(self.loan.map_or(0, |(_, cpu_milli)| cpu_milli))
    }

    /// The node of its parent, and what it needs there if it borrows.
    pub(crate) fn beside_parent(&self) -> Option<(NodeId, Request<'a>)> {
        let least = self.least();
        let (node, _) = self.loan?;
        Some((node, Request { demand: least.demand.on(node), ..least }))
    }

    /// Whether its quota allows it only with the CPUs of its parent, and so only on that one's node.
    pub(crate) fn needs_loan(&self, picks: &mut Picks<'a>) -> bool {
        self.least().demand != self.request.demand && picks.allowed(&self.request) == 0
    }

    pub(crate) fn demand_on(&self, node: NodeId) -> Demand<'a> {
        let borrows = self.loan.is_some_and(|(lender, _)| lender == node);
        if borrows { self.least().demand } else { self.request.demand }
    }

    pub(crate) fn per_node_max(&self) -> u64 {
        self.request.shape.gang.map_or(1, |gang| gang.per_node_max())
    }

    /// Whether it would fit on a node that runs nothing.
    pub(crate) fn could_use(&self, node: &Candidate) -> bool {
        node.empty_room().fit(&self.request.demand, 1).is_ok()
    }

    /// Its reservation, unless that ends with an element which the plan has placed.
    pub(crate) fn stored(&self, picks: &Picks<'a>) -> Option<&'a Reservation> {
        let task = self.request.queued();
        picks
            .state
            .sharing()
            .reservation(task)
            .filter(|_| picks.placed(task) == 0 || self.request.is_raised())
    }

    /// For how long its task has been ready to run, in milliseconds.
    pub(crate) fn waited_ms(&self, candidates: &Candidates<'_>) -> u64 {
        let ready_ms =
            candidates.state.run(self.request.run).and_then(|run| run.ready_ms(self.request.task));
        ready_ms.map_or(0, |ready_ms| candidates.now_ms.saturating_sub(ready_ms))
    }

    /// How many of its elements would fit at once on the nodes if they ran nothing.
    pub(crate) fn room_on_nodes(&self, candidates: &Candidates<'_>, enough: u64) -> u64 {
        let none = state_machine::Taken::default();
        let mut count = 0;
        for (_, node) in candidates.all() {
            count +=
                node.room_with(&none).fit(&self.request.demand, self.per_node_max()).unwrap_or(0);
            if count >= enough {
                break;
            }
        }
        count
    }

    /// Whether it cannot start without nodes that are neither connected nor lost, and could with them.
    pub(crate) fn needs_absent_nodes(&self, candidates: &Candidates<'_>) -> bool {
        if candidates.nodes.all_connected() {
            return false;
        }
        let count = self.request.shape.at_once();
        // A node without a lease is never lost, so the wait for it might not end.
        let nodes = candidates.state.nodes().values().filter(|node| node.lease_ms > 0);
        let absent =
            nodes.filter(|node| node.takes_work() && candidates.nodes.slot(node.id).is_none());
        let room = absent.filter_map(|node| {
            Room::empty(node).fit(&self.request.demand, self.per_node_max()).ok()
        });
        let lacking = count.saturating_sub(self.room_on_nodes(candidates, count));
        lacking > 0 && room.sum::<u64>() >= lacking
    }

    /// How many would fit on the machines that have not joined, or that pools could still start. With `is_soon`,
    /// only pools count whose last start has not failed.
    pub(crate) fn room_in_pools(&self, state: &State, is_soon: bool) -> u64 {
        let pools = state
            .pools()
            .open()
            .filter(|pool| !is_soon || pool.problem.is_empty() && pool.failures.count == 0);
        let room = |pool: &state_machine::Pool| {
            let each =
                Room::empty(&pool.template).fit(&self.request.demand, self.per_node_max()).ok()?;
            let nodes = pool.machines.values().filter_map(|machine| state.node(machine.node?));
            let joined = nodes.filter(|node| is_soon || node.takes_work()).count() as u64;
            Some(each * u64::from(pool.spec.max).saturating_sub(joined))
        };
        pools.filter_map(room).sum()
    }
}

impl<'p, 'a> Openings<'p, 'a> {
    pub(crate) fn of(
        candidates: &'p Candidates<'a>,
        waiter: &Waiter<'a>,
        only_parent: bool,
    ) -> Openings<'p, 'a> {
        let mut found = Openings { forecasts: BTreeMap::new(), all: Vec::new() };
        let may_use = |node: &Candidate| {
            !only_parent || waiter.loan.is_some_and(|(lender, _)| lender == node.id)
        };
        for (slot, node) in
            candidates.all().filter(|(_, node)| may_use(node) && waiter.could_use(node))
        {
            let forecast =
                Forecast::new(candidates, slot, waiter.demand_on(node.id), waiter.preempts_below);
            found.all.extend(forecast.openings(waiter.per_node_max()).into_iter().map(|one| {
                Opening {
                    at_ms: one.at_ms,
                    is_guess: !one.is_firm,
                    node: node.id,
                    slot,
                    latest_ms: one.latest_ms,
                }
            }));
            found.forecasts.insert(slot, forecast);
        }
        found.all.sort_unstable();
        found
    }

    /// Of the openings up to the time when there are enough, those that come last: the others are idle
    /// for longer, and so are of more use to other tasks.
    pub(crate) fn earliest(&self, count: usize) -> Option<Vec<Opening>> {
        let last = self.all.get(count.checked_sub(1)?)?;
        let end = self
            .all
            .partition_point(|other| (other.at_ms, other.is_guess) <= (last.at_ms, last.is_guess));
        Some(self.all[end - count..end].to_vec())
    }

    /// The first openings on these nodes, and as many others as it takes. Those up to `first_ms` go before all.
    pub(crate) fn on(&self, nodes: &[NodeId], count: usize, first_ms: u64) -> Vec<Opening> {
        let mut wanted: BTreeMap<NodeId, usize> = BTreeMap::new();
        nodes.iter().for_each(|node| *wanted.entry(*node).or_default() += 1);
        let mut takes = |opening: &Opening| {
            wanted.get_mut(&opening.node).filter(|left| **left > 0).map(|left| *left -= 1).is_some()
        };
        let mut all: Vec<_> =
            self.all.iter().map(|one| (one.at_ms > first_ms, !takes(one), *one)).collect();
        all.sort_unstable();
        all.into_iter().take(count).map(|(.., opening)| opening).collect()
    }
}

/// When all of them are there, and whether only timeouts are to pass.
pub(crate) fn start(openings: &[Opening]) -> (u64, bool) {
    let at_ms = openings.iter().map(|opening| opening.at_ms).max().unwrap_or(0);
    (at_ms, openings.iter().all(|opening| !opening.is_guess))
}

/// How many are on each node, in the order of the ids.
pub(crate) fn by_node(openings: &[Opening]) -> Vec<(Slot, u64)> {
    let mut counts = BTreeMap::new();
    openings.iter().for_each(|one| *counts.entry((one.node, one.slot)).or_default() += 1);
    counts.into_iter().map(|((_, slot), count)| (slot, count)).collect()
}
