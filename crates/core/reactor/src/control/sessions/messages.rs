//! Builds the messages to workers, and the commands for what workers report.

use std::borrow::Cow;

use model::job::graph::reference;
use model::{
    Attempt, Container, Element, Fence, NodeId, PinnedImage, RunId, StopCause, TaskPosition,
    instant,
};
use prost::Message;
use proto::job::{self, AssignedElement, AttemptEnd, AttemptStart, StopAttempts, WithdrawAttempts};
use proto::record::{self, command::Kind};
use proto::session::{Assign, Assignment, RequestHello, TaskToken, ToWorker, to_worker};
use state_machine::{Progress, Run, State};

use super::gang;
use crate::control::effect::{Effect, SessionId};

/// An assignment takes no further item, and a message no further assignment, at this many bytes.
const ITEMS_BYTES_MAX: usize = 1 << 20;

/// Elements of one task that were placed on a node with consecutive sequence numbers.
pub(super) struct Placed<'a> {
    pub(super) node: NodeId,
    pub(super) first_seq: u64,
    pub(super) run: RunId,
    pub(super) task: TaskPosition,
    pub(super) fence: Fence,
    /// The index and the attempt number of each element.
    pub(super) elements: Cow<'a, [(u32, u32)]>,
}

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
        while bytes < ITEMS_BYTES_MAX
            && let Some(next) = all.next()
        {
            bytes += next.encoded_len();
            assignments.push(next);
        }
        effects.push(send(session, to_worker::Kind::Assign(Assign { epoch, assignments })));
    }
}

/// Builds the assignments for placed elements. Elements that differ only in their index and item
/// share an assignment.
pub(super) fn assignments(state: &State, placed: &Placed<'_>) -> Vec<Assignment> {
    let Some(run) = state.run(placed.run) else { return Vec::new() };
    let is_one_each = needs_assignment_per_element(&run, placed.task);

    let mut assignments = Vec::new();
    let mut done = 0;
    while done < placed.elements.len() {
        let end = if is_one_each { done + 1 } else { placed.elements.len() };
        let items = with_items(&run, placed.task, &placed.elements[done..end]);
        let seq = placed.first_seq + done as u64;
        done += items.len();
        assignments.push(assignment(state, &run, placed, seq, items));
    }
    assignments
}

fn needs_assignment_per_element(run: &Run, task: TaskPosition) -> bool {
    let spec = &run.spec.tasks[task as usize];
    spec.limits.on_oom.is_some()
        || spec.counted.get(model::gpus::NAME) > 0
        || spec.has_token()
        || spec.process.port
        || spec.checkpoint.is_some()
        || run.spec.graph.parent.is_some()
        || run.reads_element_wise(task)
        || run.gets_artifacts_element_wise(task)
}

/// Looks up the items of the first elements: as many as fit into one assignment, and at least one.
fn with_items(run: &Run, task: TaskPosition, elements: &[(u32, u32)]) -> Vec<AssignedElement> {
    let spec = &run.spec.tasks[task as usize];
    let ordinal = |index| spec.indices().ordinal(index).unwrap_or_default();
    let list = run.list_of(task);

    let mut items = Vec::new();
    let mut bytes = 0;
    for &(index, attempt) in elements {
        let item = list.and_then(|list| list.get(ordinal(index))).map(Vec::from);
        let item = item.or_else(|| spec.sweep.get()?.item(ordinal(index)).map(Vec::from));
        bytes += item.as_ref().map_or(0, Vec::len);
        items.push(AssignedElement { index, attempt, item });
        if bytes >= ITEMS_BYTES_MAX {
            break;
        }
    }
    items
}

/// Builds one assignment. The first of `items` has the sequence number `seq`, and stands for all.
fn assignment(
    state: &State,
    run: &Run,
    placed: &Placed<'_>,
    seq: u64,
    items: Vec<AssignedElement>,
) -> Assignment {
    let Placed { task, fence, .. } = *placed;
    let AssignedElement { index, attempt: number, .. } = items[0];
    let spec = &run.spec.tasks[task as usize];
    let ordinal = spec.indices().ordinal(index).unwrap_or_default();
    let mut for_node = task_for_node(state, run, task, ordinal);

    // Borrowed CPUs and raised memory make an element's resources differ from its task's.
    let assigned = state.node(placed.node).and_then(|node| node.assigned.get(&seq));
    if let Some(assigned) = assigned
        && let Some(resources) = &mut for_node.resources
    {
        resources.cpu_milli = assigned.own().cpu_milli;
        resources.memory_bytes = assigned.own().memory_bytes;
    }
    if let Some(limits) = &mut for_node.limits
        && let Some(live) = run.tasks[task as usize].live.get(&ordinal)
    {
        limits.memory_bytes = limits.memory_bytes.max(live.raised_memory_bytes);
    }

    if spec.process.output.has_any()
        && state.is_restored(placed.run)
        && let Some(cluster) = state.cluster()
    {
        let name = task_variables::RESTORED_IN.to_owned();
        for_node.env.push(job::Variable { name, value: cluster.incarnation.to_string() });
    }

    let attempt = Attempt { element: Element { run: placed.run, task, index }, number };
    let token = spec.has_token().then(|| TaskToken {
        attempt: Some(attempt.into()),
        fence: fence.0,
        owner: run.spec.owner.clone(),
        run_as: run.spec.run_as.clone(),
        narrowing: run.spec.narrowing.get().map(Into::into),
        namespace: run.spec.namespace.clone(),
        ..for_node.token_scope()
    });
    if spec.takes_idle_gpus() {
        for_node.tell_gpu_counts(&gpu_counts(state, run, task, ordinal));
    }
    gang::prepare(state, run, attempt, &mut for_node);

    Assignment {
        seq,
        run: placed.run.0,
        task,
        items,
        fence: fence.0,
        spec: Some(for_node),
        job_name: run.spec.name.clone(),
        run_as: run.spec.run_as.clone(),
        stdin: None,
        gpus: assigned.map_or(0, |assigned| assigned.gpus.0),
        token,
    }
}

/// The number of GPUs that an element holds, or that each member of its gang holds.
fn gpu_counts(state: &State, run: &Run, task: TaskPosition, ordinal: u32) -> Vec<u64> {
    let spec = &run.spec.tasks[task as usize];
    let count = |ordinal: u32| {
        let Some(live) = run.tasks[task as usize].live.get(&ordinal) else { return 0 };
        state.counted_of(live, spec).get(model::gpus::NAME) / model::gpus::WHOLE
    };
    match spec.gang {
        Some(gang) => (0..gang.size).map(count).collect(),
        None => vec![count(ordinal)],
    }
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
    if let Some(array) = &mut task.array {
        array.indices.clear();
    }
    if let Some(sweep) = &mut task.sweep {
        **sweep = names_to_fill(spec);
    }

    if let Some(files) = &mut task.files {
        for (for_node, upload) in files.uploads.iter_mut().zip(&spec.files.uploads) {
            for_node.is_per_element = spec.is_per_element(upload);
        }
        files.uploads.extend(run.needed_artifacts(position, ordinal));
    }
    if let Some(container) = &mut task.container {
        name_pinned_image(&run.spec, position, container);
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

    if let Some(source) = &run.spec.source {
        task.env.extend(tick_variables(source));
    }
    if spec.graph.children {
        let inheritance = state.inheritance(&run.spec);
        if inheritance != model::definition::Inheritance::default() {
            let name = task_variables::INHERITANCE.to_owned();
            task.env.push(job::Variable { name, value: inheritance.encode() });
        }
    }
    task
}

/// The image of a task, under the name that this task gives it.
pub(super) fn pinned_for_node(job: &model::JobSpec, task: TaskPosition) -> Option<PinnedImage> {
    let PinnedImage { id, digest, .. } = job.pinned_image(task)?;
    let name = job.tasks[task as usize].container.image.clone();
    Some(PinnedImage { name, id: id.clone(), digest: digest.clone(), ..PinnedImage::default() })
}

/// Puts the image of a task into its assignment. It replaces the name too, for executors that read nothing else.
fn name_pinned_image(job: &model::JobSpec, task: TaskPosition, container: &mut job::Container) {
    let Some(pinned) = pinned_for_node(job, task) else {
        container.refresh = job.refreshes_image(&container.image);
        return;
    };
    container.image = pinned.reference();
    container.pinned = Some(Box::new(pinned.into()));
    container.awaits_gang = job.tasks[task as usize].gang.is_some();
    // Another pull would bring the same image.
    if container.pull() == job::container::Pull::Always {
        container.set_pull(job::container::Pull::Missing);
    }
}

/// The tick of a run and its period. A run that a tick has led to gets only the latter.
fn tick_variables(source: &model::Source) -> impl Iterator<Item = job::Variable> {
    let instants = [
        (task_variables::TICK, source.tick_ms),
        (task_variables::PERIOD_START, source.period.start_ms),
        (task_variables::PERIOD_END, source.period.end_ms),
    ];
    let known = instants.into_iter().filter(|(_, at_ms)| *at_ms > 0);
    known.map(|(name, at_ms)| job::Variable {
        name: name.to_owned(),
        value: instant::rfc3339_seconds(at_ms),
    })
}

/// Where the task itself has the names of its items. The result of another task may only look like one.
fn names_to_fill(spec: &model::TaskSpec) -> job::Sweep {
    let has_name = |(at, text): (u32, &String)| spec.sweep.name_in(text).map(|_| at);
    let script = model::job::other_language_position(&spec.command);
    let words = (0..).zip(&spec.command).filter(|(at, _)| Some(*at as usize) != script);
    job::Sweep {
        fields: spec.sweep.field_names().map(str::to_owned).collect(),
        paths: spec.sweep.paths,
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
    if let Some(checkpoint) = &mut task.checkpoint {
        checkpoint.from = progress.checkpoint.map(Into::into);
        if progress.skips_periodic {
            checkpoint.every_ms = 0;
        }
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_gets_no_interval_while_periodic_checkpoints_are_off() {
        for (skips_periodic, every_ms) in [(false, 1_000), (true, 0)] {
            let checkpoint = job::Checkpoint { every_ms: 1_000, ..Default::default() };
            let mut task =
                job::Task { checkpoint: Some(Box::new(checkpoint)), ..Default::default() };
            resume(&mut task, Progress { skips_periodic, ..Progress::default() });
            assert_eq!(task.checkpoint.unwrap().every_ms, every_ms);
        }
    }
}
