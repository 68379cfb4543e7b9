//! The process of a control part: performs effects, may crash between any two of them, and starts
//! again from a snapshot or from the first entry.

use model::ClusterId;
use proto::record::{Pick, Place, RejectUnplaceable};
use reactor::control::{self, Config, Control, Effect, LeaderId};
use reactor::placement::{PlacementInput, Plan, Planner};
use state_machine::State;

use super::event::{ClientEvent, ControlEvent, Event, JournalEvent};
use super::{MS, SECOND, World, note, plan_checks};

/// The host of a control part, which may be down.
#[derive(Debug, Default)]
pub(super) struct Host {
    /// Identifies one start of the process. Unique across all hosts.
    pub(super) life: u64,
    pub(super) control: Option<Control>,
    /// Survives restarts of the control part, because earlier plans must not influence a plan.
    planner: Planner,
    /// The index of the last delivered entry.
    pub(super) delivered: u64,
    /// The number of the last timer. Earlier ones are ignored.
    timer: u64,
    /// The error of its wall clock.
    pub(super) skew_ms: i64,
    /// The highest level of batches that its version can apply.
    pub(super) level: u32,
    /// The term in which it accepts requests, if it believes that it leads.
    pub(super) leads_as: Option<LeaderId>,
}

impl World {
    pub(super) fn host_event(&mut self, event: ControlEvent) {
        match event {
            ControlEvent::Starts { host } => self.start_control(host),
            ControlEvent::LeadershipChange { life, leader } => {
                let Some(host) = self.host(life) else { return };
                let Some(leader) = leader else { return self.learn_of_new_leader(host) };
                if leader != self.journal.leader {
                    return; // The watch only shows the latest leader.
                }
                if self.hosts.len() > 1 && !self.is_right(host) {
                    return self.compare_clocks(host); // Checked first, so that another host will lead.
                }
                note!(self, "host {host}: leads as {leader:?}");
                self.hosts[host].leads_as = Some(leader);
                self.elect_single(life);
                self.compare_versions(life);
                self.control(life, control::Event::Leadership(Some(leader)));
            }
            ControlEvent::ProposalFailed { life, number, retry } => {
                note!(self, "life {life}: batch {number} failed, retry {retry}");
                self.control(life, control::Event::ProposeFailed { number, retry });
            }
            ControlEvent::Planned { life, plan } => {
                let (nodes, away) = (plan.places.len(), plan.rejected.len());
                note!(self, "life {life}: a plan for {nodes} nodes, {away} tasks rejected");
                self.control(life, control::Event::Planned(plan));
            }
            ControlEvent::Timer { life, number } => {
                if self.host(life).is_some_and(|host| self.hosts[host].timer == number) {
                    self.control(life, control::Event::Timer);
                }
            }
            ControlEvent::Confirmed { life, number, leader } => {
                let leads = leader == self.journal.leader && self.leading() == self.host(life);
                let is_leader = leads && self.host(life).is_some();
                self.control(life, control::Event::Confirmed { number, is_leader });
            }
            ControlEvent::ResumePlacement { life } => {
                self.control(life, control::Event::PausePlacement(false))
            }
            ControlEvent::CompareClocks { host } => self.compare_clocks(host),
        }
    }

    /// Passes an event to the control part of this life, if it is running, and performs the
    /// effects.
    pub(super) fn control(&mut self, life: u64, event: control::Event) {
        let Some(host) = self.host(life) else { return };
        let now = self.control_now(host);
        self.note_leader_clock(host, now.unix_ms);
        let Some(control) = &mut self.hosts[host].control else { return };
        let effects = control.handle(now, event);
        let torn = self.hostile && self.rng.chance(self.profile.torn);
        let torn_at = torn.then(|| self.rng.below(effects.len() as u64 + 1));
        for (at, effect) in effects.into_iter().enumerate() {
            if torn_at == Some(at as u64) {
                note!(self, "host {host}: crashes between two effects");
                return self.crash_control(host, 0);
            }
            self.perform(host, effect);
            if self.host(life).is_none() {
                return;
            }
        }
    }

    fn perform(&mut self, host: usize, effect: Effect) {
        let life = self.hosts[host].life;
        match effect {
            Effect::Propose { number, leader, record, .. } => {
                self.check_stamp(number, leader, &record);
                self.propose(life, number, leader, record);
            }
            Effect::Answer { id, answer } => {
                self.check_answer(id, &answer);
                let delay = self.rng.skewed(10, self.profile.link_us);
                self.after(delay, Event::Client(ClientEvent::Answered { id, answer }));
            }
            Effect::Send { session, message } => self.send_to_worker(session, message),
            Effect::Applied { index, state, .. } => {
                if index != self.hosts[host].delivered || state.applied() != index {
                    self.broken(format!("entry {index} was applied out of order"));
                }
                self.compare(host, &state);
                self.perhaps_take_snapshot(life, &state);
            }
            Effect::Plan { state, placement_input } => {
                let plan = if self.hostile && self.rng.chance(100) {
                    self.bad_plan(&state, &placement_input)
                } else {
                    self.plan(host, &state, &placement_input)
                };
                let delay = self.rng.skewed(50, self.profile.plan_us);
                self.after(delay, Event::Control(ControlEvent::Planned { life, plan }));
            }
            Effect::ConfirmLeadership { number } => {
                let Some(leader) = self.hosts[host].leads_as else { return };
                let delay = self.rng.skewed(50, self.profile.write_us);
                let event = ControlEvent::Confirmed { life, number, leader };
                self.after(delay, Event::Control(event));
            }
            Effect::Timer(at_ms) => {
                self.hosts[host].timer += 1;
                let number = self.hosts[host].timer;
                self.at(at_ms * MS, Event::Control(ControlEvent::Timer { life, number }));
            }
            Effect::Connections(connections) => self.note_connections(host, connections),
            Effect::Stop(error) => self.broken(format!("the control part stopped: {error}")),
        }
    }

    /// Makes a plan and checks it.
    fn plan(&mut self, host: usize, state: &State, placement_input: &PlacementInput) -> Plan {
        let plan = self.hosts[host].planner.plan(state, placement_input);
        let other = plan_checks::with_another_past(state, placement_input);
        if plan != other {
            self.broken(format!("a plan depends on the plans before it: {plan:?}, or {other:?}"));
        }
        if let Some(what) = plan_checks::violation(state, placement_input, &plan) {
            self.broken(what);
        }
        plan
    }

    /// Makes a plan without regard to any limits, because the state machine must check every pick again.
    fn bad_plan(&mut self, state: &State, placement_input: &PlacementInput) -> Plan {
        let nodes: Vec<_> =
            placement_input.nodes.keys().filter_map(|id| Some((*id, state.node(*id)?))).collect();
        let mut plan = Plan::default();
        for (_, run, task) in state.queue().iter().take(4) {
            let (Some((id, node)), Some(of)) = (self.rng.pick(&nodes), state.run(run)) else {
                break;
            };
            let most = self.rng.within(1, 8);
            let ordinals = proto::ranges(&of.tasks[task as usize].queued.clone().take_first(most));
            let pick = Pick {
                run: run.0,
                task,
                ordinals,
                prefetched: self.rng.chance(300),
                ..Pick::default()
            };
            let epoch = node.epoch.saturating_sub(self.rng.below(2));
            plan.places.push(Place { node_id: id.to_bytes(), epoch, picks: vec![pick] });
            let ordinals = vec![proto::record::Range { first: 0, last: self.rng.below(9) as u32 }];
            plan.rejected.push(RejectUnplaceable { run: run.0, task, ordinals });
        }
        plan
    }

    fn start_control(&mut self, host: usize) {
        if self.hosts[host].control.is_some() {
            return;
        }
        self.lives += 1;
        let life = self.lives;
        self.hosts[host].life = life;
        self.hosts[host].leads_as = None;
        self.clock.note_start();
        let snapshot = self.read_snapshot();
        self.hosts[host].delivered = snapshot.as_ref().map_or(0, |(index, ..)| *index);
        let id = ClusterId::from_bytes(&[life as u8; 16]);
        let sole_voter = self.profile.sole_voter.then(|| self.nodes[0].id);
        let lease_ms = self.profile.lease_ms;
        let level = self.version_of_next();
        self.hosts[host].level = level;
        let mut part = Control::new(Config { create_cluster: id, lease_ms, sole_voter, level });
        part.set_default_outlast_max_ms(self.profile.outlast_max_ms);
        self.hosts[host].control = Some(part);
        note!(self, "host {host}: life {life} begins and knows level {level}");
        if let Some((index, leader, state)) = snapshot {
            if state.level() > level {
                self.broken(format!(
                    "a snapshot of level {} where {level} is known",
                    state.level()
                ));
            }
            self.control(life, control::Event::Restored { index, leader, state });
        }
        if self.host(life).is_none() {
            return;
        }
        let after = match self.hosts.len() {
            1 => self.elect(host),
            _ => self.rng.skewed(0, 50 * MS),
        };
        self.after(after, Event::Journal(JournalEvent::Deliver { life }));
        if let Some(leading) = self.leading() {
            self.compare_versions(self.hosts[leading].life);
        }
    }

    /// Pauses placement for a while, as if the disk were nearly full.
    pub(super) fn pause_placement(&mut self, host: usize) {
        note!(self, "host {host}: places nothing for a while");
        let life = self.hosts[host].life;
        self.control(life, control::Event::PausePlacement(true));
        let delay = self.rng.skewed(MS, 5 * SECOND);
        self.after(delay, Event::Control(ControlEvent::ResumePlacement { life }));
    }

    /// Crashes the process and schedules its restart.
    pub(super) fn crash_control(&mut self, host: usize, more_us: u64) {
        if self.hosts[host].control.take().is_none() {
            return;
        }
        let life = self.hosts[host].life;
        self.crashes += 1;
        note!(self, "host {host}: life {life} is over");
        if self.hosts.len() == 1 {
            self.settle_pending();
        }
        self.lose_snapshot(life);
        self.control_died(life);
        for node in 0..self.nodes.len() {
            if self.nodes[node].daemon.as_ref().is_some_and(|daemon| daemon.down) {
                self.crash_daemon(node);
            }
        }
        self.lose_requests(life);
        let delay = more_us + self.rng.skewed(MS, 2 * SECOND);
        self.after(delay, Event::Control(ControlEvent::Starts { host }));
    }
}
