//! A model of the supervisor, according to its protocol: it holds each attempt from its assignment
//! until the end is committed, and starts it at most once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::slots::{LastAssignment, Slots};
use model::{Attempt, Element, Ending, Fence, NotStarted, Outcome, Resources, RunId, StopCause};
use model::{OnLost, SupervisorId, TaskSpec, lease_kill_ms, lease_term_ms};
use proto::job::Crowding;
use proto::supervisor::{
    Condition, Ended, FromSupervisor, Hello, Lease, Stage, Staged, Start, Started, ToSupervisor,
    from_supervisor, to_supervisor,
};

use super::event::{Event, NodeEvent, ProcessEvent};
use super::outages::Extended;
use super::task::Behaviour;
use super::{MS, SECOND, World, note};

#[derive(Debug)]
pub(super) struct Supervisor {
    pub(super) id: SupervisorId,
    /// The latest connection with a greeting.
    connection: u64,
    seen: LastAssignment,
    slots: Slots,
    held: BTreeMap<Attempt, Held>,
    /// Stops everything, accepts nothing, and exits once all attempts are forgotten.
    down: bool,
    /// The last lease it was given.
    pub(super) lease: Lease,
    pub(super) extended: Extended,
    is_processor: bool,
    /// The jobs on a processor that its current executor has not been given.
    unfollowed: BTreeSet<Attempt>,
}

#[derive(Debug)]
struct Held {
    spec: Arc<TaskSpec>,
    fence: Fence,
    phase: Phase,
    /// While it waits for its image: the number of its assignment, and the request to the daemon.
    staging: Option<(u64, Stage)>,
}

#[derive(Clone, Debug)]
enum Phase {
    Waiting,
    Running {
        pid: u64,
        started_us: u64,
    },
    /// The process has ended, and its frame is being written to disk.
    Ending(Outcome),
    Ended(Outcome),
}

/// An `End` frame that a supervisor has written to the disk of its node.
#[derive(Clone, Debug)]
pub(super) struct Frame {
    pub(super) outcome: Outcome,
    pub(super) by: SupervisorId,
    pub(super) synced: bool,
}

impl Supervisor {
    pub(super) fn new(id: SupervisorId, capacity: Resources, is_processor: bool) -> Supervisor {
        let (slots, held) = (Slots::new(capacity), BTreeMap::new());
        let (lease, unfollowed) = (Lease::default(), BTreeSet::new());
        Supervisor {
            id,
            connection: 0,
            seen: LastAssignment::default(),
            slots,
            held,
            down: false,
            lease,
            extended: Extended::default(),
            is_processor,
            unfollowed,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.followed().next().is_none()
    }

    /// The process of an attempt that is running.
    pub(super) fn pid_of(&self, attempt: Attempt) -> Option<u64> {
        let Phase::Running { pid, .. } = self.held.get(&attempt)?.phase else { return None };
        Some(pid)
    }

    /// The attempts that end with the lease.
    fn leased(&self) -> Vec<Attempt> {
        let leased = self.held.iter().filter(|(attempt, held)| {
            held.spec.on_lost != OnLost::Wait && !self.extended.attempts.contains_key(attempt)
        });
        leased.map(|(attempt, _)| *attempt).collect()
    }

    fn followed(&self) -> impl Iterator<Item = (&Attempt, &Held)> {
        self.held.iter().filter(|(attempt, _)| !self.unfollowed.contains(attempt))
    }

    /// A new executor knows nothing, and the processor only what it was asked to start.
    fn replace_executor(&mut self) {
        let waiting = self.held.extract_if(.., |_, held| matches!(held.phase, Phase::Waiting));
        waiting.for_each(|(attempt, _)| self.slots.remove(attempt));
        self.seen = LastAssignment::default();
        self.unfollowed = self.held.keys().copied().collect();
    }

    fn hello(&self) -> Hello {
        Hello {
            version: proto::SUPERVISOR_VERSION,
            supervisor_id: self.id.to_bytes(),
            containment: "cgroup-v2".to_owned(),
            seen_epoch: self.seen.epoch,
            seen_seq: self.seen.seq,
            held: self.followed().map(|(attempt, _)| (*attempt).into()).collect(),
            lease: Some(self.lease),
            level: model::level::HIGHEST,
            ..Hello::default()
        }
    }

    /// The messages that directly follow the hello.
    fn replay(&self) -> Vec<from_supervisor::Kind> {
        self.followed().filter_map(|(attempt, held)| held.news(*attempt)).collect()
    }

    /// The timeouts that have changed for the jobs of an earlier executor. A new one knows only those of `start`.
    fn new_timeouts(&self, start: &Start) -> Vec<proto::job::AttemptTimeout> {
        let timeout_ms = start.spec.as_ref().map_or(0, |spec| spec.timeout_ms);
        let mut changed = Vec::new();
        for item in &start.items {
            let element = Element { run: RunId(start.run), task: start.task, index: item.index };
            let attempt = Attempt { element, number: item.attempt };
            if self.unfollowed.contains(&attempt)
                && self.held[&attempt].spec.timeout_ms != timeout_ms
            {
                let attempt = Some(attempt.into());
                changed.push(proto::job::AttemptTimeout { attempt, timeout_ms });
            }
        }
        changed
    }

    /// Queues the attempts that it has not seen yet. Returns the requests for their images, and what a
    /// processor says of those that it has.
    fn enqueue(&mut self, start: &Start) -> Vec<from_supervisor::Kind> {
        let mut news = Vec::new();
        let Some(Ok(spec)) = start.spec.clone().map(TaskSpec::try_from) else { return news };
        let spec = Arc::new(spec);
        let old = self.seen.record(start.epoch, start.seq, start.items.len());
        for (seq, item) in (start.seq..).zip(&start.items).skip(old) {
            let element = Element { run: RunId(start.run), task: start.task, index: item.index };
            let attempt = Attempt { element, number: item.attempt };
            if self.unfollowed.remove(&attempt) {
                news.extend(self.held[&attempt].news(attempt));
                continue;
            }
            let container = start.spec.as_ref().and_then(|spec| spec.container.clone());
            let staging = if spec.container.image.is_empty() {
                self.slots.enqueue(attempt, seq, spec.priority, spec.resources);
                None
            } else {
                Some((seq, Stage { attempt: Some(attempt.into()), container, ..Stage::default() }))
            };
            let fence = Fence(start.fence);
            let held = Held { spec: spec.clone(), fence, phase: Phase::Waiting, staging };
            news.extend(held.news(attempt));
            self.held.insert(attempt, held);
        }
        news
    }
}

impl Held {
    fn news(&self, attempt: Attempt) -> Option<from_supervisor::Kind> {
        match &self.phase {
            Phase::Running { started_us, pid } => Some(started(attempt, *started_us, *pid)),
            Phase::Ended(outcome) => Some(ended(attempt, outcome)),
            Phase::Waiting => {
                self.staging.clone().map(|(_, stage)| from_supervisor::Kind::Stage(stage))
            }
            Phase::Ending(_) => None,
        }
    }
}

impl World {
    pub(super) fn supervisor_receives(
        &mut self,
        node: usize,
        id: SupervisorId,
        connection: u64,
        message: ToSupervisor,
    ) {
        let Some(supervisor) = self.supervisor(node, id) else { return };
        match message.kind {
            // That executor has ended with its worker part.
            _ if supervisor.is_processor && connection < supervisor.connection => {}
            // The supervisor already knows that this older connection is closed.
            Some(to_supervisor::Kind::Greeting(_)) if connection < supervisor.connection => {}
            Some(to_supervisor::Kind::Greeting(greeting)) => {
                supervisor.connection = connection;
                if supervisor.is_processor {
                    supervisor.replace_executor();
                }
                let capacity = greeting.capacity.unwrap_or_default();
                supervisor.slots.set_capacity(capacity.into());
                let hello = from_supervisor::Kind::Hello(supervisor.hello());
                for kind in [hello].into_iter().chain(supervisor.replay()) {
                    self.send_to_daemon(node, connection, kind);
                }
            }
            Some(to_supervisor::Kind::Start(start)) => {
                let (first, count, seen) = (start.seq, start.items.len(), supervisor.seen);
                let timeouts = supervisor.new_timeouts(&start);
                let news = supervisor.enqueue(&start);
                for timeout in timeouts {
                    self.set_timeout(node, id, timeout);
                }
                self.note_told(&start);
                for kind in news {
                    self.notify_daemon(node, kind);
                }
                note!(self, "node {node}: {count} to start from {first}, seen {seen:?}");
                if self.is_lease_over(node) {
                    self.stop_for_lease(node, id);
                }
                self.start_what_fits(node, id);
                self.stop_all_if_down(node, id);
            }
            Some(to_supervisor::Kind::Stop(stop)) => {
                let Some(cause) = stop.cause().into() else { return };
                for attempt in stop.attempts {
                    self.stop(node, id, attempt.into(), cause);
                }
            }
            Some(to_supervisor::Kind::Withdraw(withdraw)) => {
                for attempt in withdraw.attempts.into_iter().map(Attempt::from) {
                    let held = self.held(node, id, attempt);
                    if held.is_some_and(|held| matches!(held.phase, Phase::Waiting)) {
                        self.stop(node, id, attempt, StopCause::Drain);
                    }
                }
            }
            Some(to_supervisor::Kind::Signal(signal)) => self.signal(node, id, &signal),
            Some(to_supervisor::Kind::Timeout(timeout)) => self.set_timeout(node, id, timeout),
            Some(to_supervisor::Kind::Forget(forget)) => {
                for attempt in forget.attempts {
                    self.forget(node, id, attempt.into());
                }
                self.stop_all_if_down(node, id);
            }
            Some(to_supervisor::Kind::Shutdown(_)) => {
                supervisor.down = true;
                self.stop_all_if_down(node, id);
            }
            // The supervisor already knows that this older connection is closed.
            Some(to_supervisor::Kind::Lease(_)) if connection < supervisor.connection => {}
            Some(to_supervisor::Kind::Lease(lease)) => {
                supervisor.lease = lease;
                self.send_to_daemon(node, connection, from_supervisor::Kind::Lease(lease));
                self.watch_lease(node, id, lease);
            }
            Some(to_supervisor::Kind::Extensions(extensions)) => {
                let held =
                    proto::job::ExtensionsHeld { version: self.set_extensions(node, extensions) };
                self.send_to_daemon(node, connection, from_supervisor::Kind::ExtensionsHeld(held));
            }
            Some(to_supervisor::Kind::Staged(staged)) => self.staged(node, id, &staged),
            Some(to_supervisor::Kind::Describe(_) | to_supervisor::Kind::UseEngine(_)) | None => {}
        }
    }

    /// Lets an attempt that has its image wait for resources like any other.
    fn staged(&mut self, node: usize, id: SupervisorId, staged: &Staged) {
        let attempt = Attempt::from(staged.attempt.unwrap_or_default());
        let Some(supervisor) = self.supervisor(node, id) else { return };
        let Some(held) = supervisor.held.get_mut(&attempt) else { return };
        let (Phase::Waiting, Some((seq, _))) = (&held.phase, held.staging.take()) else { return };

        supervisor.slots.enqueue(attempt, seq, held.spec.priority, held.spec.resources);
        let fence = held.fence;
        self.check_image(attempt, fence, &staged.image_id);
        self.start_what_fits(node, id);
    }

    pub(super) fn watch_lease(&mut self, node: usize, id: SupervisorId, lease: Lease) {
        let Lease { lease_ms, deadline_ms, term } = lease;
        note!(self, "node {node}: lease {lease_ms} until {deadline_ms} of term {term}");
        if lease_ms == 0 {
            return;
        }
        for (before_ms, kills) in
            [(lease_term_ms(lease_ms), false), (lease_kill_ms(lease_ms), true)]
        {
            let at_us = self.nodes[node].world_us(deadline_ms - before_ms);
            let event = NodeEvent::LeaseEnds { node, supervisor: id, deadline_ms, kills };
            self.at(at_us, Event::Node(event));
        }
    }

    /// Whether the lease is so close to its end that nothing may start and running tasks must end.
    fn is_lease_over(&self, node: usize) -> bool {
        let lease = self.nodes[node].supervisor.as_ref().map(|supervisor| supervisor.lease);
        let Some(Lease { lease_ms, deadline_ms, .. }) = lease else { return false };
        lease_ms > 0 && self.node_ms(node) >= deadline_ms - lease_term_ms(lease_ms)
    }

    pub(super) fn lease_ends(
        &mut self,
        node: usize,
        id: SupervisorId,
        deadline_ms: u64,
        kills: bool,
    ) {
        let Some(supervisor) = self.supervisor(node, id) else { return };
        if supervisor.lease.deadline_ms != deadline_ms || supervisor.lease.lease_ms == 0 {
            return; // It has been extended since.
        }
        self.stop_for_lease(node, id);
        if !kills {
            return self.watch_extensions(node);
        }
        let Some(supervisor) = self.supervisor(node, id) else { return };
        let running = supervisor.leased().into_iter().filter_map(|at| supervisor.pid_of(at));
        for pid in running.collect::<Vec<_>>() {
            self.kill(pid);
        }
    }

    /// Stops all tasks that have no extension, and do not wait for their node to return.
    fn stop_for_lease(&mut self, node: usize, id: SupervisorId) {
        let Some(supervisor) = self.supervisor(node, id) else { return };
        for attempt in supervisor.leased() {
            self.stop(node, id, attempt, StopCause::Lease);
        }
    }

    /// Tasks ignore all signals but SIGKILL.
    fn signal(&mut self, node: usize, id: SupervisorId, signal: &proto::job::SignalAttempts) {
        for attempt in signal.attempts.iter().copied().map(Attempt::from) {
            let Some(held) = self.held(node, id, attempt) else { continue };
            let Phase::Running { pid, .. } = held.phase else { continue };
            let fence = held.fence;
            if !self.oracle_of(fence).signaled.contains(&attempt) {
                self.broken(format!("{attempt} gets a signal that was not committed for it"));
            }
            if signal.signal == 9 {
                self.kill(pid);
            }
        }
    }

    fn set_timeout(&mut self, node: usize, id: SupervisorId, timeout: proto::job::AttemptTimeout) {
        let Some(attempt) = timeout.attempt else { return };
        let Some(held) = self.held(node, id, attempt.into()) else { return };
        Arc::make_mut(&mut held.spec).timeout_ms = timeout.timeout_ms;
        if let Phase::Running { pid, .. } = held.phase {
            self.time_out_after(pid, timeout.timeout_ms);
        }
    }

    fn supervisor(&mut self, node: usize, id: SupervisorId) -> Option<&mut Supervisor> {
        self.nodes[node].supervisor.as_mut().filter(|supervisor| supervisor.id == id)
    }

    fn held(&mut self, node: usize, id: SupervisorId, attempt: Attempt) -> Option<&mut Held> {
        self.supervisor(node, id)?.held.get_mut(&attempt)
    }

    fn start_what_fits(&mut self, node: usize, id: SupervisorId) {
        loop {
            let Some(supervisor) = self.supervisor(node, id).filter(|s| !s.down) else { return };
            let Some(attempt) = supervisor.slots.start_next() else { return };
            let Some(held) = supervisor.held.get(&attempt) else { return };
            let (spec, fence) = (held.spec.clone(), held.fence);
            if self.hostile && self.rng.chance(self.profile.start_failures) {
                let why = if spec.gang.is_none() && attempt.element.run.0.is_multiple_of(2) {
                    NotStarted::Unreachable("its start has hung".to_owned())
                } else {
                    NotStarted::Transient("no process is free".to_owned())
                };
                self.end(node, id, attempt, Outcome::from_ending(Ending::NotStarted(why)));
                continue;
            }
            if spec.start_timeout_ms > 0 && self.rng.chance(100) {
                let why = NotStarted::Refused("it was not executed in time".to_owned());
                let stopped = Some(StopCause::Timeout);
                let outcome = Outcome { stopped, ..Outcome::from_ending(Ending::NotStarted(why)) };
                self.end(node, id, attempt, outcome);
                continue;
            }
            if Behaviour::of(&spec).missing || self.is_broken_node(node) && self.rng.chance(500) {
                let lacks_directory = attempt.element.run.0.is_multiple_of(3);
                let kind =
                    if lacks_directory { NotStarted::NoDirectory } else { NotStarted::NotFound };
                let why = kind("no such file".to_owned());
                self.end(node, id, attempt, Outcome::from_ending(Ending::NotStarted(why)));
                continue;
            }
            let pid = self.spawn(node, id, attempt, fence, &spec);
            let started_us = self.now_us;
            if let Some(held) = self.held(node, id, attempt) {
                held.phase = Phase::Running { pid, started_us };
            }
            self.notify_daemon(node, started(attempt, started_us, pid));
        }
    }

    /// During a shutdown, stops all attempts, or exits if there are none.
    fn stop_all_if_down(&mut self, node: usize, id: SupervisorId) {
        let Some(supervisor) = self.supervisor(node, id).filter(|s| s.down) else { return };
        let held: Vec<Attempt> = supervisor.held.keys().copied().collect();
        if held.is_empty() {
            return self.end_supervisor(node);
        }
        for attempt in held {
            self.stop(node, id, attempt, StopCause::Down);
        }
    }

    /// Ends a waiting attempt at once, and asks a running one to end.
    pub(super) fn stop(&mut self, node: usize, id: SupervisorId, at: Attempt, cause: StopCause) {
        let Some(held) = self.held(node, id, at) else { return };
        match held.phase {
            Phase::Waiting => {
                let mut outcome = Outcome::from_ending(Ending::NotStarted(NotStarted::Withdrawn));
                outcome.stopped = Some(cause);
                self.end(node, id, at, outcome);
            }
            Phase::Running { pid, .. } => self.terminate(pid, cause),
            Phase::Ending(_) | Phase::Ended(_) => {}
        }
    }

    fn end(&mut self, node: usize, id: SupervisorId, attempt: Attempt, outcome: Outcome) {
        let Some(held) = self.held(node, id, attempt) else { return };
        held.phase = Phase::Ending(outcome);
        if let Some(supervisor) = self.supervisor(node, id) {
            supervisor.slots.remove(attempt);
        }
        let delay = self.rng.skewed(10, 3 * MS);
        let event = ProcessEvent::EndWritten { node, supervisor: id, attempt };
        self.after(delay, Event::Process(event));
    }

    /// Records that a process and all its children are gone.
    pub(super) fn process_ended(
        &mut self,
        node: usize,
        id: SupervisorId,
        attempt: Attempt,
        outcome: Outcome,
    ) {
        self.end(node, id, attempt, outcome);
        self.start_what_fits(node, id);
    }

    /// Reports an end once its frame has been passed to the kernel.
    pub(super) fn end_written(&mut self, node: usize, id: SupervisorId, attempt: Attempt) {
        let Some(held) = self.held(node, id, attempt) else { return };
        let Phase::Ending(outcome) = held.phase.clone() else { return };
        held.phase = Phase::Ended(outcome.clone());
        note!(self, "node {node}: end of {attempt} is written: {:?}", outcome.ending);
        let frame = Frame { outcome: outcome.clone(), by: id, synced: false };
        self.nodes[node].disk.insert(attempt, frame);
        let delay = self.rng.skewed(MS, 500 * MS);
        self.after(delay, Event::Process(ProcessEvent::EndSynced { node, attempt }));
        if self.supervisor(node, id).is_some_and(|of| !of.unfollowed.contains(&attempt)) {
            self.notify_daemon(node, ended(attempt, &outcome));
        }
    }

    fn forget(&mut self, node: usize, id: SupervisorId, attempt: Attempt) {
        let Some(held) = self.held(node, id, attempt) else { return };
        let (phase, fence) = (held.phase.clone(), held.fence);
        self.check_forgotten(
            attempt,
            fence,
            if let Phase::Ended(outcome) = &phase { Some(outcome) } else { None },
        );
        if let Some(supervisor) = self.supervisor(node, id) {
            supervisor.held.remove(&attempt);
        }
        if self.rng.chance(700) {
            self.nodes[node].disk.remove(&attempt);
        }
    }

    /// Lets the executor of a processor say what its service refuses. The next executor knows nothing of it.
    pub(super) fn report_crowding(&mut self, node: usize, crowding: Option<Crowding>) {
        note!(self, "node {node}: its service reports {crowding:?}");
        let condition = Condition { crowding, ..Condition::default() };
        self.notify_daemon(node, from_supervisor::Kind::Condition(condition));
    }

    /// Sends a message to the connected daemon, if there is one.
    fn notify_daemon(&mut self, node: usize, kind: from_supervisor::Kind) {
        let Some(supervisor) = &self.nodes[node].supervisor else { return };
        self.send_to_daemon(node, supervisor.connection, kind);
    }

    fn send_to_daemon(&mut self, node: usize, connection: u64, kind: from_supervisor::Kind) {
        let at_us = self.local_arrival(node, 1);
        let message = Box::new(FromSupervisor { kind: Some(kind) });
        let event = NodeEvent::FromSupervisor { node, connection, message };
        self.at(at_us, Event::Node(event));
    }

    /// Ends a supervisor. Its tasks go on for a moment until its guard kills them, and frames in
    /// flight may still be written.
    pub(super) fn end_supervisor(&mut self, node: usize) {
        for pid in self.processes.on_node(node) {
            let delay = self.rng.skewed(MS, SECOND);
            self.after(delay, Event::Process(ProcessEvent::Reaped { pid }));
        }
        let Some(supervisor) = self.nodes[node].supervisor.take() else { return };
        note!(self, "node {node}: supervisor {} is over", supervisor.id);
        for (attempt, held) in supervisor.held {
            if let Phase::Ending(outcome) = held.phase
                && self.rng.chance(500)
            {
                let frame = Frame { outcome, by: supervisor.id, synced: false };
                self.nodes[node].disk.insert(attempt, frame);
            }
        }
        self.disconnect_supervisor(node);
    }

    /// Closes the connection after the messages in flight.
    pub(super) fn disconnect_supervisor(&mut self, node: usize) {
        let connection = self.nodes[node].connections;
        let at_us = self.local_arrival(node, 1);
        self.at(at_us, Event::Node(NodeEvent::SupervisorGone { node, connection }));
    }
}

fn started(attempt: Attempt, started_us: u64, pid: u64) -> from_supervisor::Kind {
    let pid = pid as u32;
    from_supervisor::Kind::Started(Started {
        attempt: Some(attempt.into()),
        started_us,
        pid,
        has_printed: false,
    })
}

fn ended(attempt: Attempt, outcome: &Outcome) -> from_supervisor::Kind {
    let outcome = Some(outcome.clone().into());
    from_supervisor::Kind::Ended(Ended { attempt: Some(attempt.into()), outcome, urgent: false })
}
