//! Chooses the attempts to stop for a task of a higher priority: the fewest, and of those the youngest.
//!
//! Room that is being freed counts first, so no plan stops more for the same element. The plan keeps
//! that room until the element has it, or its victims would take it back one by one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use machine::queue::QueuedTask;
use machine::{Assigned, Demand, Shape, State, Taken};
use model::{Amounts, Attempt, GpuSet};
use proto::record::Preempt;

use super::candidate::{Candidate, allocated};
use super::candidates::Candidates;
use super::holds::Hold;
use super::ranked::Slot;

/// The most elements that room is made for at once. The next ones follow as these are placed.
pub(super) const ELEMENTS_MAX: u64 = 256;

/// An attempt that may be preempted now.
#[derive(Clone, Debug)]
struct Victim {
    attempt: Attempt,
    priority: u32,
    started_ms: u64,
    /// How many attempts end with it: more than one in a gang.
    attempts: u64,
    amounts: Amounts,
    gpus: GpuSet,
}

/// A node as it will be once the attempts that are being stopped have ended.
#[derive(Clone, Debug)]
struct Site {
    then: Taken,
    victims: Vec<Victim>,
    /// Whether the plan keeps room here.
    is_promised: bool,
}

/// The victims on one node that make room for one element; the lowest is the best.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Choice {
    attempts: u64,
    /// The start of the oldest of them.
    oldest: Reverse<u64>,
    victims: Vec<usize>,
}

/// What one plan preempts.
#[derive(Debug, Default)]
pub(super) struct Preemption {
    /// The lowest priority of what may be preempted, once it is needed.
    lowest: Option<u32>,
    sites: Option<BTreeMap<Slot, Site>>,
    /// The elements that room is made for.
    pub(super) elements: u64,
    pub(super) commands: Vec<Preempt>,
}

impl Preemption {
    /// Whether tasks of this shape may preempt anything that is placed.
    pub(super) fn applies(&mut self, state: &State, shape: &Shape) -> bool {
        let priority =
            |(run, task): &QueuedTask| Some(state.run(*run)?.spec.tasks[*task as usize].priority);
        let lowest =
            || state.sharing().preemptible().iter().filter_map(priority).min().unwrap_or(u32::MAX);
        self.elements < ELEMENTS_MAX
            && *self.lowest.get_or_insert_with(lowest) < shape.priority.0
            && state.sharing().may_preempt(&shape.owner)
    }

    /// Makes room for up to `most` elements of a task, or for all members of a gang. Returns for how
    /// many.
    pub(super) fn make_room(
        &mut self,
        candidates: &mut Candidates<'_>,
        (task, shape): (QueuedTask, &Shape),
        demand: &Demand<'_>,
        most: u64,
    ) -> u64 {
        let sites = self.sites.get_or_insert_with(|| sites(candidates));
        // Room that is reserved for a task further ahead would go to that one.
        sites.retain(|slot, site| site.is_promised || !candidates.holds.has(*slot));
        let before = shape.gang.map(|_| sites.clone());
        let choose = |slot: Slot, site: &Site| {
            let node = &candidates.nodes.candidates[slot];
            Some((site.choose(node, demand, shape.priority.0)?, node.id, slot))
        };
        let all = |sites: &BTreeMap<Slot, Site>| -> BTreeSet<_> {
            sites.iter().filter_map(|(slot, site)| choose(*slot, site)).collect()
        };
        let (mut choices, mut rooms, mut victims) = (all(sites), Vec::new(), Vec::new());
        let is_alone = shape.gang.is_some_and(|gang| !gang.share_nodes);
        while (rooms.len() as u64) < most
            && let Some((choice, _, slot)) = choices.pop_first()
        {
            if is_alone && rooms.contains(&slot) {
                continue;
            }
            let stopped = stop(sites, slot, &choice.victims);
            sites.entry(slot).and_modify(|site| {
                _ = site.then.add(&candidates.nodes.candidates[slot].node, demand, 1)
            });
            rooms.push(slot);
            match choice.attempts > stopped.len() as u64 {
                true => choices = all(sites),
                false => choices.extend(choose(slot, &sites[&slot])),
            }
            victims.extend(stopped);
        }
        if let Some(before) = before.filter(|_| (rooms.len() as u64) < most) {
            *sites = before;
            return 0;
        }
        for (slot, site) in sites.iter_mut().filter(|(slot, _)| rooms.contains(slot)) {
            site.is_promised = true;
            let hold =
                Hold { until_ms: candidates.now_ms, recedes: false, then: site.then.clone() };
            candidates.holds.add(*slot, hold);
        }
        if !victims.is_empty() {
            let victims = victims.into_iter().map(Into::into).collect();
            self.commands.push(Preempt { run: task.0.0, task: task.1, victims });
        }
        self.elements += rooms.len() as u64;
        rooms.len() as u64
    }
}

/// Removes victims from their node, and the other members of their gangs from all nodes.
fn stop(sites: &mut BTreeMap<Slot, Site>, slot: Slot, chosen: &[usize]) -> Vec<Attempt> {
    let chosen: Vec<Victim> = chosen.iter().map(|at| sites[&slot].victims[*at].clone()).collect();
    let task_of = |victim: &Victim| (victim.attempt.element.run, victim.attempt.element.task);
    let stops = |other: &mut Victim| {
        let is_with = |one: &Victim| one.attempts > 1 && task_of(one) == task_of(other);
        chosen.iter().any(|one| one.attempt == other.attempt || is_with(one))
    };
    let has_gangs = chosen.iter().any(|victim| victim.attempts > 1);
    for (_, site) in sites.range_mut(if has_gangs { 0..=Slot::MAX } else { slot..=slot }) {
        site.victims
            .extract_if(.., stops)
            .for_each(|gone| site.then.remove(&gone.amounts, gone.gpus));
    }
    chosen.iter().map(|victim| victim.attempt).collect()
}

/// The nodes on which nothing waits: prefetched elements would get the room first.
fn sites(candidates: &Candidates<'_>) -> BTreeMap<Slot, Site> {
    let site = |node: &Candidate| {
        let mut site = Site { then: node.taken.clone(), victims: Vec::new(), is_promised: false };
        allocated(&node.node).for_each(|at| _ = site.add(candidates, at));
        site
    };
    let nodes = candidates.all().filter(|(_, node)| node.prefetched == 0);
    nodes.map(|(slot, node)| (slot, site(node))).collect()
}

impl Site {
    fn add(&mut self, candidates: &Candidates<'_>, at: &Assigned) -> Option<()> {
        let (state, run) = (candidates.state, candidates.state.run(at.run)?);
        let spec = &run.spec.tasks[at.task as usize];
        let live = run.tasks[at.task as usize].live.get(&at.ordinal)?;
        let amounts = Amounts { resources: at.own(), counted: at.counted.clone() };
        if live.is_being_ended() {
            self.then.remove(&amounts, at.gpus);
        }
        // The machine checks it by the time of the state.
        let from_ms = state.preemptible_from_ms(spec, live)?;
        if from_ms > state.time_ms() {
            candidates.holds.plan_again(from_ms);
            return None;
        }
        // The children of a task keep the CPUs that they have borrowed from it.
        let has_children = run.graph.as_ref().is_some_and(|graph| {
            graph.children.live_of(at.task, at.ordinal..=at.ordinal).next().is_some()
        });
        let victim = Victim {
            attempt: run.attempt(at.run, at.task, at.ordinal, live.number),
            priority: spec.priority,
            started_ms: live.started_ms(state.time_ms())?,
            attempts: spec.at_once(),
            amounts,
            gpus: at.gpus,
        };
        self.victims.extend((!has_children).then_some(victim));
        Some(())
    }

    /// The best victims of a lower priority that make room for one element, if any do.
    fn choose(&self, node: &Candidate, demand: &Demand<'_>, priority: u32) -> Option<Choice> {
        let fits = |chosen: &mut dyn Iterator<Item = &usize>| {
            let mut taken = self.then.clone();
            chosen.for_each(|at| taken.remove(&self.victims[*at].amounts, self.victims[*at].gpus));
            node.room_with(&taken).fit(demand, 1).is_ok()
        };
        let mut rest: Vec<usize> =
            (0..self.victims.len()).filter(|at| self.victims[*at].priority < priority).collect();
        fits(&mut rest.iter()).then_some(())?;
        rest.sort_by_key(|at| (self.victims[*at].attempts, Reverse(self.victims[*at].started_ms)));
        let mut chosen: Vec<usize> = Vec::new();
        while !fits(&mut chosen.iter()) {
            // The youngest that is enough, or else the one that frees the most of what is needed.
            let enough = rest.iter().position(|at| fits(&mut chosen.iter().chain([at])));
            let largest =
                || (0..rest.len()).min_by_key(|at| Reverse(self.victims[rest[*at]].frees(demand)));
            chosen.push(rest.remove(enough.or_else(largest)?));
        }
        for at in (0..chosen.len()).rev() {
            if fits(&mut chosen[..at].iter().chain(&chosen[at + 1..])) {
                chosen.remove(at);
            }
        }
        let victims = || chosen.iter().map(|at| &self.victims[*at]);
        let oldest = Reverse(victims().map(|victim| victim.started_ms).min().unwrap_or(u64::MAX));
        Some(Choice {
            attempts: victims().map(|victim| victim.attempts).sum(),
            oldest,
            victims: chosen,
        })
    }
}

impl Victim {
    /// The sum of the parts of each wanted resource that it frees, in thousandths.
    fn frees(&self, demand: &Demand<'_>) -> u128 {
        let (has, wants) = (&self.amounts, demand.wants);
        let counted = demand.counted().iter().map(|(name, wanted)| (has.counted.get(name), wanted));
        let own = [
            (has.resources.cpu_milli, wants.cpu_milli),
            (has.resources.memory_bytes, wants.memory_bytes),
        ];
        let part = |(has, wanted): (u64, u64)| {
            (u128::from(has.min(wanted)) * 1000).checked_div(wanted.into())
        };
        own.into_iter().chain(counted).filter_map(part).sum()
    }
}
