//! The leader: it applies commands at once, keeps history, and plans when a real one would.

use std::collections::BTreeSet;

use history::History;
use model::{Attempt, Element, NodeId, level};
use proto::job::Label;
use proto::record::{self, Batch, Command, Header, command::Kind};
use query::View;
use reactor::control::Connection;
use reactor::placement::{NodeAvailability, PlacementInput, Planner};
use state_machine::{Answer, Event, Node, State, snapshot};

use crate::{Fault, Seen};

pub(crate) const SECOND: u64 = 1_000;
/// A leader that needs more plans in a row than this would never stop.
const PLANS_MAX: usize = 200;

pub(crate) struct Cluster {
    pub(crate) view: View,
    pub(crate) history: History,
    pub(crate) now_ms: u64,
    pub(crate) seen: Seen,
    /// The events of this second.
    pub(crate) events: Vec<Event>,
    /// The attempts that their nodes are asked to return.
    pub(crate) withdrawn: BTreeSet<Attempt>,
    /// The attempts that were given to their nodes in advance.
    pub(crate) in_advance: BTreeSet<Attempt>,
    /// The nodes that may get work in advance now.
    pub(crate) prefetching: BTreeSet<NodeId>,
    planner: Planner,
    needs_plan: bool,
    plan_again_ms: Option<u64>,
    /// When the leader has changed last.
    pub(crate) led_since_ms: u64,
    trace: bool,
    _directory: tempfile::TempDir,
}

/// Applies a batch with one command.
pub(crate) fn apply(state: &mut State, time_ms: u64, kind: Kind) -> state_machine::Applied {
    let incarnation = u32::from(state.cluster().is_some());
    let header = Some(Header { level: level::HIGHEST, incarnation, time_ms, ..Header::default() });
    let batch = Batch { header, commands: vec![Command { kind: Some(kind) }] };
    state.apply(state.applied() + 1, (0, 0), &batch)
}

impl Cluster {
    pub(crate) fn new(trace: bool) -> Cluster {
        let directory = tempfile::tempdir().expect("there is a temporary directory");
        let history = History::open(directory.path(), history::Settings::default());
        let mut cluster = Cluster {
            view: View::default(),
            history: history.expect("an empty directory is a history"),
            now_ms: 0,
            seen: Seen::new(),
            events: Vec::new(),
            withdrawn: BTreeSet::new(),
            in_advance: BTreeSet::new(),
            prefetching: BTreeSet::new(),
            planner: Planner::default(),
            needs_plan: false,
            plan_again_ms: None,
            led_since_ms: 0,
            trace,
            _directory: directory,
        };
        let found = record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 };
        cluster.commit(Kind::CreateCluster(found));
        cluster
    }

    pub(crate) fn state(&self) -> &State {
        &self.view.state
    }

    pub(crate) fn note(&mut self, what: &'static str) {
        *self.seen.entry(what).or_default() += 1;
    }

    pub(crate) fn trace(&self, line: impl FnOnce() -> String) {
        if self.trace {
            println!("{:>5} {}", self.now_ms / SECOND - u64::from(self.now_ms > 0), line());
        }
    }

    /// The time of the state goes on only if something waits for it.
    pub(crate) fn pass_second(&mut self) {
        self.now_ms += SECOND;
        self.events.clear();
        let due = self.state().next_timer_ms().into_iter().chain(self.plan_again_ms);
        if due.min().is_some_and(|due_ms| due_ms <= self.now_ms) {
            self.commit(Kind::AdvanceTime(Default::default()));
        }
    }

    pub(crate) fn commit(&mut self, kind: Kind) -> Answer {
        if !matches!(
            kind,
            Kind::SubmitJob(_) | Kind::Report(_) | Kind::Place(_) | Kind::AdvanceTime(_)
        ) {
            self.trace(|| format!("{kind:?}").chars().take(300).collect());
        }
        let mut applied = apply(&mut self.view.state, self.now_ms, kind);
        let facts = query::facts::facts(&applied.events, self.now_ms, level::HIGHEST);
        self.history.add([(self.state().applied(), facts)]);
        for event in &applied.events {
            if let Event::Withdraw { attempts, .. } = event {
                self.withdrawn.extend(attempts);
            }
        }
        self.events.append(&mut applied.events);
        self.needs_plan = true;
        applied.answers.remove(0)
    }

    pub(crate) fn register(&mut self, id: NodeId, name: &str, like: &Node) {
        self.commit(Kind::RegisterNode(record::RegisterNode {
            node_id: id.to_bytes(),
            name: name.to_owned(),
            capacity: Some(proto::resources(like.capacity, &like.counted)),
            labels: like
                .labels
                .clone()
                .into_iter()
                .map(|(key, value)| Label { key, value })
                .collect(),
            supervisor_id: vec![9; 16],
            lease_ms: 30_000,
            ..Default::default()
        }));
        self.view.connections.insert(id, Connection { ready: true, ..Connection::default() });
    }

    /// The next leader has only what a snapshot has.
    pub(crate) fn change_leader(&mut self) {
        self.trace(|| "a new leader".to_owned());
        self.led_since_ms = self.now_ms;
        let mut reader = snapshot::Reader::new();
        snapshot::encode(self.state()).for_each(|chunk| reader.push(&chunk).expect("it is whole"));
        let state = reader.finish().expect("a snapshot can be read");
        assert_eq!(state.sharing(), self.state().sharing(), "a snapshot has all that is shared");
        self.view.state = state;
        self.planner = Planner::default();
        self.needs_plan = true;
    }

    /// What a user is told about the queued elements of a run.
    pub(crate) fn why(&self, run: model::RunId) -> Vec<query::Reason> {
        let resolved = query::resolve(&self.view, &self.history, &run.to_string());
        let conditions = query::NodeConditions { now_ms: self.now_ms, ..Default::default() };
        let groups =
            query::why(&self.view, &self.history, &resolved.expect("it waits"), &conditions);
        let queued = groups.into_iter().filter(|group| group.state == model::TaskState::Queued);
        queued.flat_map(|group| group.reasons).collect()
    }

    /// The input of a plan.
    pub(crate) fn input(&self, with_prefetch: bool) -> PlacementInput {
        let ready = self.view.connections.iter().filter(|(_, connection)| connection.ready);
        let nodes = ready.map(|(id, connection)| {
            let prefetched = 3 * u64::from(with_prefetch && self.prefetching.contains(id));
            (*id, NodeAvailability { prefetched, has_offer: true, limits: connection.limits })
        });
        PlacementInput { nodes: nodes.collect(), ..PlacementInput::default() }
    }

    /// Commits plans until there is nothing more to do.
    pub(crate) fn plan(&mut self) -> Result<(), Fault> {
        let parked = reactor::placement::parked(self.state(), self.now_ms);
        self.withdrawn.extend(parked.into_iter().flat_map(|(_, attempts)| attempts));
        for _ in 0..PLANS_MAX {
            if !std::mem::take(&mut self.needs_plan) {
                return self.state().check_invariants().pop().map_or(Ok(()), Err);
            }
            let input = self.input(true);
            let plan = self.planner.plan(&self.view.state, &input);
            self.plan_again_ms = plan.replan_at_ms;
            for command in plan.commands() {
                let before = self.events.len();
                self.note_in_advance(&command);
                self.commit(command);
                let is_refusal = |event: &&Event| matches!(event, Event::PickRefused { .. });
                if let Some(refusal) = self.events[before..].iter().find(is_refusal) {
                    return Err(format!("a plan does not hold for its own state: {refusal:?}"));
                }
            }
        }
        Err("the leader plans for ever".to_owned())
    }

    fn note_in_advance(&mut self, command: &Kind) {
        let Kind::Place(place) = command else { return };
        for pick in place.picks.iter().filter(|pick| pick.prefetched) {
            let id = model::RunId(pick.run);
            let run = self.state().run(id).expect("a plan names runs that are there");
            for index in proto::element_ranges(&pick.ordinals).flatten() {
                let before = run.tasks[0].retry_state.get(&index).map_or(0, |retry| retry.attempts);
                let element = Element { run: id, task: 0, index };
                self.in_advance.insert(Attempt { element, number: before + 1 });
            }
        }
    }
}

/// An empty report of a node.
pub(crate) fn report(cluster: &Cluster, node: NodeId) -> record::Report {
    let epoch = cluster.state().node(node).map_or(0, |node| node.epoch);
    record::Report { node_id: node.to_bytes(), epoch, ..record::Report::default() }
}

/// An assignment with its run and its attempt.
pub(crate) fn find(
    cluster: &Cluster,
    node: NodeId,
    seq: u64,
) -> Option<(
    state_machine::Assigned,
    std::sync::Arc<state_machine::Run>,
    Attempt,
    state_machine::ActiveAttempt,
)> {
    let at = cluster.state().node(node)?.assigned.get(&seq)?.clone();
    let run = cluster.state().run(at.run)?;
    let live = run.tasks[0].live.get(&at.ordinal)?.clone();
    let attempt = run.attempt(at.run, 0, at.ordinal, live.number);
    Some((at, run, attempt, live))
}
