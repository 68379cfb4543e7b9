//! The worker part of a node: passes assignments to its supervisor and reports the results.
//!
//! It holds no state that must survive. The supervisor outlives it, and tells every new daemon
//! which assignments it has seen, what is running and what has ended. An end is reported again
//! until it is acknowledged as committed; only then may the supervisor forget it.

mod config;
mod due;
mod extensions;
mod failing_gpus;
mod hello;
mod images;
mod lease;
mod offer;
mod report;
mod start;

use std::collections::{BTreeMap, BTreeSet};

pub use config::Config;
use extensions::HeldExtensions;
use failing_gpus::FailingGpus;
use lease::Lease;
use model::{
    Attempt, Element, FaultKind, GpuSet, Load, NodeCondition, PinnedImage, Resources, RunId,
};
use offer::OfferTimer;
use proto::job::{Crowding, EngineEnforcement, ImagePull, Unstored};
use proto::session::{
    Assignment, Predecessors, SupervisorLost, ToControl, ToWorker, Welcome, not_admitted,
    to_control, to_worker,
};
use proto::supervisor::{
    self, Forget, FromSupervisor, Shutdown, ToSupervisor, from_supervisor, to_supervisor,
};
use report::Outbox;
use task_variables::gpus::Gpus;

use crate::Now;

/// An input of the worker part.
#[derive(Clone, Debug)]
pub enum Event {
    /// A session with a control node was opened.
    SessionOpened,
    /// The session was closed.
    SessionClosed,
    /// A control node sent a message.
    FromControl(ToWorker),
    /// A supervisor is connected. `recovered` are the ends of its predecessor's attempts, as found
    /// on disk.
    SupervisorUp {
        /// The hello of the supervisor.
        hello: supervisor::Hello,
        /// The recovered ends.
        recovered: Vec<proto::job::AttemptEnd>,
    },
    /// Which supervisors of the node have run on this machine, for all later hellos.
    Predecessors(Predecessors),
    /// The supervisor sent a message.
    FromSupervisor(FromSupervisor),
    /// The supervisor has stopped responding, or responds again.
    SupervisorResponds(bool),
    /// The supervisor is gone.
    SupervisorLost,
    /// The load of the machine has changed.
    Measured(Load),
    /// The images that the node is pulling have changed, or their progress.
    Pulling(Vec<ImagePull>),
    /// The node has resolved the name of an image for an attempt, which now waits for [`Effect::UseImage`].
    FoundImage(Attempt, PinnedImage),
    /// Other attempts wait for their artifacts to be stored, or for another reason.
    Storing(Vec<Unstored>),
    /// The forwarding of output has got further, or has fallen behind.
    Forwarding(Vec<proto::job::Forwarding>),
    /// The health command has failed for this cause, or has succeeded.
    Checked(Option<String>),
    /// Other machines reach this one at this host from now on.
    Moved(String),
    /// The node has looked for its GPUs again.
    FoundGpus(Gpus),
    /// Which limits the container engine enforces, if there is one.
    EngineEnforces(Option<EngineEnforcement>),
    /// The time of the last [`Effect::Timer`] has come.
    Timer,
    /// The node is shutting down, so its tasks have to end.
    Down,
}

/// An action for the node to perform.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Send a message to the control node.
    ToControl(ToControl),
    /// Send a message to the supervisor.
    ToSupervisor(Box<ToSupervisor>),
    /// Return [`Event::Timer`] at this monotonic time, in milliseconds. Replaces any earlier timer.
    Timer(u64),
    /// Leave the session and try another control node, because this one does not answer.
    LeaveSession,
    /// Tell the operator that the node is registered from another machine.
    NotAdmitted(not_admitted::Reason),
    /// Let an attempt start if this is the image of its [`Event::FoundImage`]. Otherwise get it, and report again.
    UseImage {
        /// The attempt.
        attempt: Attempt,
        /// The image of its run.
        image: PinnedImage,
    },
}

/// The worker part.
#[derive(Debug)]
pub struct Worker {
    config: Config,
    /// The hello of the supervisor, while it is running.
    supervisor: Option<supervisor::Hello>,
    /// `None` while they are not known.
    predecessors: Option<Predecessors>,
    /// The attempts that the supervisor holds: waiting, running, or ended but not forgotten.
    held: BTreeSet<Attempt>,
    /// The ends of a former supervisor's attempts, until they are committed.
    recovered: Vec<proto::job::AttemptEnd>,
    session_open: bool,
    last_hello: u64,
    /// The epoch in which this session is registered.
    epoch: Option<u64>,
    outbox: Outbox,
    lease: Lease,
    extensions: HeldExtensions,
    offers: OfferTimer,
    /// The node is shutting down.
    leaving: bool,
    load: Option<Load>,
    pulls: Vec<ImagePull>,
    /// What the node has found for the attempts that wait to be told their image.
    found_images: BTreeMap<Attempt, PinnedImage>,
    /// As in the last welcome.
    leader_pins_images: bool,
    unstored: Vec<Unstored>,
    /// The attempts that wait for an output file, according to the supervisor.
    stalled_files: Vec<proto::job::Attempt>,
    crowding: Option<Crowding>,
    /// The faults that the supervisor has reported.
    supervisor_faults: NodeCondition,
    /// The faults that the daemon has found.
    own_faults: NodeCondition,
    /// The GPUs that the last hello has left out because of a fault.
    withheld_gpus: GpuSet,
    failing_gpus: FailingGpus,
    forwarding: Vec<proto::job::Forwarding>,
    /// Which limits the container engine enforces.
    engine: Option<EngineEnforcement>,
    /// The time of the current timer, on the monotonic clock.
    timer_at_ms: Option<u64>,
}

impl Worker {
    /// A worker part without a supervisor or a session.
    pub fn new(config: Config) -> Worker {
        let last_hello = u64::from(config.life) << 32;
        let offers = OfferTimer::new(config.capacity);
        Worker {
            config,
            supervisor: None,
            predecessors: None,
            held: BTreeSet::new(),
            recovered: Vec::new(),
            session_open: false,
            last_hello,
            epoch: None,
            outbox: Outbox::default(),
            lease: Lease::default(),
            extensions: HeldExtensions::default(),
            offers,
            leaving: false,
            load: None,
            pulls: Vec::new(),
            found_images: BTreeMap::new(),
            leader_pins_images: false,
            unstored: Vec::new(),
            stalled_files: Vec::new(),
            crowding: None,
            supervisor_faults: NodeCondition::default(),
            own_faults: NodeCondition::default(),
            withheld_gpus: GpuSet::default(),
            failing_gpus: FailingGpus::default(),
            forwarding: Vec::new(),
            engine: None,
            timer_at_ms: None,
        }
    }

    /// How many attempts are running, according to the supervisor.
    pub fn running(&self) -> usize {
        self.outbox.running()
    }

    /// Whether the supervisor holds no attempt, and every end is committed.
    pub fn is_idle(&self) -> bool {
        self.held.is_empty() && self.recovered.is_empty()
    }

    /// Whether the node is registered in an open session.
    pub fn is_registered(&self) -> bool {
        self.epoch.is_some() && self.session_open
    }

    /// When the node has to kill its supervisor, on the monotonic clock. One that does not respond
    /// would let its tasks outlive the lease and their extensions, or a shutdown.
    pub fn kill_supervisor_at_ms(&self) -> Option<u64> {
        if !self.own_faults.has(FaultKind::Supervisor) {
            None
        } else if self.leaving {
            Some(0)
        } else {
            // All tasks end with the supervisor, so the one with the least time decides.
            let unfinished = self.held.iter().filter(|attempt| !self.outbox.has_ended(attempt));
            let extra_ms = unfinished.map(|attempt| self.extensions.total_ms(attempt)).min();
            Some(self.lease.kill_at_ms()?.saturating_add(extra_ms.unwrap_or(0)))
        }
    }

    /// Handles one event and returns the effects to perform.
    pub fn handle(&mut self, now: Now, event: Event) -> Vec<Effect> {
        self.handle_all(now, [event])
    }

    /// Handles events that have arrived together, so that a single report covers their ends.
    pub fn handle_all(&mut self, now: Now, events: impl IntoIterator<Item = Event>) -> Vec<Effect> {
        let mut effects = Vec::new();
        for event in events {
            self.on_event(now, event, &mut effects);
        }
        self.review_gpus(now);
        if self.unfit_gpus() != self.withheld_gpus {
            self.hello(now, &mut effects);
        }
        self.report(now, &mut effects);
        self.heartbeat(now, &mut effects);
        self.offer(now, &mut effects);
        self.set_timer(&mut effects);
        effects
    }

    fn on_event(&mut self, now: Now, event: Event, effects: &mut Vec<Effect>) {
        match event {
            Event::SessionOpened => {
                self.session_open = true;
                self.lease.session_opened(now.steady_ms);
                self.hello(now, effects);
            }
            Event::SessionClosed => {
                self.session_open = false;
                self.lease.session_closed();
                self.leave_session();
            }
            Event::FromControl(message) => self.on_control_message(now, message, effects),

            Event::SupervisorUp { hello, recovered } => {
                self.recovered.extend(recovered);
                self.held = hello.held.iter().map(|held| Attempt::from(*held)).collect();
                self.offers.held(&self.held);
                self.lease.adopt(hello.lease.unwrap_or_default());
                self.extensions = HeldExtensions::default();
                self.crowding.clone_from(&hello.crowding);
                self.supervisor_faults =
                    proto::node_condition(&hello.faults, &hello.degraded, hello.crowding.as_ref());
                self.supervisor = Some(hello);
                self.stalled_files.clear();
                self.set_own_fault(now, FaultKind::Supervisor, None);
                self.hello(now, effects);
            }
            Event::FromSupervisor(message) => self.on_supervisor_message(now, message, effects),
            Event::Predecessors(predecessors) => self.predecessors = Some(predecessors),
            Event::SupervisorResponds(responds) => {
                let cause = if responds { None } else { Some(String::new()) };
                self.set_own_fault(now, FaultKind::Supervisor, cause);
                self.condition(effects);
            }
            Event::SupervisorLost => self.supervisor_lost(effects),

            Event::Measured(load) => {
                self.load = Some(load);
                self.condition(effects);
            }
            Event::Moved(host) if host == self.config.host => {}
            Event::Moved(host) => {
                self.config.host = host;
                self.hello(now, effects);
            }
            Event::FoundGpus(gpus) if gpus == self.config.gpus => {}
            Event::FoundGpus(gpus) => {
                self.config.gpus = gpus;
                self.hello(now, effects);
            }
            Event::EngineEnforces(engine) if engine == self.engine => {}
            Event::EngineEnforces(engine) => {
                self.engine = engine;
                self.condition(effects);
            }
            Event::Pulling(pulls) if pulls == self.pulls => {}
            Event::Pulling(pulls) => {
                self.set_pulls(now, pulls);
                self.condition(effects);
            }
            Event::FoundImage(attempt, found) => self.found_image(attempt, found, effects),
            Event::Storing(unstored) if unstored == self.unstored => {}
            Event::Storing(unstored) => {
                self.unstored = unstored;
                self.condition(effects);
            }
            Event::Forwarding(forwarding) => {
                self.forwarding = forwarding;
                self.condition(effects);
            }
            Event::Checked(failure) => {
                self.set_own_fault(now, FaultKind::HealthCommand, failure);
                self.condition(effects);
            }

            Event::Timer => self.timer_at_ms = None,
            Event::Down => {
                // Stop further placements before ending the tasks.
                self.leaving = true;
                self.condition(effects);
                effects.push(to_supervisor(to_supervisor::Kind::Shutdown(Shutdown {})));
            }
        }
    }

    fn leave_session(&mut self) {
        self.epoch = None;
        self.offers.deregistered();
        self.outbox.session_closed();
    }

    fn on_welcome(&mut self, now: Now, welcome: Welcome, effects: &mut Vec<Effect>) {
        let current = self.supervisor.as_ref().map(|supervisor| &supervisor.supervisor_id);
        let latest = welcome.hello_number == self.last_hello;
        if current != Some(&welcome.supervisor_id) || !latest {
            return; // This answers an older hello, perhaps of a supervisor that is gone.
        }
        if !self.lease.accepts_term(welcome.term, now.steady_ms) {
            return; // That leader was deposed.
        }
        self.leave_session();
        self.epoch = Some(welcome.epoch);
        self.offers.schedule(now.steady_ms);
        self.recovered.clear();
        let lease = self.lease.registered(welcome.hello_number, welcome.lease_ms, now.steady_ms);
        effects.extend(lease.map(|lease| to_supervisor(to_supervisor::Kind::Lease(lease))));
        self.leader_pins_images = welcome.pins_images;
        self.ask_for_images_again(effects);
    }

    fn on_control_message(&mut self, now: Now, message: ToWorker, effects: &mut Vec<Effect>) {
        match message.kind {
            Some(to_worker::Kind::Welcome(welcome)) => self.on_welcome(now, welcome, effects),
            Some(to_worker::Kind::Assign(assign)) if self.epoch == Some(assign.epoch) => {
                self.offers.schedule(now.steady_ms); // The assignment has used up the offer.
                for assignment in assign.assignments {
                    self.start(now, assign.epoch, assignment, effects);
                }
            }

            Some(to_worker::Kind::Stop(stop)) => {
                effects.push(to_supervisor(to_supervisor::Kind::Stop(stop)));
            }
            Some(to_worker::Kind::Withdraw(withdraw)) => {
                effects.push(to_supervisor(to_supervisor::Kind::Withdraw(withdraw)));
            }
            Some(to_worker::Kind::Signal(signal)) => {
                effects.push(to_supervisor(to_supervisor::Kind::Signal(signal)));
            }
            Some(to_worker::Kind::Extensions(extensions)) => {
                self.extensions.note_sent(&extensions);
                effects.push(to_supervisor(to_supervisor::Kind::Extensions(extensions)));
            }
            Some(to_worker::Kind::Timeout(timeout)) => {
                effects.push(to_supervisor(to_supervisor::Kind::Timeout(timeout)));
            }

            Some(to_worker::Kind::UseImage(answer)) => self.use_image(answer, effects),
            Some(to_worker::Kind::ReportAck(ack)) => self.on_report_ack(ack.number, effects),
            Some(to_worker::Kind::LeaseAck(ack)) => {
                if self.lease.accepts_term(ack.term, now.steady_ms)
                    && let Some(lease_update) = self.lease.acknowledged(ack, now.steady_ms)
                {
                    effects.push(to_supervisor(to_supervisor::Kind::Lease(lease_update)));
                }
            }
            Some(to_worker::Kind::RequestHello(request)) if self.supervisor.is_some() => {
                self.last_hello = self.last_hello.max(request.number_above);
                match self.lease.require(request.lease_ms, now.steady_ms) {
                    Some(lease_update) => {
                        effects.push(to_supervisor(to_supervisor::Kind::Lease(lease_update)))
                    }
                    None => self.hello(now, effects),
                }
            }
            Some(to_worker::Kind::NotAdmitted(refusal)) => {
                effects.push(Effect::NotAdmitted(refusal.reason()));
            }

            // These are handled by the node.
            Some(
                to_worker::Kind::Assign(_)
                | to_worker::Kind::RequestHello(_)
                | to_worker::Kind::OpenExec(_)
                | to_worker::Kind::ReadOutput(_)
                | to_worker::Kind::StopReading(_),
            )
            | None => {}
        }
    }

    /// Lets the supervisor forget the attempts whose ends the leader has acknowledged.
    fn on_report_ack(&mut self, number: u64, effects: &mut Vec<Effect>) {
        let attempts = self.outbox.acknowledged(number);
        if attempts.is_empty() {
            return;
        }

        for attempt in &attempts {
            self.held.remove(attempt);
            self.found_images.remove(attempt);
        }
        let attempts = attempts.into_iter().map(Into::into).collect();
        effects.push(to_supervisor(to_supervisor::Kind::Forget(Forget { attempts })));
    }

    /// Starts what the supervisor has not seen. It would refuse the rest, which therefore does not
    /// count as held.
    fn start(
        &mut self,
        now: Now,
        epoch: u64,
        mut assignment: Assignment,
        effects: &mut Vec<Effect>,
    ) {
        let Some(supervisor) = &mut self.supervisor else { return };
        let seen = if supervisor.seen_epoch == epoch { supervisor.seen_seq } else { 0 };
        let seen_items =
            (seen + 1).saturating_sub(assignment.seq).min(assignment.items.len() as u64);
        assignment.items.drain(..seen_items as usize);
        assignment.seq += seen_items;
        if assignment.items.is_empty() {
            return;
        }
        let last = assignment.seq + assignment.items.len() as u64 - 1;
        supervisor.seen_epoch = epoch;
        supervisor.seen_seq = last;
        let run = RunId(assignment.run);
        let task = assignment.task;
        let wants = assignment.spec.as_ref().and_then(|spec| spec.resources.as_ref());
        let wants = wants.map(Resources::from).unwrap_or_default();
        for item in &assignment.items {
            let element = Element { run, task, index: item.index };
            let attempt = Attempt { element, number: item.attempt };
            self.held.insert(attempt);
            self.offers.assigned(attempt, wants);
            self.failing_gpus.assigned(attempt, &assignment, now.steady_ms);
        }
        let start = start::message(&self.config, epoch, assignment);
        effects.push(to_supervisor(to_supervisor::Kind::Start(start)));
    }

    fn on_supervisor_message(
        &mut self,
        now: Now,
        message: FromSupervisor,
        effects: &mut Vec<Effect>,
    ) {
        match message.kind {
            Some(from_supervisor::Kind::Started(started)) => {
                if let Some(attempt) = started.attempt {
                    self.failing_gpus.started(attempt.into(), now.steady_ms);
                    self.outbox.started(attempt.into(), started.started_us, now.steady_ms);
                    if started.has_printed {
                        self.outbox.printed(attempt.into());
                    }
                }
            }
            Some(from_supervisor::Kind::Ended(ended)) => {
                if let (Some(attempt), Some(outcome)) = (ended.attempt, ended.outcome) {
                    self.offers.ended(attempt.into());
                    self.failing_gpus.ended(attempt.into(), &outcome, now.steady_ms);
                    self.outbox.ended(Attempt::from(attempt), outcome, ended.urgent);
                }
            }
            Some(from_supervisor::Kind::StalledFiles(stalled)) => {
                self.stalled_files = stalled.attempts;
                self.condition(effects);
            }
            Some(from_supervisor::Kind::Condition(condition)) => {
                self.supervisor_faults = condition.node_condition();
                self.crowding = condition.crowding;
                self.condition(effects);
            }
            Some(from_supervisor::Kind::Lease(lease_update)) => {
                if let Some(supervisor) = &mut self.supervisor {
                    supervisor.lease = Some(lease_update);
                }
                if self.lease.echoed(lease_update) {
                    self.hello(now, effects);
                }
            }
            Some(from_supervisor::Kind::ExtensionsHeld(held)) => {
                self.extensions.confirm(held.version);
                if self.session_open {
                    effects.push(to_control(to_control::Kind::ExtensionsHeld(held)));
                }
            }
            Some(
                from_supervisor::Kind::Hello(_)
                | from_supervisor::Kind::Output(_)
                | from_supervisor::Kind::Description(_)
                | from_supervisor::Kind::Stage(_),
            )
            | None => {}
        }
    }

    /// Keeps the ends that the lost supervisor had reported. They are recovered ends now.
    fn supervisor_lost(&mut self, effects: &mut Vec<Effect>) {
        self.supervisor = None;
        self.supervisor_faults = NodeCondition::default();
        self.crowding = None;
        self.held.clear();
        self.failing_gpus.forget_attempts();
        self.offers.held(&self.held);
        self.epoch = None;
        self.recovered.extend(self.outbox.drain_ends());
        if self.session_open {
            effects.push(to_control(to_control::Kind::SupervisorLost(SupervisorLost {})));
        }
    }
}

fn to_control(kind: to_control::Kind) -> Effect {
    Effect::ToControl(ToControl { kind: Some(kind) })
}

fn to_supervisor(kind: to_supervisor::Kind) -> Effect {
    Effect::ToSupervisor(Box::new(ToSupervisor { kind: Some(kind) }))
}
