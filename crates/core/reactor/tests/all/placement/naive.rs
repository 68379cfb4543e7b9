//! Compares plans with those of a naive planner that examines every element: each task gets the
//! same number of allocations on each node, nothing that fits is left waiting, and no node is
//! overcommitted. It knows no reservation, so the tasks behind one are left to `sharing`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use model::{NodeId, Placement, Policy, Resources, RunId, WhenFull};
use proptest::prelude::*;
use reactor::placement::{PlacementInput, Plan, plan};
use state_machine::State;

use super::support::{Allocations, NOW_MS, Task, cluster, commit, input, placed, submit};

fn placement(policies: &'static [Policy]) -> impl Strategy<Value = Placement> {
    let when_full = prop::sample::select(vec![WhenFull::Wait, WhenFull::Wait, WhenFull::Fail]);
    let headroom = prop::sample::select(vec![0, 0, 25, 60]);
    (prop::sample::select(policies), headroom, when_full).prop_map(
        |(policy, headroom_percent, when_full)| {
            let headroom_percent = if policy == Policy::Spread { headroom_percent } else { 0 };
            Placement { policy, headroom_percent, when_full, ..Placement::default() }
        },
    )
}

pub(crate) fn task(policies: &'static [Policy]) -> impl Strategy<Value = Task> {
    let parallel_max = prop::sample::select(vec![0, 0, 0, 1, 3]);
    (1..12u32, 0..5u64, 0..4u64, 0..3u32, parallel_max, placement(policies)).prop_map(
        |(elements, cpu, memory, priority, parallel_max, placement)| Task {
            elements,
            cpu,
            memory,
            priority,
            parallel_max,
            placement,
        },
    )
}

type Waves = Vec<Vec<Task>>;

fn waves(policies: &'static [Policy]) -> impl Strategy<Value = Waves> {
    prop::collection::vec(prop::collection::vec(task(policies), 0..12), 1..4)
}

/// A node as the naive planner sees it.
#[derive(Clone, Copy, Debug)]
struct NaiveNode {
    capacity: Resources,
    used: Resources,
    count: u64,
}

impl NaiveNode {
    fn takes(&self, task: &Task) -> bool {
        task.placement.limit(self.capacity).has_room(self.used, task.wants())
    }

    /// The sort key by free resources, the most free first.
    fn order(&self, id: NodeId) -> impl Ord + use<> {
        let free = |all: u64, used: u64| Reverse(all.saturating_sub(used));
        let cpu = free(self.capacity.cpu_milli, self.used.cpu_milli);
        let memory = free(self.capacity.memory_bytes, self.used.memory_bytes);
        (cpu, memory, self.count, id)
    }
}

/// The nodes as they are in the state.
fn allocated(state: &State) -> BTreeMap<NodeId, NaiveNode> {
    let allocated = |node: &state_machine::Node| NaiveNode {
        capacity: node.capacity,
        used: node.allocated,
        count: node.running(),
    };
    state.nodes().iter().map(|(id, node)| (*id, allocated(node))).collect()
}

/// The waiting tasks, ordered by priority and then by age.
fn waiting(state: &State, tasks: &BTreeMap<RunId, Task>) -> Vec<(RunId, Task)> {
    let mut waiting = Vec::new();
    for (run, task) in tasks {
        let Some(of) = state.run(*run) else { continue };
        let left = of.tasks[0].queued.len().min(of.tasks[0].parallel_left(task.parallel_max));
        waiting.push((*run, Task { elements: left as u32, ..task.clone() }));
    }
    waiting.sort_by_key(|(run, task)| (Reverse(task.priority), *run));
    waiting
}

/// Places one element after the other, each on the fitting node that its policy prefers.
fn naive(state: &State, tasks: &BTreeMap<RunId, Task>, input: &PlacementInput) -> Allocations {
    let (mut nodes, mut turn, mut allocations) = (allocated(state), input.turn, Allocations::new());
    for (run, task) in waiting(state, tasks) {
        for _ in 0..task.elements {
            let able = nodes.iter().filter(|(_, node)| node.takes(&task));
            let best = match task.placement.policy {
                Policy::Pull | Policy::Spread => able.min_by_key(|(id, node)| node.order(**id)),
                Policy::Pack => able.max_by_key(|(id, node)| node.order(**id)),
                _ => able.min_by_key(|(id, _)| (Some(**id) <= turn, **id)),
            };
            let Some(id) = best.map(|(id, _)| *id) else { break };
            if task.placement.policy == Policy::RoundRobin {
                turn = Some(id);
            }
            if let Some(node) = nodes.get_mut(&id) {
                node.used.add(task.wants());
                node.count += 1;
            }
            *allocations.entry((run, id)).or_default() += 1;
        }
    }
    allocations
}

/// Checks the state after a plan was committed: nothing that fits still waits, nothing that must
/// not wait does, and no node is overcommitted.
fn check_left(
    state: &State,
    tasks: &BTreeMap<RunId, Task>,
    kept: &[NodeId],
) -> Result<(), TestCaseError> {
    let mut nodes = allocated(state);
    for node in nodes.values() {
        prop_assert!(node.capacity.has_room(node.used, Resources::default()));
    }
    nodes.retain(|id, _| !kept.contains(id));
    for (run, task) in waiting(state, tasks).into_iter().filter(|(_, task)| task.elements > 0) {
        prop_assert!(!nodes.values().any(|node| node.takes(&task)), "{} has a place", run);
        // Elements beyond the limit of their array are left for the next plan.
        let waits = task.placement.when_full == WhenFull::Wait || task.parallel_max > 0;
        prop_assert!(waits, "{} does not wait", run);
    }
    Ok(())
}

/// Submits waves of tasks and makes a plan after each, which `check` examines.
fn play(
    nodes: &[(u64, u64)],
    waves: Waves,
    check: impl Fn(&State, &BTreeMap<RunId, Task>, &PlacementInput, &Plan) -> Result<(), TestCaseError>,
) -> Result<(), TestCaseError> {
    let mut state = cluster(nodes);
    let mut input = input(nodes.len(), 0);
    let mut tasks: BTreeMap<RunId, Task> = BTreeMap::new();
    for wave in waves {
        for task in wave {
            tasks.insert(submit(&mut state, NOW_MS, &task), task);
        }
        let plan = plan(&state, &input);
        check(&state, &tasks, &input, &plan)?;
        input.turn = plan.turn;
        let kept = Vec::from_iter(plan.expected.iter().flat_map(|expected| expected.nodes.clone()));
        commit(&mut state, NOW_MS, plan);
        prop_assert_eq!(state.check_invariants(), Vec::<String>::new());
        check_left(&state, &tasks, &kept)?;
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    #[test]
    fn plans_match_those_of_a_naive_planner(
        nodes in prop::collection::vec((0..12u64, 0..12u64), 1..4),
        waves in waves(&[Policy::Pull, Policy::Spread, Policy::Pack, Policy::RoundRobin]),
    ) {
        play(&nodes, waves, |state, tasks, input, plan| {
            let rank = |run: RunId| (Reverse(tasks[&run].priority), run);
            let head = plan.expected.first().map(|expected| rank(expected.task.0));
            let [planned, naive] = [placed(plan, false), naive(state, tasks, input)].map(|mut all| {
                all.retain(|(run, _), _| head.is_none_or(|head| rank(*run) <= head));
                all
            });
            prop_assert_eq!(planned, naive);
            Ok(())
        })?;
    }

    #[test]
    fn no_policy_overcommits_nodes_or_leaves_fitting_elements(
        nodes in prop::collection::vec((0..12u64, 0..12u64), 1..6),
        waves in waves(&Policy::ALL),
    ) {
        play(&nodes, waves, |state, _, input, plan| {
            prop_assert_eq!(plan, &reactor::placement::plan(state, input), "it is the same again");
            Ok(())
        })?;
    }
}
