//! The control part of a node: batches commands into the journal, applies what the journal
//! delivers, and sends work to the sessions of the workers.
//!
//! One batch is in flight at a time. The next one collects all commands that arrive meanwhile, so
//! batches grow with the load and need no timer. Nothing is proposed before this node leads and has
//! applied everything that earlier leaders committed.

mod batch;
mod effect;
mod end_rate;
mod inline_placement;
mod leases;
mod mass_silence;
mod outlast;
mod pace;
mod planning;
mod sessions;
mod ticker;
mod time;
mod timekeeper;

use model::{ClusterId, NodeId, level};
use proto::record::{self, Batch, Header, command::Kind};
use proto::session::{ToControl, to_control::Kind as ToControlKind};
use state_machine::{Answer, Refusal, State};

use crate::Now;
use crate::clocks::WallClock;
use crate::placement::PlacementInput;
use batch::{Batcher, Origin, unavailable};
pub use effect::{
    Connection, Connections, Effect, Event, LeaderId, RequestId, SessionId, Unavailable,
};
use leases::Leases;
use pace::PlanPace;
use sessions::{Context, Sessions};
pub use ticker::Ticker;
use timekeeper::Timekeeper;

/// The settings of a control part.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// The id for a new cluster, if the journal is empty. `None` to wait for an existing cluster.
    pub create_cluster: Option<ClusterId>,
    /// The lease given to nodes, in milliseconds.
    pub lease_ms: u64,
    /// The node that runs the only voter, if there is just one. It needs no lease.
    pub sole_voter: Option<NodeId>,
    /// The highest level of batches that this binary can apply.
    pub level: u32,
}

/// The control part. Everything that must survive is in its [`State`]; the rest may be lost.
#[derive(Debug)]
pub struct Control {
    config: Config,
    /// The longest outage that attempts outlast unless an admin has set that, in milliseconds.
    default_outlast_max_ms: u64,
    state: State,
    leader: Option<LeaderId>,
    /// The leader that wrote the last delivered entry.
    last_entry_leader: Option<LeaderId>,
    /// Another member has led since this one did, or this one has never led.
    has_followed: bool,
    /// When this node was last elected.
    elected_at: Now,
    /// All entries of earlier leaders are applied.
    caught_up: bool,
    batcher: Batcher,
    sessions: Sessions,
    leases: Leases,
    ticker: Ticker,
    /// The leader for which a plan is being made. The plan is discarded if leadership changes.
    planning: Option<LeaderId>,
    /// Something has changed since the last plan was started.
    needs_plan: bool,
    plan_pace: PlanPace,
    /// When the last plan has asked for the next, by the time of the cluster.
    plan_again_ms: Option<u64>,
    /// When to look for elements that are stuck on their nodes, on the monotonic clock; `None` if none waits there.
    parked_look_ms: Option<u64>,
    /// What the planner needs beside the state and the nodes.
    placement: PlacementInput,
    /// The node is shutting down, so nothing more is placed.
    closing: bool,
    /// Placement is paused.
    placement_paused: bool,
    wall_clock: WallClock,
    timekeeper: Timekeeper,
    /// The highest level of batches that every control node can apply, as far as known.
    known_level: u32,
    /// The time of the current timer, on the monotonic clock.
    timer_at_ms: Option<u64>,
}

impl Control {
    /// A control part that has applied nothing yet.
    pub fn new(config: Config) -> Control {
        Control {
            config,
            default_outlast_max_ms: 0,
            state: State::new(),
            leader: None,
            last_entry_leader: None,
            has_followed: true,
            elected_at: Now::default(),
            caught_up: false,
            batcher: Batcher::default(),
            sessions: Sessions::new(config.lease_ms, config.sole_voter),
            leases: Leases::default(),
            ticker: Ticker::default(),
            planning: None,
            needs_plan: false,
            plan_pace: PlanPace::default(),
            plan_again_ms: None,
            parked_look_ms: None,
            placement: PlacementInput::default(),
            closing: false,
            placement_paused: false,
            wall_clock: WallClock::default(),
            timekeeper: Timekeeper::new(0),
            known_level: 0,
            timer_at_ms: None,
        }
    }

    /// Takes a wall clock before this time for certainly wrong, Unix milliseconds.
    pub fn with_clock_ms_min(self, clock_ms_min: u64) -> Control {
        Control { timekeeper: Timekeeper::new(clock_ms_min), ..self }
    }

    /// The state after the last applied entry.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// The arrival of the oldest heartbeat that a lease counts from, on the monotonic clock. `None`
    /// if this node does not lead, or no node has a lease that could expire.
    pub fn oldest_heartbeat_ms(&self) -> Option<u64> {
        self.leases.oldest_contact_ms(&self.state)
    }

    /// Handles one event and returns the effects to perform.
    pub fn handle(&mut self, now: Now, event: Event) -> Vec<Effect> {
        let now = self.believed_time(now, &event);
        let mut effects = Vec::new();

        match event {
            Event::Leadership(leader) => self.leadership(now, leader, &mut effects),
            Event::Request { id, command } => self.request(now, id, command, &mut effects),
            Event::Delivered { index, leader, record } => {
                self.delivered(now, index, leader, &record, &mut effects);
            }
            Event::ProposeFailed { number, retry } => {
                self.propose_failed(number, retry, &mut effects);
            }
            Event::Message { session, message } => {
                self.message(now, session, message, &mut effects)
            }
            Event::Confirmed { number, is_leader } => {
                self.confirmed(number, is_leader, &mut effects)
            }
            Event::SoleVoter(sole_voter) => {
                self.sessions.set_sole_voter(sole_voter);
                self.register_sessions(&mut effects);
            }
            Event::KnownLevel(level) => self.known_level = level,
            Event::ClockConfirmed(is_confirmed) => self.timekeeper.is_confirmed = is_confirmed,
            Event::SessionClosed(session) => self.sessions.close(session),
            Event::Planned(plan) => self.planned(plan),
            Event::Timer => self.timer_at_ms = None,
            Event::Restored { index, leader, state } => {
                self.restored(index, state, &mut effects);
                self.note_leader_of_entry(leader);
                self.catch_up(now, &mut effects);
            }
            Event::PausePlacement(pause) => {
                self.placement_paused = pause;
                self.needs_plan = true;
            }
            Event::SaveDiskSpace(saves) => {
                self.placement.saves_disk_space = saves;
                self.needs_plan = true;
            }
            Event::AwaitLists(lists) => {
                self.placement.awaited_lists = lists.into_iter().collect();
                self.needs_plan = true;
            }
            Event::Close => self.closing = true,
        }

        if let Some(number) = self.leases.next_confirmation(now.steady_ms) {
            effects.push(Effect::ConfirmLeadership { number });
        }
        self.advance_time(now, &mut effects);
        self.flush(now, &mut effects);
        self.plan(now, &mut effects);
        effects.extend(self.sessions.changed_connections().map(Effect::Connections));
        effects
    }

    /// Handles a message from a worker.
    fn message(
        &mut self,
        now: Now,
        session: SessionId,
        message: ToControl,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(heartbeat) = self.sessions.heartbeat(now, session, &message) {
            self.leases.heartbeat(heartbeat);
            return;
        }
        if self.sessions.offer(session, &message) {
            self.needs_plan = true;
            return;
        }

        // A lower measured load may let tasks with `by=measured` start.
        self.needs_plan |= matches!(message.kind, Some(ToControlKind::Condition(_)));

        let active = self.leader.is_some() && self.caught_up;
        let batcher = active.then_some(&mut self.batcher);
        let mut context = Context { state: &self.state, batcher, effects };
        self.sessions.message(now, session, message, &mut context);
    }

    /// Acknowledges the heartbeats that were waiting for a majority to confirm this leader.
    fn confirmed(&mut self, number: u64, is_leader: bool, effects: &mut Vec<Effect>) {
        let served = self.leases.confirmed(number, is_leader);
        let Some((term, _)) = self.leader else { return };

        let nodes = self.state.nodes().len();
        for heartbeat in served {
            let idle_ms = pace::idle_heartbeat_ms(self.config.lease_ms, nodes, heartbeat.at_ms);
            if self.sessions.acknowledge(&heartbeat, term, idle_ms, effects) {
                self.leases.note_contact(heartbeat.node, heartbeat.at_ms);
                self.sessions.refresh_extensions(&self.state, heartbeat.node, effects);
            }
        }
    }

    fn leadership(&mut self, now: Now, leader: Option<LeaderId>, effects: &mut Vec<Effect>) {
        if leader == self.leader {
            return;
        }
        self.leader = leader;
        self.elected_at = now;
        self.caught_up = false;
        let (in_flight, open) = self.batcher.drop_all();
        effects.extend(unavailable(in_flight, Unavailable::OutcomeUnknown));
        effects.extend(unavailable(open, Unavailable::NotLeader));
        self.leases.end();
        self.sessions.deregister_all();
        self.catch_up(now, effects);
    }

    fn note_leader_of_entry(&mut self, leader: LeaderId) {
        let before = self.last_entry_leader.replace(leader);
        self.has_followed |= before.is_some_and(|(_, member)| member != leader.1);
    }

    /// Starts to lead once the first entry of this leader is delivered, which means that all
    /// earlier ones are applied. That may happen before this node learns that it leads, and no
    /// further entry may follow.
    fn catch_up(&mut self, now: Now, effects: &mut Vec<Effect>) {
        if self.leader.is_some() && self.leader == self.last_entry_leader && !self.caught_up {
            self.caught_up = true;
            if std::mem::take(&mut self.has_followed) {
                self.timekeeper.begin(self.elected_at, &self.state);
            }
            self.leases.begin(now.steady_ms);
            self.ticker.begin(now);
            self.look_for_parked(now);
            self.create_cluster();
            self.register_sessions(effects);
        }
    }

    /// Registers every session that is not registered as it should be.
    fn register_sessions(&mut self, effects: &mut Vec<Effect>) {
        if self.leader.is_some() && self.caught_up {
            let batcher = Some(&mut self.batcher);
            self.sessions.register(&mut Context { state: &self.state, batcher, effects });
        }
    }

    /// Adds a request to the batch. If another node leads, the request is refused at once, instead
    /// of waiting for this node to be elected.
    fn request(&mut self, now: Now, id: RequestId, command: Kind, effects: &mut Vec<Effect>) {
        if self.leader.is_none() {
            return effects.extend(unavailable([Origin::Request(id)], Unavailable::NotLeader));
        }
        let prepared = self.lose_confirmed_node(&command, effects);
        let command = match prepared.and_then(|()| self.with_time(command, now)) {
            Ok(command) => command,
            Err(refusal) => {
                return effects.push(Effect::Answer { id, answer: Ok(Answer::Refused(refusal)) });
            }
        };
        if let Err(origin) = self.batcher.push(Origin::Request(id), command) {
            effects.extend(unavailable([origin], Unavailable::Overloaded));
        }
    }

    fn delivered(
        &mut self,
        now: Now,
        index: u64,
        leader: LeaderId,
        bytes: &[u8],
        effects: &mut Vec<Effect>,
    ) {
        let mut events = Vec::new();
        if bytes.is_empty() {
            self.state.skip_entry(index);
        } else {
            match state_machine::decode_up_to(self.config.level, index, bytes) {
                Ok(batch) => events = self.apply_batch(now, index, leader, batch, effects),
                Err(error) => return effects.push(Effect::Stop(error)),
            }
        }

        self.needs_plan = true;
        effects.push(Effect::Applied { index, events, state: self.state.clone() });
        self.note_leader_of_entry(leader);
        self.catch_up(now, effects);
    }

    /// Applies a committed batch, answers its requests and informs the workers. Returns its events.
    fn apply_batch(
        &mut self,
        now: Now,
        index: u64,
        leader: LeaderId,
        batch: Batch,
        effects: &mut Vec<Effect>,
    ) -> Vec<state_machine::Event> {
        let was_recovering = self.state.is_recovering();
        let level = self.state.level();
        let shifts = self.state.cluster_time().shifts;
        let applied = self.state.apply(index, leader, &batch);

        if self.state.cluster_time().shifts != shifts {
            self.plan_again_ms = None; // The next plan asks again, by the new time.
        }
        if self.state.is_recovering() && !was_recovering && self.caught_up {
            // Earlier leaders acknowledged only heartbeats that arrived before this entry.
            self.leases.begin(now.steady_ms);
        }

        let number = batch.header.map_or(0, |header| header.number);
        let mine = self.leader == Some(leader);
        if let Some(origins) = self.batcher.delivered(mine, number) {
            if applied.refused.is_some() {
                effects.extend(unavailable(origins, Unavailable::NotLeader));
                self.retry_lost(effects);
            } else {
                self.answer(now, origins, batch, applied.answers, effects);
            }
        }

        for event in &applied.events {
            if let state_machine::Event::NodeRegistered { node, .. }
            | state_machine::Event::NodeLost { node, .. } = event
            {
                self.leases.node_changed(*node);
            }
        }
        self.sessions.events(now, &self.state, &applied.events, effects);
        self.watch_prefetched(now, &applied.events);
        if level > 0 && self.state.level() > level {
            self.review_after_upgrade(effects);
        }
        applied.events
    }

    /// A migration may have changed the maximum for extensions, and nodes may have reported what
    /// the former level did not store.
    fn review_after_upgrade(&mut self, effects: &mut Vec<Effect>) {
        if self.caught_up {
            self.propose_default_outlast();
        }
        self.register_sessions(effects);
    }

    fn restored(&mut self, index: u64, mut state: State, effects: &mut Vec<Effect>) {
        if index > state.applied() {
            state.skip_entry(index); // Entries of the journal itself follow the last batch.
        }
        self.state = state;
        // The skipped entries may have registered any of these nodes, so check all leases.
        for node in self.state.nodes().keys() {
            self.leases.node_changed(*node);
        }
        let state = self.state.clone();
        effects.push(Effect::Applied { index, events: Vec::new(), state });
        // The batch in flight may be part of the snapshot, and is not delivered then.
        effects.extend(unavailable(self.batcher.drop_any_in_flight(), Unavailable::OutcomeUnknown));
        self.retry_lost(effects);
    }

    fn create_cluster(&mut self) {
        self.propose_default_outlast();
        if let (None, Some(id)) = (self.state.cluster(), self.config.create_cluster) {
            let create_cluster =
                record::CreateCluster { cluster_id: id.to_bytes(), incarnation: 1 };
            self.batcher.push_first(Origin::Internal, Kind::CreateCluster(create_cluster));
        }
    }

    fn answer(
        &mut self,
        now: Now,
        origins: Vec<Origin>,
        batch: Batch,
        answers: Vec<Answer>,
        effects: &mut Vec<Effect>,
    ) {
        let term = self.leader.map_or(0, |(term, _)| term);
        let commands = batch.commands.into_iter().filter_map(|command| command.kind);

        for ((origin, answer), command) in origins.into_iter().zip(answers).zip(commands) {
            match origin {
                Origin::Request(id) if answer == Answer::Refused(Refusal::TicksDue) => {
                    self.request(now, id, command, effects);
                }
                Origin::Request(id) => effects.push(Effect::Answer { id, answer: Ok(answer) }),
                Origin::Register { session, hello } => {
                    let batcher = Some(&mut self.batcher);
                    let mut context = Context { state: &self.state, batcher, effects };
                    let welcome =
                        self.sessions.registered(session, hello, &answer, term, &mut context);
                    if let Some((node, at_ms)) = welcome {
                        self.leases.note_contact(node, at_ms);
                        self.plan_pace.note_registration(self.state.nodes().len(), now.steady_ms);
                    }
                }
                Origin::Report { session, number } => {
                    self.sessions.reported(session, number, effects);
                }
                Origin::Extensions(node) => {
                    self.sessions.send_extensions(&self.state, node, effects)
                }
                Origin::Plan | Origin::Ticks | Origin::Internal => {}
            }
        }
    }

    fn propose_failed(&mut self, number: u64, retry: bool, effects: &mut Vec<Effect>) {
        if retry
            && let Some(leader) = self.leader
            && let Some((record, commands)) = self.batcher.in_flight(number)
        {
            return effects.push(Effect::Propose { number, leader, record, commands });
        }

        let lost = self.batcher.drop_in_flight(number);
        if lost.is_empty() {
            return; // Its entry, or another leader, came first.
        }
        effects.extend(unavailable(lost, Unavailable::OutcomeUnknown));
        self.retry_lost(effects);
    }

    /// Proposes again what may have been in a lost batch: the creation of the cluster, reports and
    /// registrations.
    fn retry_lost(&mut self, effects: &mut Vec<Effect>) {
        self.batcher.drop_session_commands();
        self.sessions.deregister_all();
        if self.caught_up {
            self.create_cluster();
            self.register_sessions(effects);
        }
    }

    /// Proposes the open batch if none is in flight.
    fn flush(&mut self, now: Now, effects: &mut Vec<Effect>) {
        let Some(leader) = self.leader else { return };
        if !self.caught_up {
            return;
        }

        let incarnation = self.state.cluster().map_or(0, |cluster| cluster.incarnation);
        let level = self.level();
        let time_ms = self.timekeeper.stamp(now, &self.state);
        let clock = Some(self.timekeeper.report(now, time_ms, &self.state));

        let may_place = self.may_place() && self.planning.is_none() && !self.batcher.has_plan();
        let inline_placement = |batch: &Batch| {
            if !may_place {
                return Vec::new();
            }
            let input = || self.sessions.placement_input(now, &self.placement);
            let Some(plan) = inline_placement::plan(&self.state, leader, batch, input) else {
                return Vec::new();
            };
            self.placement.turn = plan.turn;
            plan.commands().collect()
        };

        let header = Header {
            leader_term: leader.0,
            leader_node: leader.1,
            level,
            incarnation: incarnation.into(),
            time_ms,
            number: 0,
            clock,
        };
        if let Some(number) = self.batcher.seal(header, inline_placement)
            && let Some((record, commands)) = self.batcher.in_flight(number)
        {
            effects.push(Effect::Propose { number, leader, record, commands });
        }
    }

    /// The level of the next batch: the highest one that every control node can apply, so that
    /// the previous release keeps working during an upgrade. It never decreases. A new cluster starts with
    /// the level of the node that creates it.
    fn level(&self) -> u32 {
        if self.state.cluster().is_none() {
            return self.config.level;
        }
        // A control node that has not answered may have the previous release, but no older one.
        let of_all = self.known_level.max(level::PREVIOUS);
        of_all.min(self.config.level).max(self.state.level())
    }
}
