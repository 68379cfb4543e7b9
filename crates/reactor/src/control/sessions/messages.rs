//! Builds the messages to workers, and the commands for what workers report.

use machine::{Run, State};
use model::{Attempt, Fence, NodeId, RunId, StopCause, TaskPosition, instant};
use proto::job::{self, AssignedElement, AttemptEnd, AttemptStart, StopAttempts, WithdrawAttempts};
use proto::record::{self, command::Kind};
use proto::session::{Assign, Assignment, RequestHello, ToWorker, to_worker};

use crate::control::effect::{Effect, SessionId};

pub(super) fn send(session: SessionId, kind: to_worker::Kind) -> Effect {
    Effect::Send { session, message: ToWorker { kind: Some(kind) } }
}

pub(super) fn request_hello(session: SessionId, lease_ms: u64) -> Effect {
    send(session, to_worker::Kind::RequestHello(RequestHello { lease_ms }))
}

pub(super) fn assign(session: SessionId, epoch: u64, assignments: Vec<Assignment>) -> Effect {
    send(session, to_worker::Kind::Assign(Assign { epoch, assignments }))
}

/// An assignment of elements of one task. `seq` is the sequence number of the first item.
pub(super) fn assignment(
    state: &State,
    (id, run): (RunId, &Run),
    task: TaskPosition,
    seq: u64,
    fence: Fence,
    items: Vec<AssignedElement>,
) -> Assignment {
    Assignment {
        seq,
        run: id.0,
        task,
        items,
        fence: fence.0,
        spec: Some(task_for_node(state, run, task)),
        job_name: run.spec.name.clone(),
        run_as: run.spec.run_as.clone(),
        stdin: None,
    }
}

/// A task as its node needs it: with the current values of its named secrets, and with its tick.
fn task_for_node(state: &State, run: &Run, position: TaskPosition) -> job::Task {
    let spec = &run.spec.tasks[position as usize];
    let mut task = job::Task::from(spec);
    task.named_secrets.clear();
    let sealed = spec
        .named_secrets
        .iter()
        .map(|(variable, secret)| state.secrets().sealed(variable, secret));
    task.secrets.extend(sealed);
    if let Some(source) = run.spec.source.as_ref().filter(|source| source.tick_ms > 0) {
        let value = instant::rfc3339_seconds(source.tick_ms);
        task.env.push(job::Variable { name: "WINDLASS_TICK".to_owned(), value });
    }
    task
}

pub(super) fn stop(session: SessionId, attempts: &[Attempt], cause: StopCause) -> Effect {
    let attempts = attempts.iter().map(|attempt| (*attempt).into()).collect();
    let cause = proto::job::StopCause::from(Some(cause)) as i32;
    send(session, to_worker::Kind::Stop(StopAttempts { attempts, cause }))
}

pub(super) fn withdraw(session: SessionId, attempts: &[Attempt]) -> Effect {
    let attempts = attempts.iter().map(|attempt| (*attempt).into()).collect();
    send(session, to_worker::Kind::Withdraw(WithdrawAttempts { attempts }))
}

pub(super) fn record_report(
    node: NodeId,
    epoch: u64,
    starts: Vec<AttemptStart>,
    ends: Vec<AttemptEnd>,
) -> Kind {
    Kind::Report(record::Report { node_id: node.to_bytes(), epoch, starts, ends })
}
