//! Decides, on the leader, which machines of pools to start and to end, and what to ask their
//! providers.
//!
//! Whatever must outlast a leader is in the state. A [`Scaler`] only remembers what it has seen and
//! asked in one term, so a new one knows less and therefore waits longer, but never does more.
//! It must never ask a provider for a machine that is not committed.

mod calls;
mod lifecycle;
mod pause;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::NodeId;
use model::pool::{CallError, Listed};
use proto::record::command::Kind;
use state_machine::{Node, Pool, State};

use crate::Now;
use crate::clocks::ClusterClock;
use crate::control::Connections;
use crate::placement::{self, NodeAvailability, PlacementInput, Supply};
pub use pause::{Pause, pause};
use watch::Watch;

/// How long a new leader expects nodes to connect, before it starts machines in their place.
const RECONNECT_MS: u64 = 10_000;

/// What the leader has to do.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Make join tokens for this many machines, and commit `StartMachines`.
    Grow(u64),
    /// Commit this command.
    Commit(Kind),
    /// Call the provider, and pass the result to [`Scaler::answered`].
    Call(Call),
}

/// A call to a provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    /// List the machines of the pool.
    List,
    /// Start the machine with this id, unless that has been done.
    Start(String),
    /// Stop the machine with this id, if there is one.
    Stop(String),
}

/// The result of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The machines. The next state has to include all that was committed when they were listed,
    /// or the machines of a later leader would be taken for strays.
    Listed(Vec<Listed>),
    /// The provider has the machine, under this name of its own.
    Started(String),
    /// The machine is stopped, or being stopped.
    Stopped,
}

/// The decisions of one leader about all pools.
#[derive(Debug)]
pub struct Scaler {
    since_ms: u64,
    /// Timeouts and pauses count by the cluster's time, so that a jump of the clock ends no machine.
    clock: ClusterClock,
    watches: BTreeMap<String, Watch>,
    with_output: BTreeSet<NodeId>,
}

/// What a decision is based on.
#[derive(Clone, Copy)]
struct Facts<'a> {
    state: &'a State,
    connections: &'a Connections,
    /// The nodes whose output is still being copied.
    with_output: &'a BTreeSet<NodeId>,
    now: Now,
}

impl Facts<'_> {
    fn is_ready(&self, node: &Node) -> bool {
        self.connections
            .get(&node.id)
            .is_some_and(|connection| connection.answers(node.has_driver()))
    }

    fn incarnation(&self) -> u16 {
        self.state.cluster().map_or(0, |cluster| cluster.incarnation)
    }
}

/// The number of its machines that are on their way to take work.
pub fn starting(state: &State, pool: &Pool) -> u64 {
    let machines = pool.machines.values().filter(|machine| machine.ending.is_none());
    machines.filter(|machine| machine.node.and_then(|id| state.node(id)).is_none()).count() as u64
}

fn limits(connections: &Connections, node: &Node) -> state_machine::NodeLimits {
    connections.get(&node.id).map(|connection| connection.limits).unwrap_or_default()
}

/// What the pools could add, in the order in which they grow. `allowed` is how many machines one may start.
pub fn supplies(
    state: &State,
    connections: &Connections,
    allowed: impl Fn(&Pool) -> u64,
) -> Vec<Supply> {
    let supply = |pool: &Pool| {
        let nodes = pool.machines.values().filter_map(|machine| state.nodes().get(&machine.node?));
        // A machine that lacks one of its GPUs tells nothing about what a new machine could run.
        let whole = nodes.filter(|node| node.missing_gpus.0 == 0 && node.drained_gpus.is_empty());
        let empty = whole.filter(|node| node.takes_work() && node.assigned.is_empty());
        Supply {
            pool: pool.spec.name.clone(),
            template: pool.template.clone(),
            starting: starting(state, pool),
            allowed: allowed(pool),
            empty: empty.map(|node| (node.clone(), limits(connections, node))).collect(),
        }
    };
    let mut supplies: Vec<Supply> = state.pools().iter().map(supply).collect();
    // The smallest machine is likely the cheapest, and one without GPUs all the more.
    supplies.sort_by_key(|supply| (!supply.template.counted.is_empty(), supply.template.capacity));
    supplies
}

impl Scaler {
    /// For a node that leads from now on.
    pub fn new(now: Now) -> Scaler {
        Scaler {
            since_ms: now.steady_ms,
            clock: ClusterClock::default(),
            watches: BTreeMap::new(),
            with_output: BTreeSet::new(),
        }
    }

    /// Takes the nodes whose output is still being copied. Their machines are not stopped yet.
    pub fn wait_for_output(&mut self, nodes: BTreeSet<NodeId>) {
        self.with_output = nodes;
    }

    /// The next steps, each with its pool. The state has to include the commands of the last ones.
    pub fn decide(
        &mut self,
        state: &State,
        connections: &Connections,
        now: Now,
    ) -> Vec<(Arc<proto::job::Pool>, Step)> {
        let now = Now { unix_ms: self.clock.stamp(now, state), ..now };
        let facts = Facts { state, connections, with_output: &self.with_output, now };

        let is_same = |pool: &Pool, watch: &Watch| pool.spec.provider == watch.provider;
        self.watches
            .retain(|name, watch| state.pools().get(name).is_some_and(|p| is_same(p, watch)));
        for pool in state.pools().iter() {
            let watch = self.watches.entry(pool.spec.name.clone());
            watch.or_insert_with(|| Watch::new(pool, now)).follow(pool, facts);
        }

        // The trial plan examines every node, so a cluster without pools skips it.
        if state.pools().is_empty() {
            return Vec::new();
        }
        let allowed = |pool: &Pool| self.watches[&pool.spec.name].allowed(pool, facts);
        let supplies = supplies(state, connections, allowed);
        let needs = placement::needs(state, &self.placement_input(facts), supplies);

        let mut steps = Vec::new();
        for (pool, watch) in state.pools().iter().zip(self.watches.values_mut()) {
            let of_pool = watch.steps(pool, facts, &needs);
            steps.extend(of_pool.into_iter().map(|step| (pool.spec.clone(), step)));
        }
        steps
    }

    /// Builds the input for the trial plan, from the nodes that are connected or expected to connect.
    fn placement_input(&self, facts: Facts<'_>) -> PlacementInput {
        let is_new_leader = facts.now.steady_ms < self.since_ms + RECONNECT_MS;
        let is_expected =
            |node: &Node| is_new_leader || node.labels.contains_key(model::pool::LABEL);

        let mut input = PlacementInput { now_ms: facts.now.unix_ms, ..Default::default() };
        for node in facts.state.nodes().values() {
            if node.takes_work() && (facts.is_ready(node) || is_expected(node)) {
                let limits = limits(facts.connections, node);
                input
                    .nodes
                    .insert(node.id, NodeAvailability { prefetched: 0, has_offer: true, limits });
            }
        }
        input
    }

    /// Takes the result of a call.
    pub fn answered(
        &mut self,
        pool: &proto::job::Pool,
        call: &Call,
        result: Result<Reply, CallError>,
        now: Now,
    ) {
        let watch = self.watches.get_mut(&pool.name);
        if let Some(watch) = watch.filter(|watch| watch.provider == pool.provider) {
            watch.answered(call, result, now.steady_ms);
        }
    }

    /// Takes the reason why a step for a pool could not be committed, to show it to users.
    pub fn refused(&mut self, pool: &str, why: String, now: Now) {
        if let Some(watch) = self.watches.get_mut(pool) {
            watch.refusal = Some((why, now.steady_ms));
        }
    }
}
