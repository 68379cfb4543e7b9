//! The attempts of an executor, and its answers to the daemon. It does no I/O.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

use model::slots::{LastAssignment, Slots};
use model::{
    Attempt, Element, Ending, NodeCondition, NodeFault, NodeId, NotStarted, Outcome, Resources,
    RunId, StopCause, SupervisorId, lease_term_ms,
};
use proto::job::{Enforcement, OnLost, Runner};
use proto::supervisor::{
    Condition, Ended, FromSupervisor, Greeting, Hello, Lease, Start, Started, ToSupervisor,
    from_supervisor::Kind as Event, to_supervisor::Kind as Request,
};
use proto::{ConditionFields, SUPERVISOR_VERSION};
use tokio::sync::watch;

use crate::crowding::ServiceRoom;
use crate::follower::{Follower, Knowledge};
use crate::job::{Job, job_id};

const RUNS_NOTHING: &str = "this node is for benchmarks and runs nothing";
/// The module for `--log`.
const LOG_TARGET: &str = "driver::attempts";

/// The wall clock, and the clock of leases, which counts from boot.
#[derive(Clone, Copy)]
pub(super) struct Now {
    pub(super) unix_us: u64,
    pub(super) steady_ms: u64,
}

/// What the state says of an attempt that an earlier executor may have asked for.
#[derive(Clone, Copy, Debug)]
pub struct Adopted {
    /// When it was placed, in Unix milliseconds.
    pub placed_ms: u64,
    /// When it has started, in Unix microseconds; 0 if that is not known.
    pub started_us: u64,
}

/// Everything that an executor knows.
pub(super) struct Attempts {
    id: SupervisorId,
    /// The node, if it has a driver.
    remote: Option<NodeId>,
    /// The attempts of earlier executors that were not assigned again yet.
    adopted: BTreeMap<Attempt, Adopted>,
    /// Which limits its service enforces.
    enforcement: Option<Enforcement>,
    /// Whether its service answers.
    condition: NodeCondition,
    room: ServiceRoom,
    /// The version of the protocol in the daemon's greeting; `None` before that.
    daemon_version: Option<u32>,
    seen: LastAssignment,
    slots: Slots,
    held: BTreeMap<Attempt, State>,
    lease: Lease,
    lease_is_over: bool,
    shutting_down: bool,
    /// Messages for the daemon that have not been sent yet. The number of attempts held bounds them.
    pub(super) out: VecDeque<FromSupervisor>,
    /// The followers that have not been started yet.
    pub(super) followers: Vec<Follower>,
}

/// The state of an attempt. With `outlives_lease` it may run after the lease, because nothing replaces it.
enum State {
    Waiting {
        work: Work,
        outlives_lease: bool,
    },
    /// It has a follower, which alone can end it.
    Followed {
        stop: watch::Sender<Option<StopCause>>,
        size: Resources,
        started_us: u64,
        outlives_lease: bool,
    },
    /// It has ended; the daemon has not told the executor to forget it yet.
    Ended(Box<Outcome>),
}

/// What an attempt runs, or why it cannot; `None` for a task without a process.
type Work = Option<Box<Result<Job, NotStarted>>>;

impl Attempts {
    pub(super) fn new(id: SupervisorId) -> Attempts {
        Attempts {
            id,
            remote: None,
            adopted: BTreeMap::new(),
            enforcement: None,
            condition: NodeCondition::default(),
            room: ServiceRoom::default(),
            daemon_version: None,
            seen: LastAssignment::default(),
            slots: Slots::new(Resources::default()),
            held: BTreeMap::new(),
            lease: Lease::default(),
            lease_is_over: false,
            shutting_down: false,
            out: VecDeque::new(),
            followers: Vec::new(),
        }
    }

    pub(super) fn remote(
        node: NodeId,
        adopted: BTreeMap<Attempt, Adopted>,
        enforcement: Option<Enforcement>,
        condition: NodeCondition,
    ) -> Attempts {
        Attempts {
            remote: Some(node),
            adopted,
            enforcement,
            condition,
            ..Attempts::new(SupervisorId(node.0))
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

    /// Stops what may not go on, if the lease is over.
    pub(super) fn enforce_lease(&mut self, now: Now) {
        if self.lease_ends_ms().is_some_and(|ends_ms| now.steady_ms >= ends_ms) {
            self.lease_is_over = true;
        }
        if self.lease_is_over {
            self.stop_all(now, StopCause::Lease);
        }
    }

    /// Carries out a request of the daemon.
    pub(super) fn handle(&mut self, now: Now, request: ToSupervisor) {
        // The daemon may have been paused, and the lease over for a while.
        self.enforce_lease(now);

        match request.kind {
            Some(Request::Greeting(greeting)) => self.greet(greeting),
            _ if self.daemon_version != Some(SUPERVISOR_VERSION) => return,
            Some(Request::Start(start)) => self.accept(now, &start),
            Some(Request::Stop(stop)) => {
                let cause: Option<StopCause> = stop.cause().into();
                for attempt in stop.attempts {
                    self.stop(now, attempt.into(), cause.unwrap_or(StopCause::Cancel));
                }
            }
            Some(Request::Withdraw(withdraw)) => {
                for attempt in withdraw.attempts {
                    self.withdraw(now, attempt.into(), StopCause::Drain);
                }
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
                self.lease = lease;
                self.lease_is_over = false;
                self.send(Event::Lease(lease));
            }
            Some(
                Request::Staged(_)
                | Request::Describe(_)
                | Request::UseEngine(_)
                | Request::Signal(_)
                | Request::Extensions(_)
                | Request::Timeout(_),
            )
            | None => {}
        }

        self.advance(now);
    }

    /// A job was seen to run.
    pub(super) fn started(&mut self, attempt: Attempt, at_us: u64) {
        self.note_fit(attempt);
        if let Some(State::Followed { started_us, .. }) = self.held.get_mut(&attempt) {
            *started_us = at_us;
            self.send(started(attempt, at_us));
        }
    }

    /// A job has ended, so that another may start.
    pub(super) fn ended(&mut self, now: Now, attempt: Attempt, outcome: Outcome) {
        if outcome.started_us > 0 {
            self.note_fit(attempt);
        }
        self.end(attempt, outcome);
        self.advance(now);
    }

    /// Records that its service does not answer, or does again.
    pub(super) fn set_silence(&mut self, now: Now, fault: Option<NodeFault>) {
        if self.condition.update(fault, now.unix_us / 1000) {
            self.send_condition();
        }
    }

    /// The service has no room for a job that is still followed.
    pub(super) fn crowded(&mut self, now: Now, attempt: Attempt, why: String) {
        let Some(&State::Followed { size, .. }) = self.held.get(&attempt) else { return };
        if self.crowded_until_ms().is_none() {
            tracing::warn!(target: LOG_TARGET, why, "a node takes fewer tasks for a while");
        }
        let followed = self.held.values().filter(|state| matches!(state, State::Followed { .. }));
        let others = followed.count() as u64 - 1;
        self.change_room(|room| room.refused(now.steady_ms, size, others, why));
    }

    pub(super) fn crowded_until_ms(&self) -> Option<u64> {
        self.room.crowded_until_ms()
    }

    /// Lets the node take all that fits again.
    pub(super) fn end_crowding(&mut self) {
        self.change_room(ServiceRoom::end_crowding);
    }

    /// Notes that the service has had room for the job of this attempt.
    fn note_fit(&mut self, attempt: Attempt) {
        if let Some(&State::Followed { size, .. }) = self.held.get(&attempt) {
            self.change_room(|room| room.started(size));
        }
    }

    fn change_room(&mut self, change: impl FnOnce(&mut ServiceRoom)) {
        let before = self.room.crowding();
        change(&mut self.room);
        if self.room.crowding() != before {
            self.send_condition();
        }
    }

    fn send_condition(&mut self) {
        self.send(Event::Condition(Condition::new(&self.condition, self.room.crowding())));
    }

    pub(super) fn hello(&self) -> Hello {
        let containment = if self.remote.is_some() { "weak" } else { "none: it runs nothing" };
        let ConditionFields { faults, degraded, crowding } =
            ConditionFields::new(&self.condition, None);
        Hello {
            version: SUPERVISOR_VERSION,
            supervisor_id: self.id.to_bytes(),
            containment: containment.to_owned(),
            faults,
            degraded,
            crowding,
            seen_epoch: self.seen.epoch,
            seen_seq: self.seen.seq,
            held: self.held.keys().map(|attempt| (*attempt).into()).collect(),
            lease: Some(self.lease),
            level: model::level::HIGHEST,
            enforcement: self.enforcement.clone(),
            ..Hello::default()
        }
    }

    /// Answers a greeting with everything that the daemon may have missed.
    fn greet(&mut self, greeting: Greeting) {
        self.out.clear();
        self.slots.set_capacity(greeting.capacity.unwrap_or_default().into());
        self.daemon_version = Some(greeting.version);
        if greeting.version == SUPERVISOR_VERSION {
            self.shutting_down = false;
        }
        self.send(Event::Hello(self.hello()));
        let missed = self.held.iter().filter_map(|(attempt, state)| match state {
            State::Waiting { .. } | State::Followed { started_us: 0, .. } => None,
            State::Followed { started_us, .. } => Some(started(*attempt, *started_us)),
            State::Ended(outcome) => Some(ended(*attempt, outcome, false)),
        });
        self.out.extend(missed.map(|event| FromSupervisor { kind: Some(event) }));
    }

    /// Queues the attempts that have not been seen before.
    fn accept(&mut self, now: Now, start: &Start) {
        let spec = start.spec.as_ref();
        let is_noop = spec.is_some_and(|spec| spec.runner() == Runner::Noop);
        let outlives_lease = spec.is_some_and(|spec| spec.on_lost() == OnLost::Wait);
        let priority = spec.map_or(0, |spec| spec.priority());
        let resources = spec.and_then(|spec| spec.resources.as_ref());
        let wants = resources.map(Resources::from).unwrap_or_default();

        let old = self.seen.record(start.epoch, start.seq, start.items.len());
        for (seq, item) in (start.seq..).zip(&start.items).skip(old) {
            let element = Element { run: RunId(start.run), task: start.task, index: item.index };
            let attempt = Attempt { element, number: item.attempt };
            if self.held.contains_key(&attempt) {
                continue;
            }

            let adopted = self.adopted.remove(&attempt);
            let placed_ms = adopted.map_or(now.unix_us / 1000, |adopted| adopted.placed_ms);
            let job = || match self.remote {
                Some(node) => Job::of(node, attempt, start, item.item.as_deref(), placed_ms),
                None => Err(NotStarted::Refused(RUNS_NOTHING.to_owned())),
            };
            let work = (!is_noop).then(|| Box::new(job()));

            match (adopted, self.remote, work) {
                // An adopted attempt may already be running, so it is followed at once, ahead of the queue.
                (Some(Adopted { started_us, .. }), Some(node), Some(job)) => {
                    self.slots.enqueue(attempt, seq, u32::MAX, wants);
                    let refusal = job.as_ref().as_ref().err().cloned();
                    let job = job.unwrap_or_else(|_| Job {
                        placed_ms,
                        ..Job::new(job_id(node, attempt), Vec::new())
                    });
                    let knowledge = match started_us {
                        0 => Knowledge::MayExist,
                        _ => Knowledge::Started(started_us),
                    };
                    let follower = Follower::new(attempt, job, refusal, knowledge);
                    self.follow(attempt, follower, started_us, outlives_lease);
                }
                (_, _, work) => {
                    self.held.insert(attempt, State::Waiting { work, outlives_lease });
                    self.slots.enqueue(attempt, seq, priority, wants);
                }
            }
        }
    }

    /// Stops what has to stop, and starts what fits.
    fn advance(&mut self, now: Now) {
        self.enforce_lease(now);
        if self.shutting_down {
            self.stop_all(now, StopCause::Down);
        }
        self.out.reserve(self.slots.waiting());
        while let Some(attempt) = self.slots.start_next() {
            let Some(State::Waiting { work, outlives_lease }) = self.held.get_mut(&attempt) else {
                continue;
            };
            let outlives_lease = *outlives_lease;
            match work.take().map(|job| *job) {
                Some(Ok(job)) => {
                    let follower = Follower::new(attempt, job, None, Knowledge::Unsent);
                    self.follow(attempt, follower, 0, outlives_lease);
                }
                Some(Err(why)) => self.end(attempt, not_started(now, why)),
                None => {
                    let success = Outcome::from_ending(Ending::Exited { code: 0 });
                    self.end(
                        attempt,
                        Outcome { started_us: now.unix_us, ended_us: now.unix_us, ..success },
                    );
                }
            }
        }
    }

    fn follow(
        &mut self,
        attempt: Attempt,
        follower: Follower,
        started_us: u64,
        outlives_lease: bool,
    ) {
        let stop = follower.stop.clone();
        let size = follower.job.resources;
        self.held.insert(attempt, State::Followed { stop, size, started_us, outlives_lease });
        self.followers.push(follower);
    }

    fn stop_all(&mut self, now: Now, cause: StopCause) {
        let is_affected = |state: &State| match state {
            State::Waiting { outlives_lease, .. } | State::Followed { outlives_lease, .. } => {
                !(*outlives_lease && cause == StopCause::Lease)
            }
            State::Ended(_) => false,
        };
        let affected = self.held.iter().filter(|(_, state)| is_affected(state));
        let attempts: Vec<Attempt> = affected.map(|(attempt, _)| *attempt).collect();
        for attempt in attempts {
            self.stop(now, attempt, cause);
        }
    }

    /// Ends an attempt that waits, or has its job killed. The first cause counts.
    fn stop(&mut self, now: Now, attempt: Attempt, cause: StopCause) {
        match self.held.get(&attempt) {
            Some(State::Followed { stop, .. }) if stop.borrow().is_none() => {
                stop.send_replace(Some(cause));
            }
            _ => self.withdraw(now, attempt, cause),
        }
    }

    /// Ends an attempt if it waits.
    fn withdraw(&mut self, now: Now, attempt: Attempt, cause: StopCause) {
        if let Some(State::Waiting { .. }) = self.held.get(&attempt) {
            let withdrawn = not_started(now, NotStarted::Withdrawn);
            self.end(attempt, Outcome { stopped: Some(cause), ..withdrawn });
        }
    }

    fn end(&mut self, attempt: Attempt, outcome: Outcome) {
        let priority = self.slots.priority(attempt);
        self.slots.remove(attempt);
        let waiting = self.slots.waiting_priority_max();
        let urgent = waiting.is_some_and(|waiting| priority > Some(waiting));
        self.send(ended(attempt, &outcome, urgent));
        self.held.insert(attempt, State::Ended(Box::new(outcome)));
    }

    /// Queues a message. Before a greeting it is dropped, since the hello covers it.
    fn send(&mut self, event: Event) {
        if self.daemon_version.is_some() {
            self.out.push_back(FromSupervisor { kind: Some(event) });
        }
    }
}

fn started(attempt: Attempt, started_us: u64) -> Event {
    Event::Started(Started {
        attempt: Some(attempt.into()),
        started_us,
        pid: 0,
        has_printed: false,
    })
}

fn ended(attempt: Attempt, outcome: &Outcome, urgent: bool) -> Event {
    Event::Ended(Ended {
        attempt: Some(attempt.into()),
        outcome: Some(outcome.clone().into()),
        urgent,
    })
}

/// The outcome of an attempt that ends now and never started.
fn not_started(now: Now, why: NotStarted) -> Outcome {
    let ended_us = now.unix_us;
    Outcome { ended_us, ..Outcome::from_ending(Ending::NotStarted(why)) }
}
