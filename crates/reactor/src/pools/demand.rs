//! How many machines the queued work needs.
//!
//! The elements that could be placed now are packed, first fit, into the free room of the nodes,
//! then into the machines that are starting, then into new ones. It is an estimate: the planner
//! chooses nodes by its own rules, and what is left over then is counted again.

use std::collections::{BTreeMap, BTreeSet};

use machine::queue::QueuedTask;
use machine::{Demand, Locks, Node, NodeLimits, Pool, Room, State, Taken};
use model::{Amounts, NodeId, RunId, WhenFull};

/// The most shapes and tasks that one estimate examines. The rest counts once these are placed.
const SHAPES_MAX: usize = 1_000;
const TASKS_MAX: usize = 10_000;
/// The most elements of a task that are examined for a raised limit of memory.
const RAISED_MAX: usize = 1_000;

/// What a pool could add to the nodes.
#[derive(Clone)]
pub(super) struct Supply<'a> {
    pub(super) pool: &'a Pool,
    /// Its machines that have not joined yet.
    pub(super) starting: u64,
    /// How many more it may start now.
    pub(super) allowed: u64,
    /// Those of its nodes that are empty, with what they have reported.
    pub(super) empty: Vec<(&'a Node, NodeLimits)>,
}

/// What the queued work needs.
#[derive(Debug, Default)]
pub(super) struct Needs<'a> {
    /// The number of new machines, by pool.
    pub(super) new: BTreeMap<&'a str, u64>,
    /// The nodes that would get some of it.
    pub(super) nodes: BTreeSet<NodeId>,
}

/// A node or a future machine, with what has been packed into it.
#[derive(Clone)]
struct Bin<'a> {
    node: &'a Node,
    limits: NodeLimits,
    taken: Taken,
    is_needed: bool,
}

impl<'a> Bin<'a> {
    fn new(node: &'a Node, limits: NodeLimits) -> Bin<'a> {
        Bin { node, limits, taken: Taken::of(node), is_needed: false }
    }

    /// Takes as many of `most` elements as fit, and returns their number.
    fn take(&mut self, demand: &Demand<'_>, most: u64) -> u64 {
        let count = self.taken.room(self.node, self.limits).fit(demand, most).unwrap_or(0);
        self.taken.add(self.node, demand, count);
        self.is_needed |= count > 0;
        count
    }
}

struct Packing<'a> {
    state: &'a State,
    bins: Vec<Bin<'a>>,
    supplies: Vec<Supply<'a>>,
    locks: Locks,
    /// What the owners with a quota hold, with what has been packed.
    held: BTreeMap<String, Amounts>,
    /// How many more elements of the runs with a limit may be placed.
    room_in_runs: BTreeMap<RunId, u64>,
    new: BTreeMap<&'a str, u64>,
}

/// `nodes` are those that take work. The first of `supplies` that suits a task is used first.
pub(super) fn needs<'a>(
    state: &'a State,
    nodes: impl Iterator<Item = (&'a Node, NodeLimits)>,
    supplies: Vec<Supply<'a>>,
) -> Needs<'a> {
    if state.queue().is_empty() {
        return Needs::default();
    }
    let mut bins: Vec<Bin<'a>> = nodes.map(|(node, limits)| Bin::new(node, limits)).collect();
    // Those that work already come first, so that a trickle of tasks keeps no idle machine.
    bins.sort_by_key(|bin| bin.taken.running == 0);
    let real = bins.len();
    for supply in &supplies {
        let machine = |_| Bin::new(&supply.pool.template, NodeLimits::default());
        bins.extend((0..supply.starting).map(machine));
    }
    let (locks, room_in_runs, new) = (state.locks().clone(), BTreeMap::new(), BTreeMap::new());
    let mut packing =
        Packing { state, bins, supplies, locks, held: BTreeMap::new(), room_in_runs, new };
    let mut tasks_left = TASKS_MAX;
    let suits_a_pool = |demand: &Demand<'_>| {
        state.pools().open().any(|pool| Room::empty(&pool.template).fit(demand, 1).is_ok())
    };
    let shapes = state.queue().shapes().map(|(shape, tasks)| (Demand::of(shape), tasks));
    let waiting = shapes.filter(|(demand, _)| demand.placement.when_full == WhenFull::Wait);
    for (demand, tasks) in waiting.take(SHAPES_MAX).filter(|(demand, _)| suits_a_pool(demand)) {
        let mut first_bin = 0;
        for task in tasks.iter().take(tasks_left) {
            tasks_left -= 1;
            if !packing.pack_task(*task, demand, &mut first_bin) {
                break;
            }
        }
    }
    let needed = packing.bins[..real].iter().filter(|bin| bin.is_needed);
    Needs { nodes: needed.map(|bin| bin.node.id).collect(), new: packing.new }
}

impl Packing<'_> {
    /// Returns whether more tasks of the same shape may fit.
    fn pack_task(&mut self, (id, at): QueuedTask, demand: Demand<'_>, first: &mut usize) -> bool {
        let Some(run) = self.state.run(id) else { return true };
        let (task, spec) = (&run.tasks[at as usize], &run.spec.tasks[at as usize]);
        let unlocked = self.locks.fit_count(&spec.locks);
        let room_in_run = self.room_in_runs.entry(id).or_insert_with(|| run.parallel_left());
        let parallel = task.parallel_left(spec.indices().parallel_max());
        let mut count = task.queued.len().min(parallel).min(unlocked).min(*room_in_run);
        let (owner, sharing) = (&run.spec.owner, self.state.sharing());
        if let Some(quota) = sharing.quota(owner) {
            let held = self.held.entry(owner.clone()).or_insert_with(|| sharing.held(owner));
            count = count.min(quota.fit_count(held, &spec.amounts()).unwrap_or(0));
            held.add(&spec.amounts().times(count));
        }
        *room_in_run -= count;
        self.locks.take(&spec.locks, count);
        if let Some(gang) = spec.gang {
            return count == spec.at_once() && self.pack_gang(&demand, count, gang.per_node_max());
        }
        for (ordinal, retry) in task.retry_state.iter().take(RAISED_MAX) {
            if count > 0 && retry.raised_memory_bytes > 0 && task.queued.contains(*ordinal) {
                self.pack(&demand.raised(spec, retry.raised_memory_bytes), 1, &mut 0);
                count -= 1;
            }
        }
        self.pack(&demand, count, first) && unlocked > 0
    }

    /// Returns whether all elements fit. The bins before `first` have no room for this demand.
    fn pack(&mut self, demand: &Demand<'_>, mut count: u64, first: &mut usize) -> bool {
        while count > 0 {
            if *first == self.bins.len() && !self.add_machine(demand) {
                return false;
            }
            count -= self.bins[*first].take(demand, count);
            *first += usize::from(count > 0);
        }
        true
    }

    /// Returns whether all members fit. Otherwise no machine is started for them, since it would idle.
    fn pack_gang(&mut self, demand: &Demand<'_>, mut count: u64, per_node: u64) -> bool {
        let before = (self.bins.clone(), self.supplies.clone(), self.new.clone());
        let mut at = 0;
        while count > 0 {
            if at == self.bins.len() && !self.add_machine(demand) {
                (self.bins, self.supplies, self.new) = before;
                return false;
            }
            count -= self.bins[at].take(demand, count.min(per_node));
            at += 1;
        }
        true
    }

    fn add_machine(&mut self, demand: &Demand<'_>) -> bool {
        // What a real machine of the pool cannot take, such as a limit that it cannot enforce, more
        // of them could not take either.
        let suits = |supply: &&mut Supply<'_>| {
            supply.allowed > 0
                && Room::empty(&supply.pool.template).fit(demand, 1).is_ok()
                && (supply.empty.is_empty()
                    || supply
                        .empty
                        .iter()
                        .any(|(node, limits)| Room::now(node, *limits).fit(demand, 1).is_ok()))
        };
        let Some(supply) = self.supplies.iter_mut().find(suits) else { return false };
        supply.allowed -= 1;
        *self.new.entry(&supply.pool.spec.name).or_default() += 1;
        self.bins.push(Bin::new(&supply.pool.template, NodeLimits::default()));
        true
    }
}
