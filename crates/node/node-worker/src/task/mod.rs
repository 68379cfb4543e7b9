//! The task that runs the worker reactor, between the control part and an executor.
//!
//! It outlives supervisors: when one dies, it connects to the next. It ends after the node was shut
//! down and the supervisor has exited.

mod assignments;
mod conditions;
mod directory;
pub mod health;
mod images;
mod liveness;
pub mod load;
mod local_tasks;
mod pull_pauses;
mod pull_reports;
mod pulls;
mod run_image;
mod staging;
mod task_users;
mod unstored;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

pub use assignments::AssignmentSource;
use conditions::Conditions;
pub use images::Images;
use liveness::{Finding, Liveness};
pub use local_tasks::LocalTasks;
use proto::session::{ToWorker, to_worker};
use proto::supervisor::{FromSupervisor, ToSupervisor, from_supervisor, to_supervisor};
use reactor::worker::{Config, Effect, Event, Worker};
use run_image::Undecided;
use staging::Done;
pub use staging::Staging;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::executor::{Connection, Connector};
use node_base::clock::Clock;
use node_base::stopping::StopReason;
use node_cluster::session::WorkerSession;

/// How long shutdown waits for a supervisor. One that cleans up after another takes a while.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);
/// How long shutdown waits for the cluster to acknowledge how the tasks ended.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long it waits if checkpoints or artifacts have to reach a cluster that responds.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);
/// After so many messages from the control part, those of the supervisor have their turn.
const EVENTS_AT_ONCE_MAX: usize = 16;

/// The task of the worker part.
pub struct Task<C> {
    worker: Worker,
    connector: C,
    session: WorkerSession,
    signals: Signals,
    /// `None` for an executor that runs nothing on this machine.
    local: Option<LocalTasks>,
    clock: Clock,
    /// When the reactor's timer fires. It belongs to the reactor and outlives the supervisor's
    /// connection: the reactor sets it once, and would wait forever if it were dropped.
    timer: Option<Instant>,
    /// Why the node has to give up, because another machine is running as it.
    turned_away: Option<String>,
}

/// What the task tells its node, and is told by it.
pub struct Signals {
    /// The number of running attempts.
    pub running: Arc<AtomicU64>,
    /// Whether the node is registered.
    pub registered: watch::Sender<bool>,
    /// What is wrong with the node.
    pub condition: watch::Sender<model::NodeCondition>,
    /// Becomes `true` when the tasks are to be stopped.
    pub down: watch::Receiver<bool>,
}

impl Signals {
    /// For a worker part whose tasks do not run on this machine, so that nobody counts or ends them with the node.
    pub fn unused() -> Signals {
        Signals {
            running: Arc::default(),
            registered: watch::Sender::new(false),
            condition: watch::Sender::default(),
            down: watch::channel(false).1,
        }
    }
}

/// Starts the task. When it ends, the reason is recorded unless there is one already.
pub fn spawn<C: Connector>(task: Task<C>, stopped: watch::Sender<Option<StopReason>>) {
    let down = task.signals.down.clone();
    background::Lasting.spawn("worker part", async move {
        let end = match task.run().await {
            Ok(()) if *down.borrow() => StopReason::Down,
            Ok(()) => return, // The control part ended first and has recorded the reason.
            Err(reason) => StopReason::Failed(reason),
        };
        node_base::stopping::stop(&stopped, end);
    });
}

/// Why a connection to a supervisor ended.
enum ConnectionEnd<C> {
    /// The supervisor is gone.
    Lost,
    /// The supervisor has an older version and is idle.
    Idle(C),
    /// The control part is gone: the node stops, and the tasks continue.
    NodeStops,
    /// Another machine is running as this node.
    TurnedAway(String),
}

impl<C: Connector> Task<C> {
    pub fn new(
        config: Config,
        connector: C,
        session: WorkerSession,
        signals: Signals,
        local: Option<LocalTasks>,
    ) -> Task<C> {
        Task {
            worker: Worker::new(config),
            connector,
            session,
            signals,
            local,
            clock: Clock::default(),
            timer: None,
            turned_away: None,
        }
    }

    /// Runs until the node is shut down or stops. An error says why it cannot run tasks.
    pub async fn run(mut self) -> Result<(), String> {
        if let Some(images) = self.local.as_ref().map(|local| local.staging.images.clone()) {
            images.first_look().await;
        }
        loop {
            let Some(connection) = self.connect().await? else { return Ok(()) };
            if let Some(local) = &self.local {
                local.supervisor_pid.send_replace(connection.hello().pid);
            }
            match self.serve(connection).await {
                ConnectionEnd::NodeStops => return Ok(()),
                ConnectionEnd::TurnedAway(why) => return Err(why),
                ConnectionEnd::Lost if *self.signals.down.borrow() => return Ok(()),
                ConnectionEnd::Idle(connection) => {
                    self.step(Event::SupervisorLost, &mut Vec::new());
                    self.connector.replace(connection).await;
                }
                ConnectionEnd::Lost => {
                    tracing::warn!(
                        "the supervisor has exited; the state of its attempts is unknown until a new supervisor confirms that their processes have ended"
                    );
                    self.step(Event::SupervisorLost, &mut Vec::new());
                }
            }
        }
    }

    /// Connects to a supervisor while handling session events; `None` if the control part is gone.
    async fn connect(&mut self) -> Result<Option<C::Connection>, String> {
        let mut down = self.signals.down.clone();
        loop {
            let event = tokio::select! {
                connection = self.connector.connect() => return connection.map(Some),
                event = self.session.next() => event,
                () = shutdown_timed_out(&mut down) => return Err(self.connector.unreachable()),
            };
            let Some(event) = event else { return Ok(None) };
            self.step(event, &mut Vec::new());
        }
    }

    /// Tells the reactor of a new supervisor, or of another connection to the same one. Returns the
    /// first messages to it.
    async fn supervisor_up(&mut self, connection: &C::Connection) -> Vec<ToSupervisor> {
        let hello = connection.hello().clone();
        let mut recovered = Vec::new();
        if let Some(local) = &mut self.local {
            recovered = local.connected(connection, self.signals.down.clone()).await;
            local.record_contact();
            let engine = local.staging.images.enforcement().borrow().clone();
            if let Some(predecessors) = local.host_change.add_supervisor(&hello.supervisor_id) {
                self.step(Event::Predecessors(predecessors), &mut Vec::new());
            }
            self.step(Event::EngineEnforces(engine), &mut Vec::new());
        }
        let mut out = Vec::from_iter(self.local.as_ref().map(LocalTasks::name_engine));
        self.step(Event::SupervisorUp { hello, recovered }, &mut out);
        out
    }

    async fn serve(&mut self, mut connection: C::Connection) -> ConnectionEnd<C::Connection> {
        let mut down = self.signals.down.clone();
        down.mark_changed();
        let mut conditions = self.local.as_ref().map(Conditions::of).unwrap_or_default();
        let mut out = self.supervisor_up(&connection).await;
        let mut ended_at = None;
        let mut has_files_to_send = false;
        let mut liveness = Liveness::new();
        let answers_probes = self.local.is_some();

        loop {
            if !out.is_empty() && connection.send(std::mem::take(&mut out)).await.is_err() {
                return ConnectionEnd::Lost;
            }
            if let Some(why) = self.turned_away.take() {
                return ConnectionEnd::TurnedAway(why);
            }
            let is_down = *self.signals.down.borrow();
            self.signals.running.store(self.worker.running() as u64, Ordering::Relaxed);
            if self.connector.should_replace(&connection) && self.worker.is_idle() && !is_down {
                return ConnectionEnd::Idle(connection);
            }

            let wake = self.timer.unwrap_or_else(|| Instant::now() + Duration::from_secs(3600));
            let kill_at = self.worker.kill_supervisor_at_ms().map(|at_ms| self.clock.at(at_ms));
            let collecting = self.local.as_ref().map_or(0, |local| local.staging.collecting());
            let has_ended = is_down && self.worker.running() <= collecting;
            ended_at = if has_ended { ended_at.or_else(|| Some(Instant::now())) } else { None };
            has_files_to_send |= has_ended && collecting > 0;
            let is_sending = has_files_to_send && self.worker.is_registered();
            let timeout = if is_sending { SEND_TIMEOUT } else { REPORT_TIMEOUT };
            let report_deadline = ended_at.map_or(wake, |at| at + timeout);

            let next = tokio::select! {
                received = connection.receive() => {
                    if liveness.heard() {
                        self.step(Event::SupervisorResponds(true), &mut out);
                    }
                    match self.handle_received(received, &mut connection, &mut out) {
                        Ok(()) => continue,
                        Err(_) => return ConnectionEnd::Lost,
                    }
                }
                event = self.session.next() => match event {
                    Some(event) => event,
                    None => return ConnectionEnd::NodeStops,
                },
                done = next_done(&mut self.local) => match done {
                    Done::Staged(staged) => {
                        out.push(ToSupervisor { kind: Some(to_supervisor::Kind::Staged(staged)) });
                        continue;
                    }
                    Done::Resolved(undecided) => match self.hold_for_image(undecided) {
                        Some(event) => event,
                        None => continue,
                    },
                    Done::Collected(ended) => from_supervisor(from_supervisor::Kind::Ended(ended)),
                },
                event = conditions.next() => event,
                finding = liveness.next(), if answers_probes => match finding {
                    Finding::Quiet => {
                        out.push(liveness::probe());
                        continue;
                    }
                    Finding::Unresponsive => Event::SupervisorResponds(false),
                },
                () = tokio::time::sleep_until(kill_at.unwrap_or(wake)), if kill_at.is_some() => {
                    self.connector.kill_unresponsive(connection);
                    return ConnectionEnd::Lost;
                }
                Ok(()) = down.changed() => {
                    if !*down.borrow_and_update() {
                        continue;
                    }
                    Event::Down
                }
                // Without a majority the reports are never acknowledged. The supervisor exits too,
                // and has the ends on disk.
                () = tokio::time::sleep_until(report_deadline), if ended_at.is_some() => {
                    tracing::warn!("the node is shutting down before it could report to the cluster how its tasks ended");
                    return ConnectionEnd::Lost;
                }
                () = tokio::time::sleep_until(wake), if self.timer.is_some() => {
                    self.timer = None;
                    Event::Timer
                }
            };

            self.step(next, &mut out);
            self.handle_waiting(&mut out);
        }
    }

    /// Holds an attempt back until the cluster has decided on its image, and returns the event that asks for that.
    fn hold_for_image(&mut self, undecided: Box<Undecided>) -> Option<Event> {
        let attempt = undecided.attempt();
        // One that was canceled during its pull gets no answer, and may be forgotten already.
        if !self.worker.holds(attempt) {
            return None;
        }
        let event = Event::FoundImage(attempt, undecided.found.clone());
        self.local.as_mut()?.staging.hold(undecided);
        Some(event)
    }

    /// Handles what else the control part has sent, so that the supervisor is woken once for all of it:
    /// the acknowledgement of an end usually comes with the next start.
    fn handle_waiting(&mut self, out: &mut Vec<ToSupervisor>) {
        for _ in 0..EVENTS_AT_ONCE_MAX {
            let Some(event) = self.session.try_next() else { return };
            self.step(event, out);
        }
    }

    /// Handles a message from the supervisor and those that have arrived with it.
    fn handle_received(
        &mut self,
        first: io::Result<FromSupervisor>,
        connection: &mut C::Connection,
        out: &mut Vec<ToSupervisor>,
    ) -> io::Result<()> {
        let first = first?;
        if let Some(local) = &self.local {
            local.record_contact();
        }
        let mut result = Ok(());
        let more = || connection.try_receive().map_err(|error| result = Err(error)).ok()?;
        let messages = std::iter::once(first).chain(std::iter::from_fn(more));
        let messages = messages.filter_map(|message| match &mut self.local {
            Some(local) => local.received(message),
            None => Some(message),
        });
        let effects = self.worker.handle_all(self.clock.now(), messages.map(Event::FromSupervisor));
        self.perform(effects, out);
        result
    }

    /// Handles an event and performs the reactor's effects.
    fn step(&mut self, event: Event, out: &mut Vec<ToSupervisor>) {
        if let Event::FromControl(ToWorker { kind: Some(to_worker::Kind::OpenExec(open)) }) = event
        {
            return out.extend(self.local.as_mut().map(|local| local.execs.open(open)));
        }
        let effects = self.worker.handle(self.clock.now(), event);
        self.perform(effects, out);
    }

    fn perform(&mut self, effects: Vec<Effect>, out: &mut Vec<ToSupervisor>) {
        for effect in effects {
            match effect {
                Effect::ToControl(message) => self.session.send(message),
                Effect::ToSupervisor(mut message) => {
                    move_secrets_to_env(&mut message);
                    if let Some(local) = &mut self.local {
                        if let Some(to_supervisor::Kind::Start(start)) = &mut message.kind {
                            local.staging.users.add_to(start);
                        }
                        local.name(&message);
                        local.forget(&message);
                    }
                    out.push(*message);
                }
                Effect::Timer(at_ms) => self.timer = Some(self.clock.at(at_ms)),
                Effect::LeaveSession => self.session.leave(),
                Effect::UseImage { attempt, image } => {
                    if let Some(local) = &mut self.local {
                        local.staging.use_image(attempt, image);
                    }
                }
                Effect::NotAdmitted(reason) => {
                    if let Some(local) = &mut self.local {
                        self.turned_away = local.host_change.not_admitted(reason).err();
                    }
                }
            }
        }

        let registered = self.worker.is_registered();
        if registered && let Some(local) = &mut self.local {
            local.staging.registered();
            if let Some(predecessors) = local.host_change.confirm_registered() {
                self.step(Event::Predecessors(predecessors), out);
            }
        }
        if registered != *self.signals.registered.borrow() {
            self.signals.registered.send_replace(registered);
        }

        let condition = self.worker.node_condition();
        if condition != *self.signals.condition.borrow() {
            self.signals.condition.send_replace(condition);
        }
    }
}

/// Moves the secrets of a start into its environment. The control part has opened them; one that is
/// still sealed stays, and the supervisor refuses the start. One that is masked is left to the supervisor.
fn move_secrets_to_env(message: &mut ToSupervisor) {
    let Some(to_supervisor::Kind::Start(start)) = &mut message.kind else { return };
    let Some(spec) = &mut start.spec else { return };
    let env = &mut start.env;
    spec.secrets.retain_mut(|secret| {
        if secret.key != 0 {
            return true;
        }
        let Ok(value) = String::from_utf8(std::mem::take(&mut secret.value)) else {
            return true;
        };
        let name = std::mem::take(&mut secret.name);
        env.insert(0, proto::job::Variable { name, value });
        false
    });
}

fn from_supervisor(kind: from_supervisor::Kind) -> Event {
    Event::FromSupervisor(FromSupervisor { kind: Some(kind) })
}

async fn next_done(local: &mut Option<LocalTasks>) -> Done {
    match local {
        Some(local) => local.staging.next().await,
        None => std::future::pending().await,
    }
}

/// Completes some time after the node was told to shut down.
async fn shutdown_timed_out(down: &mut watch::Receiver<bool>) {
    if down.wait_for(|down| *down).await.is_err() {
        return std::future::pending().await;
    }
    tokio::time::sleep(SHUTDOWN_TIMEOUT).await;
}
