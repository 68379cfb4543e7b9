//! The leader: it applies commands at once, keeps history, and plans when a real one would.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use history::History;
use model::{Attempt, NodeId, RunId, TaskSpec, level};
use proto::record::{self, Batch, Command, Header, RegisterNode, command::Kind};
use query::View;
use reactor::control::Connection;
use reactor::placement::{Expected, NodeAvailability, PlacementInput, Plan, Planner};
use state_machine::{
    ActiveAttempt, Answer, Assigned, Event, Node, NodeLimits, Run, State, snapshot,
};

use crate::draw::SECOND;
use crate::{Seen, commands, trace};

pub(crate) struct Cluster {
    pub(crate) view: View,
    pub(crate) history: Arc<History>,
    pub(crate) now_ms: u64,
    pub(crate) seen: Seen,
    /// The events of this second.
    pub(crate) events: Vec<Event>,
    /// The attempts that their nodes are asked to return.
    pub(crate) withdrawn: BTreeSet<Attempt>,
    /// The attempts that were given to their nodes in advance.
    pub(crate) in_advance: BTreeSet<Attempt>,
    /// The nodes on which starts in the shared directory hang.
    pub(crate) hanging: BTreeSet<NodeId>,
    /// The attempts that have ended without a start.
    pub(crate) never_started: BTreeSet<Attempt>,
    /// The loans whose lender has ended before the borrower, which then pays for them.
    pub(crate) inherited_loans: Vec<Loan>,
    /// The nodes that may get work in advance now.
    pub(crate) prefetching: BTreeSet<NodeId>,
    /// What each node says about itself when it connects.
    hellos: BTreeMap<NodeId, (RegisterNode, NodeLimits)>,
    /// The starts that the last plan expects.
    pub(crate) expected: Vec<Expected>,
    /// The last node that the policy `round_robin` has chosen.
    turn: Option<NodeId>,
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

/// CPUs that a child has borrowed.
pub(crate) struct Loan {
    pub(crate) lender: Attempt,
    pub(crate) borrower: Attempt,
    /// For how much CPU time, in milliseconds.
    pub(crate) cpu_ms: u64,
}

impl Cluster {
    pub(crate) fn new(trace: bool) -> Cluster {
        let directory = tempfile::tempdir().expect("there is a temporary directory");
        let history = History::open(directory.path(), history::Settings::default());
        let mut cluster = Cluster {
            view: View::default(),
            history: Arc::new(history.expect("an empty directory is a history")),
            now_ms: 0,
            seen: Seen::new(),
            events: Vec::new(),
            withdrawn: BTreeSet::new(),
            in_advance: BTreeSet::new(),
            hanging: BTreeSet::new(),
            never_started: BTreeSet::new(),
            inherited_loans: Vec::new(),
            prefetching: BTreeSet::new(),
            hellos: BTreeMap::new(),
            expected: Vec::new(),
            turn: None,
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
        let name = commands::name(&kind);
        if self.trace
            && let Some(line) = trace::command(&kind)
        {
            self.trace(|| line);
        }
        self.note_in_advance(&kind);
        let mut loans = self.loans();
        let mut applied = apply(&mut self.view.state, self.now_ms, kind);
        match &applied.answers[0] {
            Answer::Refused(refusal) => self.trace(|| format!("{name} is refused: {refusal:?}")),
            _ => self.note(name),
        }

        let facts = query::facts::facts(&applied.events, self.now_ms, level::HIGHEST);
        self.history.add([(self.state().applied(), facts)]);
        for event in &applied.events {
            if self.trace
                && let Some(line) = trace::event(self.state(), event)
            {
                self.trace(|| line);
            }
            if let Event::Withdraw { attempts, .. } = event {
                self.withdrawn.extend(attempts);
            }
            if let Event::AttemptEnded(ended) = event {
                if matches!(ended.outcome.ending, model::Ending::NotStarted(_)) {
                    self.never_started.insert(ended.attempt);
                }
                loans.retain(|loan| loan.borrower != ended.attempt);
                self.inherited_loans
                    .extend(loans.extract_if(.., |loan| loan.lender == ended.attempt));
            }
        }
        self.events.append(&mut applied.events);
        self.needs_plan = true;
        applied.answers.remove(0)
    }

    pub(crate) fn add_node(&mut self, registration: RegisterNode, limits: NodeLimits) {
        let id = NodeId::from_bytes(&registration.node_id).expect("it has 16 bytes");
        if limits != NodeLimits::default() {
            self.trace(|| format!("{} has {limits:?}", registration.name));
        }
        self.hellos.insert(id, (registration, limits));
        self.reconnect(id);
    }

    pub(crate) fn reconnect(&mut self, id: NodeId) {
        let (registration, limits) = self.hellos[&id].clone();
        self.commit(Kind::RegisterNode(registration));
        self.connect(id, limits);
    }

    pub(crate) fn connect(&mut self, id: NodeId, limits: NodeLimits) {
        self.view
            .connections
            .insert(id, Connection { ready: true, limits, ..Connection::default() });
    }

    /// The node comes back from a boot, without its tasks.
    pub(crate) fn restart(&mut self, id: NodeId) {
        let registration = self.registration(id);
        registration.boot_id.push('+');
        registration.supervisor_id[0] += 1;
        self.reconnect(id);
    }

    pub(crate) fn lose(&mut self, id: NodeId) {
        let epoch = self.state().node(id).map_or(0, |node| node.epoch);
        self.commit(Kind::LoseNode(record::LoseNode { node_id: id.to_bytes(), epoch }));
    }

    /// An empty reason makes the node healthy.
    pub(crate) fn set_degraded(&mut self, id: NodeId, reason: &str) {
        reason.clone_into(&mut self.registration(id).degraded);
        self.report_condition(id);
    }

    /// Commits the faults that are in the node's registration.
    pub(crate) fn report_condition(&mut self, id: NodeId) {
        let RegisterNode { degraded, unmet_needs, .. } = self.registration(id).clone();
        let epoch = self.state().node(id).map_or(0, |node| node.epoch);
        self.commit(Kind::SetNodeCondition(record::SetNodeCondition {
            node_id: id.to_bytes(),
            epoch,
            degraded,
            unmet_needs,
        }));
    }

    /// What a node will say about itself when it connects next.
    pub(crate) fn registration(&mut self, id: NodeId) -> &mut RegisterNode {
        &mut self.hellos.get_mut(&id).expect("the node was added").0
    }

    /// The nodes that take work and answer.
    pub(crate) fn ready(&self) -> impl Iterator<Item = &Node> {
        let nodes = self.state().nodes().values().map(|node| &**node);
        nodes.filter(|node| node.takes_work() && self.view.is_ready(node.id))
    }

    /// Those, and the drained nodes that answer. Some task may run on each.
    pub(crate) fn usable(&self) -> impl Iterator<Item = &Node> {
        let nodes = self.state().nodes().values().map(|node| &**node);
        let is_open = |node: &Node| node.takes_work() || node.is_only_drained();
        nodes.filter(move |node| is_open(node) && self.view.is_ready(node.id))
    }

    /// An operator sets the time a day ahead, and corrects that at once. No check may notice it.
    pub(crate) fn shift_time_and_back(&mut self) {
        for to_ms in [self.now_ms + 86_400 * SECOND, self.now_ms] {
            self.commit(Kind::ShiftTime(record::ShiftTime { to_ms, ..Default::default() }));
            self.now_ms = to_ms;
        }
    }

    /// The next leader has only what a snapshot has.
    pub(crate) fn change_leader(&mut self) {
        self.led_since_ms = self.now_ms;
        let mut reader = snapshot::Reader::new();
        snapshot::encode(self.state()).for_each(|chunk| reader.push(&chunk).expect("it is whole"));
        let state = reader.finish().expect("a snapshot can be read");
        assert_eq!(state.sharing(), self.state().sharing(), "a snapshot has all that is shared");
        self.view.state = state;
        self.planner = Planner::default();
        self.needs_plan = true;
    }

    /// What a user is told about the queued elements that a selector names.
    pub(crate) fn why(&self, selector: &str) -> Vec<query::Reason> {
        let resolved = query::resolve(&self.view, &self.history, selector);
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
        PlacementInput { nodes: nodes.collect(), turn: self.turn, ..PlacementInput::default() }
    }

    /// Asks the nodes to return the attempts that are stuck there.
    pub(crate) fn withdraw_parked(&mut self) {
        let parked = reactor::placement::parked(self.state(), self.now_ms);
        self.withdrawn.extend(parked.into_iter().flat_map(|(_, attempts)| attempts));
    }

    /// A new plan, if anything was committed since the last one.
    pub(crate) fn next_plan(&mut self) -> Option<Plan> {
        if !std::mem::take(&mut self.needs_plan) {
            return None;
        }
        let input = self.input(true);
        let plan = self.planner.plan(&self.view.state, &input);
        self.plan_again_ms = plan.replan_at_ms;
        self.turn = plan.turn;
        self.expected.clone_from(&plan.expected);
        Some(plan)
    }

    /// The attempts on all nodes.
    pub(crate) fn placed(&self) -> Vec<Placed> {
        let nodes = self.state().nodes().values();
        let places = nodes.flat_map(|node| node.assigned.keys().map(|seq| (node.id, *seq)));
        places.filter_map(|(node, seq)| self.find(node, seq)).collect()
    }

    pub(crate) fn find(&self, node: NodeId, seq: u64) -> Option<Placed> {
        let at = self.state().node(node)?.assigned.get(&seq)?.clone();
        let run = self.state().run(at.run)?;
        let live = run.tasks[at.task as usize].live.get(&at.ordinal)?.clone();
        let attempt = run.attempt(at.run, at.task, at.ordinal, live.number);
        Some(Placed { at, run, attempt, live })
    }

    fn loans(&self) -> Vec<Loan> {
        let mut loans = Vec::new();
        for node in self.state().nodes().values().filter(|node| !node.borrowers.is_empty()) {
            let attempt = |seq| Some(self.find(node.id, seq)?.attempt);
            loans.extend(node.assigned.iter().filter_map(|(seq, at)| {
                let loan = at.loan?;
                Some(Loan {
                    lender: attempt(loan.lender)?,
                    borrower: attempt(*seq)?,
                    cpu_ms: loan.cpu_milli * (self.now_ms - loan.since_ms) / 1_000,
                })
            }));
        }
        loans
    }

    fn note_in_advance(&mut self, command: &Kind) {
        let Kind::Place(place) = command else { return };
        for pick in place.picks.iter().filter(|pick| pick.prefetched) {
            let id = RunId(pick.run);
            let run = self.state().run(id).expect("a plan names runs that are there");
            for ordinal in proto::element_ranges(&pick.ordinals).flatten() {
                let retry = run.tasks[pick.task as usize].retry_state.get(&ordinal);
                let number = retry.map_or(0, |retry| retry.attempts) + 1;
                self.in_advance.insert(run.attempt(id, pick.task, ordinal, number));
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
pub(crate) struct Placed {
    pub(crate) at: Assigned,
    pub(crate) run: Arc<Run>,
    pub(crate) attempt: Attempt,
    pub(crate) live: ActiveAttempt,
}

impl Placed {
    pub(crate) fn spec(&self) -> &TaskSpec {
        &self.run.spec.tasks[self.at.task as usize]
    }

    /// The time of its placement, minus the time that it has run before its checkpoint.
    pub(crate) fn since_ms(&self) -> u64 {
        let progress = self.run.tasks[self.at.task as usize].progress.get(self.at.ordinal);
        self.live.placed_ms.saturating_sub(progress.ran_ms)
    }
}
