//! The sessions of the workers: which node is registered in which epoch, and what it has been sent.
//!
//! ```text
//!  Hello ──> RegisterNode, with recovered ends ──committed──> Welcome
//!        ──> assignments not seen yet, stops in progress ──> further events as they are committed
//! ```

mod admission;
mod availability;
mod catch_up;
mod condition;
mod connections;
mod extensions;
mod gang;
mod images;
mod messages;
mod placement_input;

use std::collections::{BTreeMap, BTreeSet};

use model::{Attempt, Capabilities, Counted, Ending, NodeId, NotStarted, Outcome, gpus, versions};
use proto::record::{self, command::Kind};
use proto::session::{Hello, LeaseAck, ReportAck, ToControl, Welcome, to_control, to_worker};
use state_machine::{Answer, Refusal, State};

use super::batch::{Batcher, Origin};
use super::effect::{Connections, Effect, SessionId};
use super::end_rate::EndRate;
use super::leases::Heartbeat;
use crate::Now;
use admission::Applicant;
use availability::AvailabilityCache;
use messages::{Placed, assign, assignments, record_report, request_hello, send, stop, withdraw};

/// What a session needs to react to a message.
pub(super) struct Context<'a> {
    pub(super) state: &'a State,
    /// Takes commands, while this node leads and has applied everything committed before.
    pub(super) batcher: Option<&'a mut Batcher>,
    pub(super) effects: &'a mut Vec<Effect>,
}

#[derive(Debug)]
pub(super) struct Sessions {
    /// The lease given to nodes, in milliseconds.
    lease_ms: u64,
    /// The node that runs the only voter. It needs no lease.
    sole_voter: Option<NodeId>,
    by_id: BTreeMap<SessionId, Session>,
    /// The latest session of each node, which may be closed. Messages of older sessions are
    /// ignored, because their supervisor may be gone.
    by_node: BTreeMap<NodeId, SessionId>,
    /// The sessions of machines whose node is registered from another machine.
    applicants: BTreeMap<SessionId, Applicant>,
    /// The current connections, and those last returned by `changed_connections`.
    connections: Connections,
    published: Connections,
    availability_cache: AvailabilityCache,
    /// The nodes whose attempts may need other extensions.
    to_review: BTreeSet<NodeId>,
    /// What nodes have found for the attempts that wait to be told their image.
    found_images: BTreeMap<Attempt, images::Found>,
}

#[derive(Debug)]
struct Session {
    node: NodeId,
    hello: Hello,
    /// When the hello arrived, on the monotonic clock.
    hello_ms: u64,
    /// The epoch in which the session is registered. `None` before that, and while the supervisor
    /// is lost.
    epoch: Option<u64>,
    /// The node was given up, so it must send another hello.
    needs_hello: bool,
    /// The highest assignment that has been sent.
    sent_seq: u64,
    /// The version of the extensions that the supervisor has confirmed since the hello.
    extensions_held: u64,
    /// What the node has last reported to be wrong with it.
    condition: model::NodeCondition,
    /// The node is shutting down.
    leaving: bool,
    supervisor_lost: bool,
    end_rate: EndRate,
    /// The node has made an offer and has been given nothing since.
    has_offer: bool,
    /// The part of its capacity that other things than its tasks were measured to use.
    foreign: model::Resources,
}

impl Session {
    /// The resources that the node offers.
    fn capacity(&self) -> proto::job::Resources {
        let capacity = self.hello.capacity.clone().unwrap_or_default();
        if self.hello.gpus_after_gap == 0 {
            return capacity;
        }
        let mut counted = Counted::from(&capacity);
        counted.add(&Counted::of_gpus(self.hello.gpus_after_gap.min(gpus::MAX) * gpus::WHOLE));
        proto::resources(capacity.into(), &counted)
    }

    /// Whether work may be placed on its node.
    fn takes_work(&self) -> bool {
        self.epoch.is_some() && !self.leaving
    }

    /// Registers the node, together with the recovered ends of its former supervisor. If its
    /// supervisor does not keep to the lease yet, it is asked to do so first.
    fn register(&self, id: SessionId, lease_ms: u64, context: &mut Context<'_>) {
        let Some(batcher) = &mut context.batcher else { return };
        let hello = &self.hello;
        // Its session stays open, so that its connection can tell users why.
        if versions::is_too_old(&hello.version) {
            return;
        }
        let is_admitted = admission::obstacle(context.state, self.node, hello).is_none();
        if !is_admitted || admission::lacks_lease(hello, lease_ms) {
            context.effects.push(request_hello(id, lease_ms));
            return;
        }
        let register = record::RegisterNode {
            node_id: hello.node_id.clone(),
            name: hello.name.clone(),
            capacity: Some(self.capacity()),
            labels: hello.labels.clone(),
            supervisor_id: hello.supervisor_id.clone(),
            version: hello.version.clone(),
            containment: hello.containment.clone(),
            lease_ms,
            recovered: hello.recovered.clone(),
            hello: hello.number,
            host: hello.host.clone(),
            boot_id: hello.boot_id.clone(),
            missing_gpus: hello.missing_gpus,
            gpu_slices: hello.gpu_slices,
            degraded: self.condition.why_no_work().unwrap_or_default(),
            unmet_needs: self.unmet_needs(),
        };
        let origin = Origin::Register { session: id, hello: hello.number };
        let _ = batcher.push(origin, Kind::RegisterNode(register));
    }
}

impl Sessions {
    pub(super) fn new(lease_ms: u64, sole_voter: Option<NodeId>) -> Sessions {
        Sessions {
            lease_ms,
            sole_voter,
            by_id: BTreeMap::new(),
            by_node: BTreeMap::new(),
            applicants: BTreeMap::new(),
            connections: Connections::new(),
            published: Connections::new(),
            availability_cache: AvailabilityCache::default(),
            to_review: BTreeSet::new(),
            found_images: BTreeMap::new(),
        }
    }

    pub(super) fn has_sole_voter(&self) -> bool {
        self.sole_voter.is_some()
    }

    pub(super) fn set_sole_voter(&mut self, sole_voter: Option<NodeId>) {
        self.sole_voter = sole_voter;
    }

    /// The lease that a node should have. 0 for none, as for one that could not keep to it.
    fn lease_ms(&self, state: &state_machine::State, node: NodeId) -> u64 {
        let can_keep =
            state.node(node).is_none_or(|node| node.capabilities().contains(Capabilities::LEASE));
        if !can_keep || self.sole_voter == Some(node) { 0 } else { self.lease_ms }
    }

    /// Returns the heartbeat if the message is one.
    pub(super) fn heartbeat(
        &self,
        now: Now,
        id: SessionId,
        message: &ToControl,
    ) -> Option<Heartbeat> {
        let Some(to_control::Kind::Heartbeat(heartbeat)) = &message.kind else { return None };
        let node = self.by_id.get(&id)?.node;
        Some(Heartbeat { session: id, node, number: heartbeat.number, at_ms: now.steady_ms })
    }

    /// Acknowledges a heartbeat if its session is still registered. Returns whether it is.
    pub(super) fn acknowledge(
        &self,
        heartbeat: &Heartbeat,
        term: u64,
        idle_heartbeat_ms: u64,
        effects: &mut Vec<Effect>,
    ) -> bool {
        let Heartbeat { session: id, number, .. } = *heartbeat;
        let welcome = self.by_id.get(&id).is_some_and(|session| session.epoch.is_some());
        if welcome {
            let ack = LeaseAck { number, term, idle_heartbeat_ms };
            effects.push(send(id, to_worker::Kind::LeaseAck(ack)));
            self.turn_away_applicants(heartbeat, effects);
        }
        welcome
    }

    pub(super) fn message(
        &mut self,
        now: Now,
        id: SessionId,
        message: ToControl,
        context: &mut Context<'_>,
    ) {
        match message.kind {
            Some(to_control::Kind::Hello(hello)) => self.hello(now, id, hello, context),
            Some(to_control::Kind::Report(report)) => {
                let Some(session) = self.by_id.get(&id) else { return };
                let Some(batcher) = &mut context.batcher else { return };
                let Some(epoch) = session.epoch else { return };

                let command = record_report(session.node, epoch, report.starts, report.ends);
                let origin = Origin::Report { session: id, number: report.number };
                let _ = batcher.push(origin, command);
            }
            Some(to_control::Kind::SupervisorLost(_)) => {
                if let Some(session) = self.by_id.get_mut(&id) {
                    session.epoch = None;
                    session.supervisor_lost = true;
                    self.availability_cache.mark_changed(session.node);
                    self.connections.insert(session.node, session.connection());
                }
            }
            Some(to_control::Kind::Condition(condition)) => {
                if let Some(session) = self.by_id.get_mut(&id) {
                    session.update_condition(condition, context);
                    self.availability_cache.mark_changed(session.node);
                    self.connections.insert(session.node, session.connection());
                }
            }
            Some(to_control::Kind::ExtensionsHeld(held)) => {
                if let Some(session) = self.by_id.get_mut(&id) {
                    session.extensions_held = held.version;
                    self.to_review.insert(session.node);
                }
            }
            Some(to_control::Kind::FoundImage(found)) => self.found_image(id, found, context),
            // Output is handled by the node and never arrives here.
            Some(
                to_control::Kind::Heartbeat(_)
                | to_control::Kind::Offer(_)
                | to_control::Kind::Output(_)
                | to_control::Kind::Tails(_),
            )
            | None => {}
        }
    }

    fn hello(&mut self, now: Now, id: SessionId, hello: Hello, context: &mut Context<'_>) {
        let Some(node) = NodeId::from_bytes(&hello.node_id) else { return };
        if self.by_node.get(&node).is_some_and(|latest| *latest > id)
            || self.by_id.get(&id).is_some_and(|session| session.hello.number >= hello.number)
        {
            return;
        }
        if self.refuses(id, node, &hello, now.steady_ms, context) {
            return;
        }

        if let Some(old) = self.by_node.insert(node, id).filter(|old| *old != id) {
            self.by_id.remove(&old);
        }

        let end_rate =
            self.by_id.get(&id).map_or_else(EndRate::default, |session| session.end_rate);
        let mut session = Session {
            node,
            condition: proto::node_condition(
                &hello.faults,
                &hello.degraded,
                hello.crowding.as_ref(),
            ),
            leaving: hello.leaving,
            hello,
            hello_ms: now.steady_ms,
            epoch: None,
            needs_hello: false,
            sent_seq: 0,
            extensions_held: 0,
            supervisor_lost: false,
            end_rate,
            has_offer: false,
            foreign: model::Resources::default(),
        };
        session.note_load(context.state);

        session.register(id, self.lease_ms(context.state, node), context);
        self.connections.insert(node, session.connection());
        self.availability_cache.mark_changed(node);
        if let Some(before) = self.by_id.insert(id, session) {
            self.availability_cache.mark_changed(before.node);
        }
    }

    /// Registers every session that is not registered, or that has the wrong lease.
    pub(super) fn register(&mut self, context: &mut Context<'_>) {
        for (id, session) in &self.by_id {
            let lease_ms = self.lease_ms(context.state, session.node);
            let node = context.state.node(session.node);
            let held_ms = node.map(|node| node.lease_ms);
            let capacity = session.capacity();
            let hello = &session.hello;
            let is_complete = node.is_none_or(|node| {
                node.counted == Counted::from(&capacity)
                    && node.host == hello.host
                    && node.boot_id == hello.boot_id
                    && node.missing_gpus.0 == hello.missing_gpus
                    && node.gpu_slices.0 == hello.gpu_slices
            });
            if session.supervisor_lost {
                continue;
            }
            match session.epoch {
                None if session.needs_hello => context.effects.push(request_hello(*id, lease_ms)),
                None => session.register(*id, lease_ms, context),
                Some(_)
                    if held_ms != Some(lease_ms)
                        || !is_complete
                        || !session.is_condition_committed(context.state) =>
                {
                    context.effects.push(request_hello(*id, lease_ms));
                }
                Some(_) => {}
            }
        }
    }

    /// Deregisters all sessions, because assignments and reports may have been lost.
    pub(super) fn deregister_all(&mut self) {
        for session in self.by_id.values_mut() {
            session.epoch = None;
            self.availability_cache.mark_changed(session.node);
            self.connections.insert(session.node, session.connection());
        }
    }

    pub(super) fn close(&mut self, id: SessionId) {
        self.applicants.remove(&id);
        self.forget_session(id);
    }

    fn forget_session(&mut self, id: SessionId) {
        if let Some(session) = self.by_id.remove(&id) {
            self.availability_cache.mark_changed(session.node);
            self.connections.remove(&session.node);
        }
    }

    /// Completes a registration. Returns the node and when its hello arrived.
    pub(super) fn registered(
        &mut self,
        id: SessionId,
        hello: u64,
        answer: &Answer,
        term: u64,
        context: &mut Context<'_>,
    ) -> Option<(NodeId, u64)> {
        if let Answer::Refused(Refusal::StaleHello { last, .. }) = answer {
            self.request_higher_hello(id, *last, context);
        }
        let Answer::Registered { epoch } = *answer else { return None };

        let Context { state, batcher, effects } = context;
        let is_current =
            |session: &&mut Session| session.hello.number == hello && !session.needs_hello;
        let session = self.by_id.get_mut(&id).filter(is_current)?;
        let node = state.node(session.node)?;
        let same = session.hello.supervisor_id == node.supervisor.to_bytes();
        if node.epoch != epoch || node.is_lost || !same || session.supervisor_lost {
            return None; // Another registration is in progress, or will be.
        }

        session.epoch = Some(epoch);
        session.sent_seq = node.last_seq;
        self.availability_cache.mark_changed(session.node);
        self.connections.insert(session.node, session.connection());

        // The condition may have changed while the registration was on its way.
        if !session.is_condition_committed(state)
            && let Some(batcher) = batcher
        {
            session.propose_condition(batcher);
        }

        let cluster = state.cluster();
        let welcome = Welcome {
            epoch,
            cluster_id: cluster.map(|c| c.id.to_bytes()).unwrap_or_default(),
            incarnation: cluster.map_or(0, |c| c.incarnation.into()),
            supervisor_id: session.hello.supervisor_id.clone(),
            hello_number: session.hello.number,
            term,
            lease_ms: node.lease_ms,
            pins_images: true,
        };
        // The supervisor may keep to this lease from now on, whatever the hello claimed.
        session.hello.lease_ms = node.lease_ms;
        effects.push(send(id, to_worker::Kind::Welcome(welcome)));

        let seen = if session.hello.seen_epoch == epoch { session.hello.seen_seq } else { 0 };
        let held: BTreeSet<Attempt> =
            session.hello.held.iter().map(|held| (*held).into()).collect();
        let gone = catch_up::send(state, id, node, seen, &held, effects);
        if !gone.is_empty()
            && let Some(batcher) = batcher
        {
            let command = record_report(session.node, epoch, vec![], gone);
            let _ = batcher.push(Origin::Internal, command);
        }
        Some((session.node, session.hello_ms))
    }

    pub(super) fn reported(&self, id: SessionId, number: u64, effects: &mut Vec<Effect>) {
        if self.by_id.contains_key(&id) {
            effects.push(send(id, to_worker::Kind::ReportAck(ReportAck { number })));
        }
    }

    /// Sends the workers what has changed for them.
    pub(super) fn events(
        &mut self,
        now: Now,
        state: &State,
        events: &[state_machine::Event],
        effects: &mut Vec<Effect>,
    ) {
        for event in events {
            self.note_for_extensions(state, event);
            match event {
                state_machine::Event::Assigned {
                    node,
                    epoch,
                    first_seq,
                    run,
                    task,
                    items,
                    fence,
                } => {
                    let placed = Placed {
                        node: *node,
                        first_seq: *first_seq,
                        run: *run,
                        task: *task,
                        fence: *fence,
                        elements: items.into(),
                    };
                    self.send_assignments(state, &placed, *epoch, effects);
                }
                state_machine::Event::Stop { node, attempts, cause } => {
                    effects.extend(self.welcomed(*node).map(|id| stop(id, attempts, *cause)));
                }
                state_machine::Event::Withdraw { node, attempts } => {
                    effects.extend(self.welcomed(*node).map(|id| withdraw(id, attempts)));
                }
                state_machine::Event::Signal { node, attempts, signal, to } => {
                    let send = |id| messages::signal(id, attempts, *signal, *to);
                    effects.extend(self.welcomed(*node).map(send));
                }
                state_machine::Event::TimeoutSet { run } => {
                    self.send_timeouts(state, *run, effects)
                }
                state_machine::Event::NodeLost { node, .. } => {
                    self.invite_applicants(*node, effects)
                }
                // A node that is still running will register again, as a new one.
                state_machine::Event::NodeRemoved { node, .. } => self.lose_node(*node, effects),
                // A withdrawn attempt never ran, so it does not show that the node's tasks are short.
                state_machine::Event::AttemptEnded(ended)
                    if ended.outcome.ending != Ending::NotStarted(NotStarted::Withdrawn) =>
                {
                    if let Some((_, session)) = self.session_of(ended.node) {
                        session.end_rate.ended(now.steady_ms, duration_us(&ended.outcome));
                        self.availability_cache.mark_changed(ended.node);
                    }
                }
                _ => {}
            }
        }
        self.answer_found_images(state, effects);
    }

    /// Sends placed elements to their node, unless its session has another epoch or has them already.
    fn send_assignments(
        &mut self,
        state: &State,
        placed: &Placed<'_>,
        epoch: u64,
        effects: &mut Vec<Effect>,
    ) {
        let Some((id, session)) = self.session_of(placed.node) else { return };
        let last_seq = placed.first_seq + placed.elements.len() as u64 - 1;
        if session.epoch != Some(epoch) || last_seq <= session.sent_seq {
            return;
        }

        session.sent_seq = last_seq;
        session.has_offer = false;
        self.availability_cache.mark_changed(placed.node);
        assign(id, epoch, assignments(state, placed), effects);
    }

    fn send_timeouts(&mut self, state: &State, id: model::RunId, effects: &mut Vec<Effect>) {
        let Some(run) = state.run(id) else { return };
        for (task, own) in (0..).zip(run.tasks.iter()) {
            for (ordinal, live) in own.live.iter() {
                let attempt = run.attempt(id, task, *ordinal, live.number);
                effects.extend(
                    self.welcomed(live.node).map(|to| messages::timeout(state, to, &run, attempt)),
                );
            }
        }
    }

    /// Handles a node that is being given up. Its messages are ignored and its heartbeats not
    /// acknowledged until it sends another hello, which is committed after the loss.
    pub(super) fn lose_node(&mut self, node: NodeId, effects: &mut Vec<Effect>) {
        let lease_ms = if self.sole_voter == Some(node) { 0 } else { self.lease_ms };
        let Some((id, session)) = self.session_of(node) else { return };
        session.epoch = None;
        session.needs_hello = true;
        if !session.supervisor_lost {
            effects.push(request_hello(id, lease_ms));
        }
        let connection = session.connection();
        self.availability_cache.mark_changed(node);
        self.connections.insert(node, connection);
    }

    /// The session of a node that has been welcomed.
    fn welcomed(&mut self, node: NodeId) -> Option<SessionId> {
        self.session_of(node).and_then(|(id, session)| session.epoch.map(|_| id))
    }

    fn session_of(&mut self, node: NodeId) -> Option<(SessionId, &mut Session)> {
        let id = *self.by_node.get(&node)?;
        Some((id, self.by_id.get_mut(&id)?))
    }
}

/// How long the process ran. 0 if none was started.
fn duration_us(outcome: &Outcome) -> u64 {
    match outcome.started_us {
        0 => 0,
        started_us => outcome.ended_us.saturating_sub(started_us),
    }
}
