//! Nodes that have gone, such as the machines of a pool. History has only what ran on them.
//!
//! Each is as large as the most that it has run at once. It comes when it first had work, and goes when
//! the jobs that really ran on it have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use model::{Amounts, NodeId, NodeSelection};
use reactor::placement::{NodeAvailability, PlacementInput};

use crate::{Job, Node, Workload};

/// What has run on each of them, and when.
#[derive(Debug, Default)]
pub(crate) struct Uses(BTreeMap<String, Vec<(Range<u64>, Amounts)>>);

impl Uses {
    /// `nodes` has the name for each element, or member of a gang, that ran on such a node.
    pub(crate) fn add(&mut self, job: &mut Job, nodes: BTreeMap<u32, String>) {
        job.gone_nodes = Vec::from_iter(BTreeSet::from_iter(nodes.values().cloned()));
        // Their labels are not known any more.
        let count = job.task.at_once().max(job.run_ms.len() as u64);
        if nodes.len() as u64 == count && !job.task.nodes.constraints.is_empty() {
            job.task.nodes =
                Some(NodeSelection { names: job.gone_nodes.clone(), ..NodeSelection::default() })
                    .into();
        }
        for (at, name) in nodes {
            let time = job.real_time((at as usize).min(job.run_ms.len() - 1));
            self.0.entry(name).or_default().push((time, job.task.amounts()));
        }
    }

    pub(crate) fn nodes(self) -> impl Iterator<Item = Node> {
        self.0.into_iter().map(|(name, uses)| {
            let mut changes: Vec<_> = uses
                .iter()
                .flat_map(|(time, amounts)| {
                    [(time.start, true, amounts), (time.end.max(time.start + 1), false, amounts)]
                })
                .collect();
            changes.sort_by_key(|(at_ms, is_start, _)| (*at_ms, *is_start));
            let mut now = Amounts::default();
            let mut capacity = Amounts::default();
            for (_, is_start, amounts) in &changes {
                if *is_start {
                    now.add(amounts);
                    raise(&mut capacity, &now);
                } else {
                    now.resources.sub(amounts.resources);
                    now.counted.sub(&amounts.counted);
                }
            }
            let stay = changes.first().zip(changes.last()).map(|(first, last)| first.0..last.0);
            Node { name, capacity, labels: Vec::new(), stay }
        })
    }
}

/// Raises each amount to at least that in `least`.
fn raise(amounts: &mut Amounts, least: &Amounts) {
    let mut lacking = least.clone();
    lacking.resources = least.resources.beyond(amounts.resources);
    lacking.counted.sub(&amounts.counted);
    amounts.add(&lacking);
}

/// One of them in a simulation.
struct Visit {
    cpu_milli: u64,
    time: Range<u64>,
    /// The jobs that it stays for.
    jobs: usize,
}

/// Lets them come and go in a simulation.
pub(crate) struct Visits<'a> {
    ids: BTreeMap<&'a str, NodeId>,
    all: BTreeMap<NodeId, Visit>,
    /// Those that come or go, by their time.
    changes: BTreeSet<(u64, NodeId)>,
}

impl<'a> Visits<'a> {
    pub(crate) fn new(workload: &'a Workload, ids: &[NodeId]) -> Visits<'a> {
        let mut visits =
            Visits { ids: BTreeMap::new(), all: BTreeMap::new(), changes: BTreeSet::new() };
        for (node, id) in workload.nodes.iter().zip(ids) {
            let Some(Range { start, .. }) = node.stay else { continue };
            visits.ids.insert(&node.name, *id);
            visits.all.insert(
                *id,
                Visit { cpu_milli: node.capacity.resources.cpu_milli, time: start..start, jobs: 0 },
            );
            visits.changes.insert((start, *id));
        }
        for id in workload
            .jobs
            .iter()
            .flat_map(|job| &job.gone_nodes)
            .filter_map(|name| visits.ids.get(&**name))
        {
            visits.all.entry(*id).and_modify(|visit| visit.jobs += 1);
        }
        visits
    }

    pub(crate) fn contains(&self, node: NodeId) -> bool {
        self.all.contains_key(&node)
    }

    pub(crate) fn next_ms(&self) -> Option<u64> {
        self.changes.first().map(|(at_ms, _)| *at_ms)
    }

    /// Notes that an attempt has ended on a node.
    pub(crate) fn used_until(&mut self, node: NodeId, now_ms: u64) {
        self.all.entry(node).and_modify(|visit| visit.time.end = now_ms);
    }

    pub(crate) fn job_ended(&mut self, job: &Job, now_ms: u64) {
        for id in job.gone_nodes.iter().filter_map(|name| self.ids.get(&**name)) {
            let Some(visit) = self.all.get_mut(id) else { continue };
            visit.jobs -= 1;
            visit.time.end = now_ms.max(visit.time.start);
            if visit.jobs == 0 {
                self.changes.insert((now_ms, *id));
            }
        }
    }

    /// Gives the planner those that are there now.
    pub(crate) fn update(&mut self, input: &mut PlacementInput, now_ms: u64) {
        while self.next_ms().is_some_and(|at_ms| at_ms <= now_ms) {
            let Some((_, id)) = self.changes.pop_first() else { break };
            match self.all[&id].jobs {
                0 => input.nodes.remove(&id),
                _ => input.nodes.insert(
                    id,
                    NodeAvailability { has_offer: true, ..NodeAvailability::default() },
                ),
            };
        }
    }

    /// The CPUs that they have had, in thousandths times milliseconds.
    pub(crate) fn cpu_ms(&self) -> f64 {
        self.all
            .values()
            .map(|visit| visit.cpu_milli as f64 * (visit.time.end - visit.time.start) as f64)
            .sum()
    }
}
