//! Messages between daemon and supervisor: requests are carried out, and events are reported.

use std::sync::Arc;

use model::{Attempt, Element, NotStarted, Outcome, Resources, RunId, StopCause};
use proto::SUPERVISOR_VERSION;
use proto::job::{Enforcement, OnLost, Task};
use proto::supervisor::{
    Ended, Hello, Output, Staged, Start, ToSupervisor, from_supervisor::Kind as Event,
    to_supervisor::Kind as Request,
};
use segments::Written;

use super::EventLoop;
use crate::containment::boot_id;
use crate::supervisor::held::{HELD_MAX, State, has_image};
use crate::supervisor::log;
use crate::supervisor::prepared_task::{PreparedTask, check_secrets};
use crate::supervisor::secrets;

/// An element's item, which need not be UTF-8.
type Item = Box<[u8]>;
/// An attempt with its sequence number and its item.
pub(super) type NewAttempt = (u64, Attempt, Option<Item>);

impl EventLoop {
    /// Carries out a request of the daemon.
    pub(super) fn handle_request(&mut self, message: ToSupervisor) {
        let version_matches = self.daemon.version_matches();
        match message.kind {
            Some(Request::Greeting(greeting)) => {
                let capacity = Resources::from(greeting.capacity.unwrap_or_default());
                self.slots.set_capacity(capacity);
                self.identity.host.memory_bytes = capacity.memory_bytes;
                self.cancel_shutdown(greeting.version);
                self.send_hello(greeting.version);
            }
            _ if !version_matches => {
                log::line(format_args!("ignored a message before a valid greeting"))
            }
            Some(Request::Start(start)) => self.accept_start(start),
            Some(Request::Stop(stop)) => {
                let cause: Option<StopCause> = stop.cause().into();
                let cause = cause.unwrap_or(StopCause::Cancel);
                for attempt in stop.attempts {
                    self.stop_attempt(attempt.into(), cause);
                }
            }
            Some(Request::Withdraw(withdraw)) => {
                for attempt in withdraw.attempts.into_iter().map(Attempt::from) {
                    if let Some(State::Staging { .. } | State::Waiting { .. }) =
                        self.held.get(&attempt)
                    {
                        self.withdraw(attempt, StopCause::Drain);
                    }
                }
            }
            Some(Request::Forget(forget)) => {
                for attempt in forget.attempts.into_iter().map(Attempt::from) {
                    if let Some(State::Ended(_)) = self.held.get(&attempt) {
                        self.held.remove(&attempt);
                        self.lease_exempt.remove(&attempt);
                        self.new_timeouts_ms.remove(&attempt);
                    }
                }
            }
            Some(Request::Signal(asked)) => {
                for attempt in &asked.attempts {
                    if let Some(&State::Running(key)) = self.held.get(&(*attempt).into()) {
                        self.signal(key, asked.signal.cast_signed(), asked.to().into());
                    }
                }
            }
            Some(Request::Timeout(set)) => {
                self.set_timeout(set.attempt.unwrap_or_default().into(), set.timeout_ms)
            }
            Some(Request::Staged(staged)) => self.staged(staged),
            Some(Request::Describe(asked)) => {
                self.describe(asked.attempt.unwrap_or_default().into())
            }
            Some(Request::UseEngine(engine)) => {
                self.health.engine.set_socket(engine.socket);
                self.publish_condition();
            }
            Some(Request::Shutdown(_)) => self.shut_down(),
            Some(Request::Lease(lease)) => self.set_lease(lease),
            Some(Request::Extensions(extensions)) => self.set_extensions(extensions),
            None => log::line(format_args!("ignored a message of an unknown kind")),
        }
    }

    /// Cancels a shutdown when a new daemon connects: the one that requested it never sends another
    /// greeting. Otherwise the new daemon would see each of its starts withdrawn at once, and would
    /// repeat them until the last attempt is gone. Attempts that are already being stopped still
    /// end.
    fn cancel_shutdown(&mut self, version: u32) {
        if version == SUPERVISOR_VERSION && std::mem::take(&mut self.shutting_down) {
            log::line(format_args!("shutdown cancelled: a new daemon has connected"));
        }
    }

    /// Answers a greeting with everything that the daemon may have missed.
    fn send_hello(&mut self, version: u32) {
        let (by_cgroups, reason) = self.containment().enforcement();
        let controllers =
            model::Controllers::from_iter([by_cgroups, model::Controllers::MEASURABLE]);
        let enforcement = Enforcement {
            controllers: controllers.bits(),
            reason: reason.to_owned(),
            engine: None,
        };
        let proto::ConditionFields { faults, degraded, crowding } =
            proto::ConditionFields::new(self.health.condition(), None);
        let hello = Hello {
            enforcement: Some(enforcement),
            version: SUPERVISOR_VERSION,
            supervisor_id: self.identity.supervisor_id.to_bytes(),
            pid: std::process::id(),
            boot_id: boot_id(),
            containment: self.containment().kind().to_string(),
            seen_epoch: self.seen.epoch,
            seen_seq: self.seen.seq,
            held: self.held.keys().map(|attempt| (*attempt).into()).collect(),
            faults,
            degraded,
            crowding,
            lease: Some(self.lease.current()),
            level: model::level::HIGHEST,
        };

        if !self.daemon.greeted(version == SUPERVISOR_VERSION) {
            return;
        }
        self.daemon.send(Event::Hello(hello));
        if !self.health.condition().takes_work() {
            self.send_condition();
        }
        self.resend_starts();
        self.resend_output_and_ends();
        self.stage_again();
        if !self.stalled_files.is_empty() {
            self.send_stalled_files();
        }
    }

    fn resend_starts(&mut self) {
        for key in self.running.keys() {
            let Some(running) = self.running.get(key) else { continue };
            if running.start_failure.is_none() {
                let started = running.started();
                self.daemon.send(Event::Started(started));
            }
        }
    }

    fn resend_output_and_ends(&mut self) {
        let held: Vec<(Attempt, Option<Outcome>)> = (self.held.iter())
            .filter_map(|(attempt, state)| match state {
                State::Staging { .. } | State::Waiting { .. } | State::Starting(_) => None,
                State::Running(_) | State::Ending(_) => Some((*attempt, None)),
                State::Ended(outcome) => Some((*attempt, Some(outcome.clone()))),
            })
            .collect();
        for (attempt, outcome) in held {
            match outcome {
                None => self.send_output(attempt),
                Some(outcome) => self.send_ended(attempt, outcome, false),
            }
        }
    }

    fn send_ended(&mut self, attempt: Attempt, outcome: Outcome, urgent: bool) {
        let is_checkpoint_for_down =
            self.shutting_down && outcome.stopped == Some(StopCause::Checkpoint);
        let outcome = Some(proto::job::Outcome { is_checkpoint_for_down, ..outcome.into() });
        self.daemon.send(Event::Ended(Ended { attempt: Some(attempt.into()), outcome, urgent }));
    }

    /// Reports where all output of an attempt lies so far.
    fn send_output(&mut self, attempt: Attempt) {
        let extents = self.writer.extents(attempt);
        if !extents.is_empty() {
            self.daemon.send(Event::Output(Output {
                attempt: Some(attempt.into()),
                extents,
                all: true,
            }));
        }
    }

    /// Sends the deferred output notices, as long as the connection takes them.
    pub(super) fn send_deferred_output(&mut self) {
        while let Some(attempt) = self.daemon.next_deferred_output() {
            self.send_output(attempt);
        }
    }

    /// Reports what the output writer has written.
    pub(super) fn handle_written(&mut self) {
        for written in self.writer.poll() {
            match written {
                Written::Output { attempt, extents } => {
                    if matches!(self.held.get(&attempt), Some(State::Running(_) | State::Ending(_)))
                    {
                        self.daemon.send_new_output(attempt, extents);
                    }
                }
                Written::Ended { attempt, outcome } => self.announce_end(attempt, outcome),
            }
        }
    }

    /// Sends the end of an attempt, unless that was already done while the disk hung.
    pub(super) fn announce_end(&mut self, attempt: Attempt, outcome: Outcome) {
        let Some(State::Ending(end)) = self.held.get(&attempt) else { return };
        let urgent = end.urgent;
        self.daemon.forget_deferred_output(attempt);
        self.held.insert(attempt, State::Ended(outcome.clone()));
        self.send_ended(attempt, outcome, urgent);
    }

    /// Accepts the attempts of a message that have not been seen before.
    fn accept_start(&mut self, mut start: Start) {
        let skip = self.seen.record(start.epoch, start.seq, start.items.len());
        if skip == start.items.len() {
            return;
        }

        let items = self.new_attempts(&mut start, skip);
        if self.shutting_down {
            for (_, attempt, _) in items {
                self.withdraw(attempt, StopCause::Down);
            }
            return;
        }
        if !self.health.condition().takes_work() {
            for (_, attempt, _) in items {
                self.give_back(attempt);
            }
            return;
        }

        let has_image = has_image(&start);
        if has_image {
            self.health.engine.note_attempt();
        }
        if has_image && let Some(why) = self.engine_obstacle() {
            for (_, attempt, _) in items {
                self.never_started(attempt, why.clone());
            }
            return;
        }

        secrets::add_variables(&mut start);
        let spec = start.spec.as_ref();
        if spec.is_some_and(|spec| spec.on_lost() == OnLost::Wait) {
            self.lease_exempt.extend(items.iter().map(|(_, attempt, _)| *attempt));
        } else if self.lease.is_ending() {
            for (_, attempt, _) in items {
                self.withdraw(attempt, StopCause::Lease);
            }
            return;
        }

        let is_user_missing = crate::user::is_missing(&start, &self.identity.host.user);
        let needs_staging = |spec: &Task| {
            spec.files.is_some() || spec.checkpoint.is_some() || has_image || is_user_missing
        };
        if spec.is_some_and(|spec| needs_staging(spec) && check_secrets(spec).is_ok()) {
            self.stage(start, items)
        } else {
            self.enqueue(start, Staged::default(), items)
        }
    }

    /// Lets attempts wait for free resources, unless they cannot run.
    pub(super) fn enqueue(&mut self, start: Start, staged: Staged, items: Vec<NewAttempt>) {
        let spec = start.spec.as_ref();
        let priority = spec.map_or(0, |spec| spec.priority());
        let resources = spec.and_then(|spec| spec.resources.as_ref());
        let wants = resources.map(Resources::from).unwrap_or_default();
        let has_list = spec.is_some_and(|spec| spec.items.is_some());
        let prepared = PreparedTask::new(start, staged, &self.identity.host, &mut self.stdin_files)
            .map(Arc::new);

        for (seq, attempt, item) in items {
            match (&prepared, &item) {
                (Err(why), _) => self.never_started(attempt, why.clone()),
                (_, Some(item)) if item.contains(&0) => {
                    let why = "its item has a NUL byte, which no variable can hold".to_owned();
                    self.never_started(attempt, NotStarted::Refused(why));
                }
                (_, None) if has_list => {
                    let why = "its item cannot be read: its list is damaged or gone, see the node's log; submit it again with its list";
                    self.never_started(attempt, NotStarted::Transient(why.to_owned()));
                }
                _ if self.held.len() >= HELD_MAX => {
                    let why = format!("the supervisor holds {HELD_MAX} attempts already");
                    self.never_started(attempt, NotStarted::Transient(why));
                }
                (Ok(prepared), _) => {
                    let prepared = Arc::clone(prepared);
                    self.held.insert(attempt, State::Waiting { prepared, item });
                    self.slots.enqueue(attempt, seq, priority, wants);
                }
            }
        }
    }

    /// The new attempts of a message, without the first `skip`.
    fn new_attempts(&self, start: &mut Start, skip: usize) -> Vec<NewAttempt> {
        let run = RunId(start.run);
        let task = start.task;
        let numbered = (start.seq..).zip(std::mem::take(&mut start.items)).skip(skip);
        let attempts = numbered.map(|(seq, item)| {
            let element = Element { run, task, index: item.index };
            let attempt = Attempt { element, number: item.attempt };
            (seq, attempt, item.item.map(Vec::into_boxed_slice))
        });
        attempts.filter(|(_, attempt, _)| !self.held.contains_key(attempt)).collect()
    }
}
