//! Builds the messages to workers, and the commands for what workers report.

use model::job::graph::reference;
use model::{Attempt, Container, Element, Fence, NodeId, RunId, StopCause, TaskPosition, instant};
use prost::Message;
use proto::job::{self, AssignedElement, AttemptEnd, AttemptStart, StopAttempts, WithdrawAttempts};
use proto::record::{self, command::Kind};
use proto::session::{Assign, Assignment, RequestHello, TaskToken, ToWorker, to_worker};
use state_machine::{Assigned, Progress, Run, State};

use super::gang;
use crate::control::effect::{Effect, SessionId};

/// An assignment takes no further item, and a message no further assignment, at this many bytes.
const ITEMS_BYTES_MAX: usize = 1 << 20;

pub(super) fn send(session: SessionId, kind: to_worker::Kind) -> Effect {
    Effect::Send { session, message: ToWorker { kind: Some(kind) } }
}

pub(super) fn request_hello(session: SessionId, lease_ms: u64) -> Effect {
    send(session, to_worker::Kind::RequestHello(RequestHello { lease_ms, number_above: 0 }))
}

/// Sends assignments, in as few messages as their size allows.
pub(super) fn assign(
    session: SessionId,
    epoch: u64,
    all: Vec<Assignment>,
    effects: &mut Vec<Effect>,
) {
    let mut all = all.into_iter().peekable();
    while let Some(first) = all.next() {
        let mut bytes = if all.peek().is_some() { first.encoded_len() } else { 0 };
        let mut assignments = vec![first];
        while let Some(next) = all.next_if(|_| bytes < ITEMS_BYTES_MAX) {
            bytes += next.encoded_len();
            assignments.push(next);
        }
        effects.push(send(session, to_worker::Kind::Assign(Assign { epoch, assignments })));
    }
}

/// The assignments for elements of one task. `seq` is the sequence number of the first one. They
/// are a single one unless the elements differ in more than their index and item.
pub(super) fn assignments(
    state: &State,
    (id, run): (RunId, &Run),
    (node, seq): (NodeId, u64),
    task: TaskPosition,
    fence: Fence,
    elements: &[(u32, u32)],
) -> Vec<Assignment> {
    let spec = &run.spec.tasks[task as usize];
    let ordinal = |index| spec.indices().ordinal(index).unwrap_or_default();
    let list = run.list_of(task);
    let differ = spec.limits.on_oom.is_some()
        || spec.counted.get(model::gpus::NAME) > 0
        || spec.has_token()
        || spec.process.port
        || spec.checkpoint.is_some()
        || run.spec.graph.parent.is_some()
        || run.reads_element_wise(task)
        || run.gets_artifacts_element_wise(task);
    let mut assignments = Vec::new();
    let mut rest = elements;
    let mut seq = seq;
    while let Some(&(index, number)) = rest.first() {
        let mut items = Vec::new();
        let mut bytes = 0;
        while let Some(&(index, attempt)) = rest.get(items.len())
            && (items.is_empty() || !(differ || bytes >= ITEMS_BYTES_MAX))
        {
            let item = list.and_then(|list| list.get(ordinal(index))).map(Vec::from);
            let item = item.or_else(|| spec.sweep.get()?.item(ordinal(index)).map(Vec::from));
            bytes += item.as_ref().map_or(0, Vec::len);
            items.push(AssignedElement { index, attempt, item });
        }
        let mut for_node = task_for_node(state, run, task, ordinal(index));
        let assigned = state.node(node).and_then(|node| node.assigned.get(&seq));
        if let Some((own, resources)) = assigned.map(Assigned::own).zip(for_node.resources.as_mut())
        {
            (resources.cpu_milli, resources.memory_bytes) = (own.cpu_milli, own.memory_bytes);
        }
        if let Some(limits) = &mut for_node.limits {
            let live = run.tasks[task as usize].live.get(&ordinal(index));
            limits.memory_bytes =
                limits.memory_bytes.max(live.map_or(0, |live| live.raised_memory_bytes));
        }
        let attempt = Attempt { element: Element { run: id, task, index }, number };
        let token = spec.has_token().then(|| TaskToken {
            attempt: Some(attempt.into()),
            fence: fence.0,
            owner: run.spec.owner.clone(),
            run_as: run.spec.run_as.clone(),
            narrowing: run.spec.narrowing.get().map(Into::into),
            ..for_node.token_scope()
        });
        gang::prepare(state, run, attempt, &mut for_node);
        let count = items.len();
        assignments.push(Assignment {
            seq,
            run: id.0,
            task,
            items,
            fence: fence.0,
            spec: Some(for_node),
            job_name: run.spec.name.clone(),
            run_as: run.spec.run_as.clone(),
            stdin: None,
            gpus: assigned.map_or(0, |assigned| assigned.gpus.0),
            token,
        });
        (rest, seq) = (&rest[count..], seq + count as u64);
    }
    assignments
}

/// A task as its node needs it: with the results and artifacts of other tasks, the current values of its named
/// secrets, and its tick.
fn task_for_node(state: &State, run: &Run, position: TaskPosition, ordinal: u32) -> job::Task {
    let spec = &run.spec.tasks[position as usize];
    let has_references = spec.texts().any(|text| text.contains(reference::OPENING));
    // The state machine has queued the element, so its references have values.
    let filled = has_references.then(|| run.filled_task(position, ordinal).ok()).flatten();
    let mut task = job::Task::from(filled.as_ref().unwrap_or(spec));
    let writes_items =
        run.graph.as_ref().is_some_and(|graph| graph.topology.writes_items(&run.spec, position));
    let children = spec.graph.children;
    task.graph = (writes_items || children).then(|| job::TaskGraph {
        writes_items,
        children,
        ..Default::default()
    });
    task.array.iter_mut().for_each(|array| array.indices.clear());
    task.sweep.iter_mut().for_each(|sweep| **sweep = names_to_fill(spec));
    if let Some(files) = &mut task.files {
        files.uploads.extend(run.needed_artifacts(position, ordinal));
    }
    if task.checkpoint.is_some() {
        resume(&mut task, run.tasks[position as usize].progress.get(ordinal));
    }
    task.named_secrets.clear();
    let sealed = spec
        .named_secrets
        .iter()
        .map(|(variable, secret)| state.secrets().sealed(variable, secret));
    task.secrets.extend(sealed);
    let for_registry = spec.container.registry_secret.iter();
    task.secrets.extend(
        for_registry.map(|secret| state.secrets().sealed(Container::REGISTRY_VARIABLE, secret)),
    );
    if let Some(source) = run.spec.source.as_ref().filter(|source| source.tick_ms > 0) {
        let value = instant::rfc3339_seconds(source.tick_ms);
        task.env.push(job::Variable { name: task_variables::TICK.to_owned(), value });
    }
    task
}

/// Where the task itself has the names of its items. The result of another task may only look like one.
fn names_to_fill(spec: &model::TaskSpec) -> job::Sweep {
    let has_name = |(at, text): (u32, &String)| spec.sweep.name_in(text).map(|_| at);
    let script = model::job::other_language_position(&spec.command);
    let words = (0..).zip(&spec.command).filter(|(at, _)| Some(*at as usize) != script);
    job::Sweep {
        fields: spec.sweep.field_names().map(str::to_owned).collect(),
        words: words.filter_map(has_name).collect(),
        variables: (0..)
            .zip(spec.env.iter().map(|(_, value)| value))
            .filter_map(has_name)
            .collect(),
        ..job::Sweep::default()
    }
}

/// Lets a task continue from its checkpoint, with what is left of its timeout.
fn resume(task: &mut job::Task, progress: Progress) {
    task.checkpoint.iter_mut().for_each(|own| own.from = progress.checkpoint.map(Into::into));
    if task.timeout_ms > 0 && progress.ran_ms > 0 {
        task.timeout_ms = task.timeout_ms.saturating_sub(progress.ran_ms).max(1);
        // It has had its warning, and another one would come before it could set a handler.
        task.warn.take_if(|warn| warn.before_ms >= task.timeout_ms);
    }
}

/// Tells a node the timeout that an attempt would be assigned with now.
pub(super) fn timeout(state: &State, session: SessionId, run: &Run, attempt: Attempt) -> Effect {
    let Element { task, index, .. } = attempt.element;
    let ordinal = run.spec.tasks[task as usize].indices().ordinal(index).unwrap_or_default();
    let mut for_node = task_for_node(state, run, task, ordinal);
    gang::prepare(state, run, attempt, &mut for_node);
    let timeout =
        job::AttemptTimeout { attempt: Some(attempt.into()), timeout_ms: for_node.timeout_ms };
    send(session, to_worker::Kind::Timeout(timeout))
}

pub(super) fn stop(session: SessionId, attempts: &[Attempt], cause: StopCause) -> Effect {
    let attempts = attempts.iter().map(|attempt| (*attempt).into()).collect();
    let cause = proto::job::StopCause::from(Some(cause.for_node())) as i32;
    send(session, to_worker::Kind::Stop(StopAttempts { attempts, cause }))
}

pub(super) fn withdraw(session: SessionId, attempts: &[Attempt]) -> Effect {
    let attempts = attempts.iter().map(|attempt| (*attempt).into()).collect();
    send(session, to_worker::Kind::Withdraw(WithdrawAttempts { attempts }))
}

pub(super) fn signal(
    session: SessionId,
    attempts: &[Attempt],
    signal: u32,
    to: model::SignalTarget,
) -> Effect {
    let attempts = attempts.iter().map(|attempt| (*attempt).into()).collect();
    let to = job::SignalTarget::from(to).into();
    send(session, to_worker::Kind::Signal(job::SignalAttempts { attempts, signal, to }))
}

pub(super) fn record_report(
    node: NodeId,
    epoch: u64,
    starts: Vec<AttemptStart>,
    ends: Vec<AttemptEnd>,
) -> Kind {
    Kind::Report(record::Report { node_id: node.to_bytes(), epoch, starts, ends })
}
