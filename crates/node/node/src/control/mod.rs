//! The task that runs the control reactor and performs its effects.
//!
//! It owns the reactor. Requests, messages from workers and committed entries come in; proposals,
//! answers and state to publish go out. It ends only when the journal does.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use journal::{
    Delivery, Journal, LeaderId, Leadership, ProposeError, SnapshotReader, Subscription,
};
use model::Hinted;
use proto::session::to_worker;
use reactor::control::{Config, Control, Effect, Event, RequestId, SessionId, Unavailable};
use reactor::placement::{PlacementInput, Planner};
use state_machine::Answer;
use system::blocking::in_place;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use crate::journal_snapshot::read_state;
use crate::publish::{Publish, PublishSender};
use node_base::clock::Clock;
use node_base::metrics::{Metrics, Placement};
use node_base::traces;
use node_base::traces::{CommitTracker, Traces};
use node_cluster::control_input::{Input, SendToWorker};
use node_cluster::health::HealthReport;

/// How long to wait before a proposal is retried, in milliseconds.
const RETRY_MS: u64 = 5;

/// How often the age of the oldest heartbeat is written to the metrics. It takes a scan of all
/// nodes.
const OLDEST_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
/// The deadline of a timer that is not set.
const IDLE: Duration = Duration::from_secs(3600);

/// The task of the control part.
pub(crate) struct Task {
    control: Control,
    journal: Arc<dyn Journal>,
    follow: Subscription,
    leadership: watch::Receiver<Leadership>,
    /// Whether this node's clock is good enough to set the cluster's time.
    health: watch::Receiver<HealthReport>,
    /// This node was elected, but its clock has not been confirmed yet.
    pending_leadership: Option<LeaderId>,
    inputs: mpsc::Receiver<Input>,
    local_sessions: mpsc::UnboundedReceiver<Input>,
    /// For results of the task's own proposals and confirmations.
    own_inputs: mpsc::Sender<Input>,
    publish: PublishSender,
    planner: mpsc::Sender<PlanRequest>,
    replies: HashMap<RequestId, oneshot::Sender<Result<Answer, Unavailable>>>,
    last_request: RequestId,
    sessions: HashMap<SessionId, SendToWorker>,
    metrics: Arc<Metrics>,
    commit_tracker: CommitTracker,
    clock: Clock,
    /// When the reactor's timer fires.
    timer: Option<Instant>,
    /// When the oldest heartbeat was last determined.
    oldest_at: Instant,
}

/// The channels of the control part's task.
pub(crate) struct Channels {
    pub(crate) inputs: mpsc::Receiver<Input>,
    /// From workers in this process, which must not wait. They limit their unanswered messages
    /// themselves.
    pub(crate) local_sessions: mpsc::UnboundedReceiver<Input>,
    /// For results of the task's own proposals and confirmations.
    pub(crate) own_inputs: mpsc::Sender<Input>,
    pub(crate) publish: PublishSender,
    pub(crate) planner: mpsc::Sender<PlanRequest>,
    pub(crate) health: watch::Receiver<HealthReport>,
}

/// What the planner needs to make a plan.
pub(crate) struct PlanRequest {
    state: state_machine::State,
    placement_input: PlacementInput,
}

impl Task {
    pub(crate) fn with_default_outlast_max_ms(mut self, max_ms: u64) -> Task {
        self.control.set_default_outlast_max_ms(max_ms);
        self
    }

    pub(crate) fn new(
        config: Config,
        journal: Arc<dyn Journal>,
        follow: Subscription,
        channels: Channels,
        metrics: Arc<Metrics>,
        traces: Option<Arc<Traces>>,
    ) -> Task {
        let Channels { inputs, local_sessions, own_inputs, publish, planner, health } = channels;
        Task {
            control: Control::new(config).with_clock_ms_min(system::CLOCK_MS_MIN),
            follow,
            leadership: journal.leadership(),
            journal,
            health,
            pending_leadership: None,
            inputs,
            local_sessions,
            own_inputs,
            publish,
            planner,
            replies: HashMap::new(),
            last_request: 0,
            sessions: HashMap::new(),
            metrics,
            commit_tracker: CommitTracker::new(traces),
            clock: Clock::default(),
            timer: None,
            oldest_at: Instant::now(),
        }
    }

    /// Replaces the clock.
    pub(crate) fn with_clock(self, clock: Clock) -> Task {
        Task { clock, ..self }
    }

    /// Runs until the journal ends, and returns the reason.
    pub(crate) async fn run(mut self) -> String {
        self.leadership.mark_changed();
        loop {
            let handled = match self.next_event().await {
                Ok(Some(event)) => self.handle(event).await,
                Ok(None) => continue,
                Err(reason) => Err(reason),
            };
            if let Err(reason) = handled {
                return reason;
            }
        }
    }

    /// Waits for the next event; `None` if the input was not for the reactor. An error is the
    /// reason why the task ends.
    async fn next_event(&mut self) -> Result<Option<Event>, String> {
        let wake = self.timer.unwrap_or_else(|| Instant::now() + IDLE);
        let event = tokio::select! {
            delivery = self.follow.next() => match delivery {
                Some(Delivery::Entry(delivery)) => Event::Delivered {
                    index: delivery.index,
                    leader: pair(delivery.leader),
                    record: delivery.record,
                },
                Some(Delivery::Snapshot { index, leader, reader }) => {
                    self.restore(index, leader, reader)?
                }
                None => return Err(self.end_reason()),
            },

            changed = self.leadership.changed() => {
                changed.map_err(|_| self.end_reason())?;
                self.read_leadership()?;
                if self.pending_leadership.is_some() {
                    self.pass_on_health().await?;
                }
                self.leadership_event()
            }

            changed = self.health.changed() => {
                changed.map_err(|_| self.end_reason())?;
                self.pass_on_health().await?;
                if self.pending_leadership.is_none() {
                    return Ok(None);
                }
                self.leadership_event()
            }

            input = self.inputs.recv() => match input {
                Some(input) => return Ok(self.event(input)),
                None => return Err("the node stops".to_owned()),
            },
            Some(input) = self.local_sessions.recv() => return Ok(self.event(input)),

            () = tokio::time::sleep_until(wake), if self.timer.is_some() => {
                self.timer = None;
                Event::Timer
            }
        };
        Ok(Some(event))
    }

    /// Notes whether this node is to lead. Returns the reason if the journal has died.
    fn read_leadership(&mut self) -> Result<(), String> {
        self.pending_leadership = match &*self.leadership.borrow_and_update() {
            Leadership::Dead(reason) => return Err(reason.to_string()),
            Leadership::Leader(leader) => Some(*leader),
            Leadership::Candidate | Leadership::Follower { .. } => None,
        };
        Ok(())
    }

    /// Has the reactor handle an event, and performs the effects.
    async fn handle(&mut self, event: Event) -> Result<(), String> {
        self.commit_tracker.delivered(&event);
        if let Event::Restored { index, .. } = &event {
            self.publish.send(Publish::Restored(*index)).await?;
        }
        let checks_oldest =
            matches!(event, Event::Timer | Event::Confirmed { .. } | Event::Leadership(_));
        let effects = self.control.handle(self.clock.now(), event);
        if checks_oldest && self.oldest_at.elapsed() >= OLDEST_HEARTBEAT_INTERVAL {
            self.oldest_at = Instant::now();
            let oldest_ms = self.control.oldest_heartbeat_ms().unwrap_or_default();
            self.metrics.leases.oldest_ms.store(oldest_ms, Ordering::Relaxed);
        }
        for effect in effects {
            self.perform(effect).await?;
        }
        Ok(())
    }

    /// Tells the reactor what the last check of the voters has found. It must know that before it leads:
    /// otherwise the former level and its defaults would hold after an upgrade, until the next check.
    async fn pass_on_health(&mut self) -> Result<(), String> {
        let report = self.health.borrow_and_update().clone();
        self.handle(Event::ClockConfirmed(report.clocks.is_confirmed)).await?;
        self.handle(Event::KnownLevel(report.known_level)).await
    }

    /// The leadership event for the reactor. This node counts as leader only while its clock is
    /// right.
    fn leadership_event(&mut self) -> Event {
        let now = self.clock.now();
        let may_set_cluster_time = self.health.borrow().may_set_cluster_time(now) == Some(true);
        let leader = self.pending_leadership.take_if(|_| may_set_cluster_time);
        Event::Leadership(leader.map(pair))
    }

    /// Reads a snapshot that replaces all earlier entries.
    fn restore(
        &self,
        index: u64,
        leader: LeaderId,
        reader: SnapshotReader,
    ) -> Result<Event, String> {
        let state = in_place(|| read_state(reader)).map_err(|why| {
            let message = format!("the snapshot of entry {index} cannot be read: {why}");
            let hint = "move that file out of the journal's directory; the snapshot before it is used then, if it is still there";
            Hinted::new(message, hint)
        })?;
        Ok(Event::Restored { index, leader: pair(leader), state })
    }

    fn end_reason(&self) -> String {
        match &*self.leadership.borrow() {
            Leadership::Dead(reason) => reason.to_string(),
            _ => "the journal has ended".to_owned(),
        }
    }

    fn event(&mut self, input: Input) -> Option<Event> {
        Some(match input {
            Input::Request { command, reply, submit } => {
                self.last_request += 1;
                self.commit_tracker.request_received(self.last_request, submit);
                self.replies.insert(self.last_request, reply);
                Event::Request { id: self.last_request, command }
            }
            Input::SessionOpened { session, send } => {
                self.sessions.insert(session, send);
                return None;
            }
            Input::Message { session, message } => Event::Message { session, message },
            Input::SessionClosed(session) => {
                self.sessions.remove(&session);
                Event::SessionClosed(session)
            }
            Input::SoleVoter(sole_voter) => Event::SoleVoter(sole_voter),
            Input::SparedNodes(reply) => {
                let _ = reply.send(self.control.spared_nodes().clone()); // The caller may have gone.
                return None;
            }
            Input::Close => Event::Close,
            Input::AwaitLists(lists) => Event::AwaitLists(lists),
            Input::SaveDiskSpace(saves) => Event::SaveDiskSpace(saves),
            Input::PausePlacement(hold) => Event::PausePlacement(hold),
            Input::ProposeFailed { number, retry } => Event::ProposeFailed { number, retry },
            Input::Planned(plan) => Event::Planned(plan),
            Input::Confirmed { number, is_leader } => Event::Confirmed { number, is_leader },
        })
    }

    async fn perform(&mut self, effect: Effect) -> Result<(), String> {
        match effect {
            Effect::Propose { number, leader: (term, node), record, commands } => {
                self.commit_tracker.proposed(&record, commands);
                self.propose(number, LeaderId { term, node }, record, commands);
            }
            Effect::Answer { id, answer } => {
                self.commit_tracker.request_answered(id, &answer);
                if let Some(reply) = self.replies.remove(&id) {
                    let _ = reply.send(answer); // The caller may have gone.
                }
            }
            Effect::Send { session, message } => {
                if let Some(to_worker::Kind::LeaseAck(_)) = message.kind {
                    self.metrics.leases.acknowledged.inc();
                }
                if let Some(send) = self.sessions.get_mut(&session) {
                    send(message);
                }
            }
            Effect::Applied { events, state, .. } => {
                let commit = self.commit_tracker.commit();
                self.publish.send(Publish::Applied { events, state, commit }).await?;
            }
            Effect::Connections(connections) => {
                self.publish.send(Publish::Connections(connections)).await?;
            }
            Effect::Plan { state, placement_input } => {
                // There is at most one request at a time.
                let _ = self.planner.send(PlanRequest { state, placement_input }).await;
            }
            Effect::ConfirmLeadership { number } => self.confirm(number),
            Effect::Timer(at_ms) => self.timer = Some(self.clock.at(at_ms)),
            Effect::Stop(error) => return Err(error.to_string()),
        }
        Ok(())
    }

    /// Asks a majority whether this node still leads.
    fn confirm(&self, number: u64) {
        let journal = self.journal.clone();
        let own_inputs = self.own_inputs.clone();
        let metrics = self.metrics.clone();
        metrics.leases.confirmations.inc();
        background::Essential.spawn("confirmation", async move {
            let is_leader = journal.barrier().await.is_ok();
            if !is_leader {
                metrics.leases.confirmation_failures.inc();
            }
            let _ = own_inputs.send(Input::Confirmed { number, is_leader }).await;
        });
    }

    fn propose(&self, number: u64, leader: LeaderId, record: bytes::Bytes, commands: usize) {
        let journal = self.journal.clone();
        let own_inputs = self.own_inputs.clone();
        let metrics = self.metrics.clone();
        let bytes = record.len() as u64;

        background::Essential.spawn("proposal", async move {
            let begun = Instant::now();
            let retry = match journal.propose(leader, record).await {
                Ok(_) => {
                    let journal = &metrics.journal;
                    journal.batch_bytes.observe(bytes as f64);
                    journal.batch_commands.observe(commands as f64);
                    return journal.commit.observe(begun.elapsed().as_secs_f64());
                }
                Err(ProposeError::Retry) => true,
                Err(error) => {
                    metrics.journal.commit_failures.inc();
                    tracing::warn!(%error, "a batch was not committed");
                    false
                }
            };

            if retry {
                tokio::time::sleep(Duration::from_millis(RETRY_MS)).await;
            }
            let _ = own_inputs.send(Input::ProposeFailed { number, retry }).await;
        });
    }
}

fn pair(leader: LeaderId) -> (u64, u64) {
    (leader.term, leader.node)
}

/// Makes plans. It has its own thread, so that a slow plan delays nothing else.
pub(crate) async fn planner(
    mut plans: mpsc::Receiver<PlanRequest>,
    done: mpsc::Sender<Input>,
    metrics: &Placement,
    traces: Option<&Traces>,
) {
    let mut planner = Planner::default();
    while let Some(PlanRequest { state, placement_input }) = plans.recv().await {
        let begun = Instant::now();
        let begun_us = traces.map_or(0, |_| system::now_us());
        let plan = planner.plan(&state, &placement_input);
        metrics.plan.observe(begun.elapsed().as_secs_f64());
        let picks = plan.places.iter().flat_map(|place| &place.picks);
        let ranges = picks.flat_map(|pick| proto::element_ranges(&pick.ordinals));
        metrics
            .planned
            .observe(ranges.map(|range| f64::from(range.end() - range.start()) + 1.0).sum());
        traces::planned(traces, begun_us, plan.places.iter());
        drop(state);
        if done.send(Input::Planned(plan)).await.is_err() {
            return;
        }
    }
}
