//! What the worker part does for tasks that run on its own machine, as those of a supervisor do.
//!
//! Their output is stored in the data directory, and they may survive their supervisor, a move of
//! the data directory, or both. An executor that keeps nothing here needs none of this.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use model::{Attempt, Ending, NotStarted, Outcome, SupervisorId};
use node_base::clock::since_boot;
use output_reader::LiveOutput;
use proto::job::AttemptEnd;
use proto::supervisor::{FromSupervisor, ToSupervisor, UseEngine, from_supervisor, to_supervisor};
use segments::Store;
use task_variables::gpus::Gpus;
use tokio::sync::watch;

use super::assignments::AssignmentSource;
use super::staging::Staging;
use crate::exec::LocalExecs;
use crate::executor::Connection;
use crate::host_change::HostChangeGuard;

/// What is known of the tasks on this machine.
pub struct LocalTasks {
    pub assignments: AssignmentSource,
    pub output: Arc<Store>,
    pub live: Arc<LiveOutput>,
    pub forwarder: Option<output_forwarding::Forwarder>,
    pub staging: Staging,
    /// The socket of the node's container engine.
    pub engine: Option<PathBuf>,
    pub execs: LocalExecs,
    pub host_change: HostChangeGuard,
    /// How busy the machine is.
    pub loads: watch::Receiver<model::Load>,
    /// Why the health command of the node fails, if it has one.
    pub health: Option<watch::Receiver<Option<String>>>,
    /// The GPUs of the machine.
    pub gpus: watch::Receiver<Gpus>,
    /// The host at which other machines reach the tasks.
    pub host: watch::Receiver<String>,
    pub supervisor_pid: watch::Sender<u32>,
    /// When the supervisor last sent a message, in milliseconds since boot.
    pub last_contact_ms: Arc<AtomicU64>,
}

impl LocalTasks {
    pub(super) fn record_contact(&self) {
        self.last_contact_ms.store(since_boot().as_millis() as u64, Ordering::Relaxed);
    }

    /// The message that tells the supervisor which engine to probe.
    pub(super) fn name_engine(&self) -> ToSupervisor {
        let socket = self.engine.as_ref().map(|socket| socket.display().to_string());
        let engine = UseEngine { socket: socket.unwrap_or_default() };
        ToSupervisor { kind: Some(to_supervisor::Kind::UseEngine(engine)) }
    }

    /// Passes output on to its readers. Everything else is returned for the reactor, unless it is
    /// held back.
    pub(super) fn received(&mut self, message: FromSupervisor) -> Option<FromSupervisor> {
        match message.kind {
            Some(from_supervisor::Kind::Output(output)) => {
                self.live.reported(output);
                None
            }
            Some(from_supervisor::Kind::Stage(stage)) => {
                self.staging.stage(stage);
                None
            }
            Some(from_supervisor::Kind::Description(description)) => {
                self.execs.described(description);
                None
            }
            Some(from_supervisor::Kind::Ended(ended)) => {
                if let Some(forwarder) = &self.forwarder {
                    forwarder.has_ended();
                }
                let ended = self.staging.ended(ended)?;
                Some(FromSupervisor { kind: Some(from_supervisor::Kind::Ended(ended)) })
            }
            Some(from_supervisor::Kind::Condition(ref condition)) => {
                let condition = condition.node_condition();
                if let Some(why) = condition.why_no_work() {
                    tracing::warn!(why, "the node takes no new work");
                }
                self.staging.disk_hangs.send_replace(condition.has(model::FaultKind::DiskHangs));
                Some(message)
            }
            _ => Some(message),
        }
    }

    /// Tells the forwarder what a task that starts is called.
    pub(super) fn name(&self, message: &ToSupervisor) {
        let Some(forwarder) = &self.forwarder else { return };
        let Some(to_supervisor::Kind::Start(start)) = &message.kind else { return };
        // The node's own variables come after the secrets, which may have any name.
        let job = start.env.iter().rfind(|variable| variable.name == task_variables::JOB);
        let task = start.spec.as_ref().map_or("", |spec| &spec.name);
        forwarder.starts(
            model::RunId(start.run),
            start.task,
            job.map_or("", |job| &job.value),
            task,
        );
    }

    /// Attempts that the supervisor may forget are committed, so nothing follows their output here
    /// any more, and their directories can go.
    pub(super) fn forget(&mut self, message: &ToSupervisor) {
        let Some(to_supervisor::Kind::Forget(forget)) = &message.kind else { return };
        let ended = forget.attempts.iter().map(|attempt| Attempt::from(*attempt));
        for attempt in ended.clone() {
            self.staging.forget(attempt);
        }
        if let AssignmentSource::Remote { .. } = self.assignments {
            self.live.forget(&ended.collect::<Vec<_>>());
        }
    }

    /// Takes up a connection, and returns how the attempts of a former supervisor ended.
    pub(super) async fn connected(
        &mut self,
        connection: &impl Connection,
        mut down: watch::Receiver<bool>,
    ) -> Vec<AttemptEnd> {
        let mut recovered = self.recovered(connection, down.clone()).await;
        let held = connection.hello().held.iter().map(|attempt| Attempt::from(*attempt)).collect();
        let is_collected = tokio::select! {
            biased;
            () = self.staging.connected(held, &mut recovered) => true,
            Ok(_) = down.wait_for(|down| *down) => false,
        };
        if is_collected { recovered } else { Vec::new() }
    }

    /// How the attempts of a former supervisor ended, if this one is new.
    async fn recovered(
        &self,
        connection: &impl Connection,
        mut down: watch::Receiver<bool>,
    ) -> Vec<AttemptEnd> {
        let Some(supervisor) = SupervisorId::from_bytes(&connection.hello().supervisor_id) else {
            return Vec::new();
        };
        let wanted = tokio::select! {
            wanted = self.assignments.placed(supervisor) => wanted,
            // The reports would not be delivered any more. What still runs is ended all the same.
            Ok(_) = down.wait_for(|down| *down) => BTreeSet::new(),
        };
        if wanted.is_empty() || connection.has_replaced_idle() {
            return wanted.into_iter().map(never_started).collect();
        }
        self.take_over(wanted).await
    }

    /// The ends of these attempts as far as the killed supervisor recorded them. For the others the
    /// position of their output is stored before they are given up, since it could not be found
    /// later.
    async fn take_over(&self, wanted: BTreeSet<Attempt>) -> Vec<AttemptEnd> {
        let output = self.output.clone();
        let reported = self.live.extents_of(&wanted);
        let remains =
            tokio::task::spawn_blocking(move || output.take_over(&wanted, reported)).await;
        let remains = remains.unwrap_or_default();
        if let Some(error) = &remains.save_error {
            tracing::warn!(
                error = error as &dyn std::error::Error,
                "output of attempts whose supervisor ended will not be found again"
            );
        }
        for (attempt, extents) in remains.lost {
            self.live.lost(attempt, extents);
        }
        let ends = remains.ends.into_iter().map(|(attempt, outcome)| AttemptEnd {
            attempt: Some(attempt.into()),
            outcome: Some(outcome.into()),
        });
        ends.collect()
    }
}

/// The end of an attempt that was assigned while an idle supervisor was being replaced, so that
/// neither the old nor the new one received it. The node returns it, as in a drain.
fn never_started(attempt: Attempt) -> AttemptEnd {
    let mut outcome = Outcome::from_ending(Ending::NotStarted(NotStarted::Withdrawn));
    outcome.stopped = Some(model::StopCause::Drain);
    AttemptEnd { attempt: Some(attempt.into()), outcome: Some(outcome.into()) }
}

#[cfg(test)]
mod tests {
    use model::{Element, RunId};

    use super::*;

    #[test]
    fn an_attempt_that_no_supervisor_has_received_does_not_end_its_element() {
        let attempt = Attempt { element: Element { run: RunId(1), task: 0, index: 0 }, number: 1 };
        let outcome = Outcome::try_from(never_started(attempt).outcome.unwrap()).unwrap();
        assert_eq!(outcome.state(&[]), None);
    }
}
