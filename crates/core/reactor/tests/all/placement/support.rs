//! Helpers to build a state, make plans for it and inspect them.

use std::collections::BTreeMap;

use model::{ArraySpec, JobSpec, NodeId, Placement, Resources, RunId, TaskSpec, level};
use proto::record::{self, Batch, Command, Header, command::Kind};
use reactor::placement::{PlacementInput, Plan};
use state_machine::{Event, State};

pub(crate) const NOW_MS: u64 = 1_000;

#[derive(Clone, Debug)]
pub(crate) struct Task {
    pub(crate) elements: u32,
    pub(crate) cpu: u64,
    pub(crate) memory: u64,
    pub(crate) priority: u32,
    pub(crate) parallel_max: u32,
    pub(crate) placement: Placement,
}

impl Task {
    /// Elements that reserve `cpu` CPUs each, with a placement as on the command line.
    pub(crate) fn of(elements: u32, cpu: u64, placement: &str) -> Task {
        let placement = Placement::parse(placement).expect("it is a policy");
        Task { elements, cpu, memory: 0, priority: 50, parallel_max: 0, placement }
    }

    pub(crate) fn wants(&self) -> Resources {
        Resources { cpu_milli: self.cpu, memory_bytes: self.memory }
    }
}

pub(crate) fn node_id(node: usize) -> NodeId {
    NodeId::from_bytes(&[node as u8 + 1; 16]).expect("16 bytes are an id")
}

pub(crate) fn apply(state: &mut State, time_ms: u64, kind: Kind) -> Vec<Event> {
    let incarnation = state.cluster().map_or(0, |cluster| cluster.incarnation.into());
    let header = Some(Header { level: level::HIGHEST, incarnation, time_ms, ..Default::default() });
    let batch = Batch { header, commands: vec![Command { kind: Some(kind) }] };
    state.apply(state.applied() + 1, (0, 0), &batch).events
}

/// A cluster with one node for each pair of CPUs and memory.
pub(crate) fn cluster(nodes: &[(u64, u64)]) -> State {
    let mut state = State::new();
    let found = record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 };
    apply(&mut state, NOW_MS, Kind::CreateCluster(found));
    for (at, (cpu_milli, memory_bytes)) in nodes.iter().enumerate() {
        let register = record::RegisterNode {
            node_id: node_id(at).to_bytes(),
            capacity: Some(Resources { cpu_milli: *cpu_milli, memory_bytes: *memory_bytes }.into()),
            supervisor_id: vec![9; 16],
            ..Default::default()
        };
        apply(&mut state, NOW_MS, Kind::RegisterNode(register));
    }
    state
}

/// The first `nodes` nodes, each with the number of elements that may be prefetched there.
pub(crate) fn input(nodes: usize, prefetched: u64) -> PlacementInput {
    PlacementInput::of((0..nodes).map(|at| (node_id(at), prefetched)))
}

pub(crate) fn submit(state: &mut State, time_ms: u64, of: &Task) -> RunId {
    let mut task = TaskSpec::new(vec!["true".into()]);
    let (last, parallel_max) = (of.elements - 1, of.parallel_max);
    task.array = Some(ArraySpec { first: 0, last, step: 1, parallel_max });
    task.resources = of.wants();
    task.priority = of.priority;
    task.placement = of.placement;
    let job = proto::encode_job(&JobSpec { tasks: vec![task], ..JobSpec::default() });
    apply(state, time_ms, Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
    state.last_run()
}

/// Commits a plan. Every pick of it must be valid.
pub(crate) fn commit(state: &mut State, time_ms: u64, plan: Plan) {
    for command in plan.commands() {
        let refused = |event: &Event| matches!(event, Event::PickRefused { .. });
        let events = apply(state, time_ms, command);
        assert!(!events.iter().any(refused), "a plan for this very state holds: {events:?}");
    }
}

/// The number of elements of each run on each node.
pub(crate) type Allocations = BTreeMap<(RunId, NodeId), u64>;

/// Counts either the allocated or the prefetched elements of a plan.
pub(crate) fn placed(plan: &Plan, prefetched: bool) -> Allocations {
    let mut allocations = Allocations::new();
    for place in &plan.places {
        let node = NodeId::from_bytes(&place.node_id).expect("a plan names nodes");
        for pick in place.picks.iter().filter(|pick| pick.prefetched == prefetched) {
            let count: u64 = pick.ordinals.iter().map(|r| u64::from(r.last - r.first) + 1).sum();
            *allocations.entry((RunId(pick.run), node)).or_default() += count;
        }
    }
    allocations
}

/// Counts the elements on each of the first `nodes` nodes.
pub(crate) fn by_node(plan: &Plan, nodes: usize, prefetched: bool) -> Vec<u64> {
    let mut counts = vec![0; nodes];
    for ((_, node), count) in placed(plan, prefetched) {
        let at = (0..nodes).find(|at| node_id(*at) == node).expect("it is one of them");
        counts[at] += count;
    }
    counts
}
