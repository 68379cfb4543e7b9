//! The attempts of a no-op executor, and its answers to the daemon. It does no I/O.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

use model::slots::Slots;
use model::{
    Attempt, Element, Ending, NotStarted, Outcome, Resources, RunId, StopCause, SupervisorId,
    lease_term_ms,
};
use proto::job::{OnLost, Runner};
use proto::supervisor::{
    Ended, FromSupervisor, Greeting, Hello, Lease, Start, ToSupervisor,
    from_supervisor::Kind as Event, to_supervisor::Kind as Request,
};
use proto::{SUPERVISOR_LEVEL, SUPERVISOR_VERSION};
use reactor::Now;

/// Everything that a no-op executor knows.
pub(super) struct Attempts {
    id: SupervisorId,
    /// The version of the protocol in the daemon's greeting; `None` before that.
    daemon_version: Option<u32>,
    /// The epoch and the number of the last assignment that was seen.
    seen: (u64, u64),
    slots: Slots,
    held: BTreeMap<Attempt, State>,
    lease: Lease,
    lease_is_over: bool,
    shutting_down: bool,
    /// Messages for the daemon that have not been sent yet. The number of attempts held bounds them.
    pub(super) out: VecDeque<FromSupervisor>,
}

/// The state of an attempt. None ever runs for any time.
enum State {
    Waiting {
        is_noop: bool,
        /// It may start after the lease, because nothing replaces it.
        outlives_lease: bool,
    },
    /// It has ended; the daemon has not told the executor to forget it yet.
    Ended(Box<Outcome>),
}

impl Attempts {
    pub(super) fn new(id: SupervisorId) -> Attempts {
        Attempts {
            id,
            daemon_version: None,
            seen: (0, 0),
            slots: Slots::new(Resources::default()),
            held: BTreeMap::new(),
            lease: Lease::default(),
            lease_is_over: false,
            shutting_down: false,
            out: VecDeque::new(),
        }
    }

    /// Whether it was told to shut down, and nothing is left.
    pub(super) fn may_exit(&self) -> bool {
        self.shutting_down && self.held.is_empty()
    }

    /// From when on nothing may start, in milliseconds since boot; `None` if that has passed.
    pub(super) fn lease_ends_ms(&self) -> Option<u64> {
        let Lease { lease_ms, deadline_ms, .. } = self.lease;
        let has_end = lease_ms > 0 && !self.lease_is_over;
        has_end.then(|| deadline_ms.saturating_sub(lease_term_ms(lease_ms)))
    }

    /// Withdraws what waits, if the lease is over.
    pub(super) fn enforce_lease(&mut self, now: Now) {
        if self.lease_ends_ms().is_some_and(|ends_ms| now.steady_ms >= ends_ms) {
            self.lease_is_over = true;
        }
        if self.lease_is_over {
            let ends =
                |state: &State| matches!(state, State::Waiting { outlives_lease: false, .. });
            self.withdraw_all(now, StopCause::Lease, ends);
        }
    }

    /// Carries out a request of the daemon.
    pub(super) fn handle(&mut self, now: Now, request: ToSupervisor) {
        // The daemon may have been paused, and the lease over for a while.
        self.enforce_lease(now);
        match request.kind {
            Some(Request::Greeting(greeting)) => self.greet(greeting),
            _ if self.daemon_version != Some(SUPERVISOR_VERSION) => return,
            Some(Request::Start(start)) => self.accept(&start),
            Some(Request::Stop(stop)) => {
                let cause: Option<StopCause> = stop.cause().into();
                let attempts = stop.attempts.into_iter().map(Attempt::from);
                self.withdraw(now, attempts, cause.unwrap_or(StopCause::Cancel));
            }
            Some(Request::Withdraw(withdraw)) => {
                let attempts = withdraw.attempts.into_iter().map(Attempt::from);
                self.withdraw(now, attempts, StopCause::Drain);
            }
            Some(Request::Forget(forget)) => {
                for attempt in forget.attempts.into_iter().map(Attempt::from) {
                    if let Entry::Occupied(entry) = self.held.entry(attempt)
                        && matches!(entry.get(), State::Ended(_))
                    {
                        entry.remove();
                    }
                }
            }
            Some(Request::Shutdown(_)) => self.shutting_down = true,
            Some(Request::Lease(lease)) => {
                (self.lease, self.lease_is_over) = (lease, false);
                self.send(Event::Lease(lease));
            }
            Some(Request::Staged(_) | Request::Describe(_)) | None => {}
        }
        self.enforce_lease(now);
        if self.shutting_down {
            let waits = |state: &State| matches!(state, State::Waiting { .. });
            self.withdraw_all(now, StopCause::Down, waits);
        }
        self.run_what_fits(now);
    }

    /// Answers a greeting with everything that the daemon may have missed.
    fn greet(&mut self, greeting: Greeting) {
        self.out.clear();
        self.slots.set_capacity(greeting.capacity.unwrap_or_default().into());
        self.daemon_version = Some(greeting.version);
        if greeting.version == SUPERVISOR_VERSION {
            self.shutting_down = false;
        }
        self.send(Event::Hello(Hello {
            version: SUPERVISOR_VERSION,
            supervisor_id: self.id.to_bytes(),
            containment: "none: it runs nothing".to_owned(),
            seen_epoch: self.seen.0,
            seen_seq: self.seen.1,
            held: self.held.keys().map(|attempt| (*attempt).into()).collect(),
            lease: Some(self.lease),
            level: SUPERVISOR_LEVEL,
            enforcement: None,
            ..Hello::default()
        }));
        let ended = self.held.iter().filter_map(|(attempt, state)| match state {
            State::Waiting { .. } => None,
            State::Ended(outcome) => Some((*attempt, Outcome::clone(outcome))),
        });
        for (attempt, outcome) in ended.collect::<Vec<_>>() {
            self.send_end(attempt, outcome, false);
        }
    }

    /// Queues the attempts that have not been seen before.
    fn accept(&mut self, start: &Start) {
        let spec = start.spec.as_ref();
        let is_noop = spec.is_some_and(|spec| spec.runner() == Runner::Noop);
        let outlives_lease = spec.is_some_and(|spec| spec.on_lost() == OnLost::Wait);
        let priority = spec.map_or(0, |spec| spec.priority());
        let resources = spec.and_then(|spec| spec.resources.as_ref());
        let wants = resources.map(Resources::from).unwrap_or_default();
        for (seq, item) in (start.seq..).zip(&start.items) {
            if (start.epoch, seq) <= self.seen {
                continue;
            }
            self.seen = (start.epoch, seq);
            let element = Element { run: RunId(start.run), task: start.task, index: item.index };
            let attempt = Attempt { element, number: item.attempt };
            if let Entry::Vacant(entry) = self.held.entry(attempt) {
                entry.insert(State::Waiting { is_noop, outlives_lease });
                self.slots.enqueue(attempt, seq, priority, wants);
            }
        }
    }

    fn run_what_fits(&mut self, now: Now) {
        let now_us = now.unix_ms * 1000;
        self.out.reserve(self.slots.waiting());
        while let Some(attempt) = self.slots.start_next() {
            let outcome = match self.held.get(&attempt) {
                Some(State::Waiting { is_noop: true, .. }) => Outcome {
                    started_us: now_us,
                    ended_us: now_us,
                    ..Outcome::from_ending(Ending::Exited { code: 0 })
                },
                _ => {
                    let why = "this node is for benchmarks and runs nothing".to_owned();
                    not_started(now, NotStarted::Refused(why))
                }
            };
            self.end(attempt, outcome);
        }
    }

    /// Withdraws all attempts in a certain state.
    fn withdraw_all(&mut self, now: Now, cause: StopCause, selects: impl Fn(&State) -> bool) {
        let selected = self.held.iter().filter(|(_, state)| selects(state));
        let attempts: Vec<Attempt> = selected.map(|(attempt, _)| *attempt).collect();
        self.withdraw(now, attempts, cause);
    }

    /// Ends those of the attempts that wait.
    fn withdraw(
        &mut self,
        now: Now,
        attempts: impl IntoIterator<Item = Attempt>,
        cause: StopCause,
    ) {
        for attempt in attempts {
            if let Some(State::Waiting { .. }) = self.held.get(&attempt) {
                let withdrawn = not_started(now, NotStarted::Withdrawn);
                self.end(attempt, Outcome { stopped: Some(cause), ..withdrawn });
            }
        }
    }

    fn end(&mut self, attempt: Attempt, outcome: Outcome) {
        let priority = self.slots.priority(attempt);
        self.slots.remove(attempt);
        let waiting = self.slots.waiting_priority_max();
        let urgent = waiting.is_some_and(|waiting| priority > Some(waiting));
        self.send_end(attempt, outcome.clone(), urgent);
        self.held.insert(attempt, State::Ended(Box::new(outcome)));
    }

    fn send_end(&mut self, attempt: Attempt, outcome: Outcome, urgent: bool) {
        let (attempt, outcome) = (Some(attempt.into()), Some(outcome.into()));
        self.send(Event::Ended(Ended { attempt, outcome, urgent }));
    }

    /// Queues a message. Before a greeting it is dropped, since the hello covers it.
    fn send(&mut self, event: Event) {
        if self.daemon_version.is_some() {
            self.out.push_back(FromSupervisor { kind: Some(event) });
        }
    }
}

/// The outcome of an attempt that ends now and never started.
fn not_started(now: Now, why: NotStarted) -> Outcome {
    let ended_us = now.unix_ms * 1000;
    Outcome { ended_us, ..Outcome::from_ending(Ending::NotStarted(why)) }
}
