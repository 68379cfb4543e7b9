//! Compares a planner that has made plans before with a new one: whatever happens to nodes, tasks
//! and time between two plans, both make the same plan.

use model::{Ending, NodeId, Outcome, Policy, Resources};
use proptest::prelude::*;
use proto::record::{self, command::Kind};
use reactor::placement::{NodeAvailability, PlacementInput, Planner, plan};
use state_machine::{NodeLimits, State};

use super::naive::task;
use super::support::{NOW_MS, Task, apply, cluster, node_id, submit};

/// The most nodes. Half of them exist at the start.
const NODES: usize = 8;

#[derive(Clone, Debug)]
enum Step {
    Submit(Task),
    /// Registers a node, possibly again and with other resources.
    Register(usize, u64, u64),
    Drain(usize),
    Resume(usize),
    Lose(usize),
    /// Changes what may be placed on a node.
    NodeAvailability(usize, Option<NodeAvailability>),
    /// Ends this many attempts on a node.
    End(usize, usize),
    Advance(u64),
    /// Makes a plan, and commits it if true.
    Plan(bool),
    /// Returns to the initial state, as a snapshot might.
    Reset,
}

fn availability() -> impl Strategy<Value = NodeAvailability> {
    let tasks_max = prop::option::weighted(0.3, 0..6u64);
    (0..6u64, any::<bool>(), tasks_max).prop_map(|(prefetched, has_offer, tasks_max)| {
        let tasks_max = tasks_max.unwrap_or(u64::MAX);
        let limits = NodeLimits { tasks_max, ..NodeLimits::default() };
        NodeAvailability { prefetched, has_offer, limits }
    })
}

fn step() -> impl Strategy<Value = Step> {
    let node = 0..NODES;
    prop_oneof![
        3 => task(&Policy::ALL).prop_map(Step::Submit),
        1 => (node.clone(), 0..12u64, 0..12u64).prop_map(|(node, cpu, memory)| Step::Register(node, cpu, memory)),
        1 => node.clone().prop_map(Step::Drain),
        1 => node.clone().prop_map(Step::Resume),
        1 => node.clone().prop_map(Step::Lose),
        3 => (node.clone(), prop::option::weighted(0.8, availability())).prop_map(|(node, availability)| Step::NodeAvailability(node, availability)),
        3 => (node, 1..9usize).prop_map(|(node, count)| Step::End(node, count)),
        1 => prop::sample::select(vec![100, 11_000, 61_000]).prop_map(Step::Advance),
        6 => any::<bool>().prop_map(Step::Plan),
        1 => Just(Step::Reset),
    ]
}

struct World {
    state: State,
    input: PlacementInput,
    now_ms: u64,
    planner: Planner,
}

impl World {
    fn new() -> World {
        World {
            state: cluster(&[(6, 6); NODES / 2]),
            input: PlacementInput::of((0..NODES / 2).map(|at| (node_id(at), 1))),
            now_ms: NOW_MS,
            planner: Planner::default(),
        }
    }

    fn apply(&mut self, kind: Kind) {
        apply(&mut self.state, self.now_ms, kind);
        assert_eq!(self.state.check_invariants(), Vec::<String>::new());
    }

    fn step(&mut self, step: Step) -> Result<(), TestCaseError> {
        match step {
            Step::Submit(task) => _ = submit(&mut self.state, self.now_ms, &task),
            Step::Register(node, cpu_milli, memory_bytes) => {
                let capacity = Some(Resources { cpu_milli, memory_bytes }.into());
                let (node_id, lease_ms) = (node_id(node).to_bytes(), 1_000);
                let supervisor_id = vec![(cpu_milli + 1) as u8; 16];
                self.apply(Kind::RegisterNode(record::RegisterNode {
                    node_id,
                    capacity,
                    supervisor_id,
                    lease_ms,
                    ..Default::default()
                }));
            }
            Step::Drain(node) => {
                let node_id = node_id(node).to_bytes();
                self.apply(Kind::DrainNode(record::DrainNode { node_id, ..Default::default() }));
            }
            Step::Resume(node) => {
                let node_id = node_id(node).to_bytes();
                self.apply(Kind::ResumeNode(record::ResumeNode { node_id, ..Default::default() }));
            }
            Step::Lose(node) => {
                let (id, epoch) = (node_id(node), self.epoch(node_id(node)));
                self.apply(Kind::LoseNode(record::LoseNode { node_id: id.to_bytes(), epoch }));
            }
            Step::NodeAvailability(node, None) => _ = self.input.nodes.remove(&node_id(node)),
            Step::NodeAvailability(node, Some(availability)) => {
                _ = self.input.nodes.insert(node_id(node), availability)
            }
            Step::End(node, count) => self.end(node_id(node), count),
            Step::Advance(ms) => self.now_ms += ms,
            Step::Plan(is_committed) => return self.plan(is_committed),
            Step::Reset => self.state = World::new().state,
        }
        Ok(())
    }

    fn plan(&mut self, is_committed: bool) -> Result<(), TestCaseError> {
        let made = self.planner.plan(&self.state, &self.input);
        prop_assert_eq!(&made, &plan(&self.state, &self.input));
        if is_committed {
            self.input.turn = made.turn;
            super::support::commit(&mut self.state, self.now_ms, made);
        }
        Ok(())
    }

    fn epoch(&self, node: NodeId) -> u64 {
        self.state.node(node).map_or(0, |node| node.epoch)
    }

    fn end(&mut self, id: NodeId, count: usize) {
        let Some(node) = self.state.node(id) else { return };
        let attempts = node.assigned.values().take(count).filter_map(|at| {
            let run = self.state.run(at.run)?;
            let live = run.tasks[at.task as usize].live.get(&at.ordinal)?;
            Some(run.attempt(at.run, at.task, at.ordinal, live.number))
        });
        let outcome = Outcome::from_ending(Ending::Exited { code: 0 });
        let end = |attempt: model::Attempt| proto::job::AttemptEnd {
            attempt: Some(attempt.into()),
            outcome: Some(outcome.clone().into()),
        };
        let (ends, epoch) = (attempts.map(end).collect(), node.epoch);
        let report = record::Report { node_id: id.to_bytes(), epoch, starts: vec![], ends };
        self.apply(Kind::Report(report));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, ..ProptestConfig::default() })]

    #[test]
    fn earlier_plans_do_not_change_a_plan(steps in prop::collection::vec(step(), 1..60)) {
        let mut world = World::new();
        for step in steps {
            world.step(step)?;
        }
    }
}
