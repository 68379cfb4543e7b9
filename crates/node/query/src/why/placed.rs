//! Explains placed elements: where they are, since when, and how long they waited.

use std::collections::BTreeMap;

use model::job::image_reference::Reference;
use model::outcome::signal_name;
use model::{
    Attempt, Cause, NodeId, Outcome, PinnedImage, RangeSet, StopCause, TaskPosition, TaskState,
    text,
};
use proto::job::ImagePull;
use state_machine::{ActiveAttempt, Progress, Run};

use super::super::live::shown_state;
use super::super::nodes::describe_drain;
use super::answer::{Reason, ReasonCode, Why};
use super::awaited::Wait;
use super::context::Context;
use super::holders::{self, Lack};
use super::overdue::starting;
use crate::facts::describe_stop;
use crate::sharing::expected;
use crate::status::AttemptStatus;

/// Maximum length of an id quoted in a command.
const ID_CHARS_MAX: usize = 60;

/// Placed elements with equal keys form a group. The order of the fields sorts the groups.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct GroupKey<'a> {
    state: TaskState,
    node: NodeId,
    prefetched: bool,
    stop: Option<StopCause>,
    has_succeeded: bool,
    unstored: Option<&'a str>,
    waits_for_file: bool,
}

/// Adds the groups of placed elements of a task.
pub(super) fn groups(
    context: &Context<'_>,
    run: &Run,
    task: TaskPosition,
    ordinals: &RangeSet,
    answers: &mut Vec<Why>,
) {
    let mass_silence = std::cell::LazyCell::new(|| mass_silence_note(context));
    for (key, lives) in attempts_by_key(context, run, task, ordinals) {
        let GroupKey { state, node, prefetched, has_succeeded, unstored, .. } = key;
        let ordinals: RangeSet = lives.iter().map(|(ordinal, _)| *ordinal).collect();
        let mut group = context.group(task, &ordinals, state);

        // The group is described by its oldest element.
        let since_us = |live: &ActiveAttempt| match live.started_us {
            0 => live.placed_ms.saturating_mul(1000),
            started_us => started_us,
        };
        let Some((ordinal, first)) = lives.iter().min_by_key(|(_, live)| since_us(live)) else {
            continue;
        };
        // It is not recorded when a node stopped responding, or when a stop began.
        let is_recorded = !matches!(state, TaskState::Unknown | TaskState::Stopping);
        group.since_ms = if is_recorded { since_us(first) / 1000 } else { 0 };

        let name = context.view.node_name(node);
        let progress = run.tasks[task as usize].progress.get(*ordinal);
        let mut reason = match state {
            _ if context.view.state.is_rehearsal() => super::awaited::rehearsal(),
            _ if has_succeeded && context.spec(task).reboots() => {
                waits_for_reboot(context, node, &name)
            }
            _ if has_succeeded => waits_for_gang(&name),
            _ if key.waits_for_file => waits_for_file(&name),
            _ if unstored.is_some() => waits_for_copy(&name, unstored.unwrap_or_default()),
            TaskState::Scheduled | TaskState::Unknown
                if !prefetched && context.has_driver(node) =>
            {
                at_processor(context, node, &name)
            }
            TaskState::Scheduled if context.has_not_rejoined(node) => not_rejoined(&name),
            TaskState::Scheduled if prefetched => context.waits_for_room(node, &name, task),
            TaskState::Scheduled if context.view.is_ready(node) => context
                .pulls(node, &name, task)
                .or_else(|| context.pull_of_gang(run, task))
                .unwrap_or_else(|| starting(context, task, first, &name)),
            TaskState::Scheduled => unready(&name),
            TaskState::Running => runs(context, run, first, progress, &name, task, &group),
            TaskState::Stopping if !first.is_being_ended() => {
                moving(context, first, progress, &name, task)
            }
            TaskState::Stopping => stopping(first, &name, context.spec(task).grace_ms),
            _ if context.spec(task).reboots() => silent(&name, model::OnLost::Wait),
            _ if context.has_not_rejoined(node) => not_rejoined(&name),
            _ if context.spec(task).on_lost == model::OnLost::Wait => awaited_without_limit(&name),
            _ => silent(&name, context.spec(task).on_lost),
        };
        if matches!(state, TaskState::Running | TaskState::Stopping)
            && reason.code != ReasonCode::WaitsForReboot
            && let Some(connection) = context.view.connections.get(&node)
            && connection.condition.is_degraded()
        {
            reason.text.push_str(&format!("; the node is degraded: {}", connection.condition));
        }
        if state == TaskState::Running && combines_slices(context, task, node) {
            reason.text.push_str("; it has MIG slices, and a CUDA process usually sees only one");
        }
        if state == TaskState::Running && has_missed_gpus(context, task, first) {
            reason.text.push_str("; it has no GPU, as none was idle and within its owner's quota");
        }
        if reason.code == ReasonCode::NodeSilent
            && let Some(wait) = longer_wait(context, task, node, &lives)
        {
            reason = wait.reason(reason.code, &reason.text);
            group.expected = Some(wait.expected());
        }
        if state == TaskState::Unknown
            && let Some((cause, because)) = &first.stop
        {
            let stop = format!("{}{}", describe_stop(*cause), cause_suffix(because));
            reason.text.push_str(&format!("; it is stopped when the node is back ({stop})"));
        }

        if reason.code == ReasonCode::NodeSilent
            && context.view.state.node(node).is_some_and(|node| !node.is_lost)
            && let Some(note) = &*mass_silence
        {
            reason.text.push_str(note);
        }
        // No timeout runs yet, and nothing says when the pull ends.
        let waits_for_pull = reason.code == ReasonCode::PullsImage;
        reason.node = name;
        group.reasons.push(reason);

        let spec = context.spec(task);
        if !crate::limits::unenforced(context.view, node, spec).is_empty() {
            group.reasons.push(context.not_enforced(node, spec));
        }
        if state != TaskState::Stopping {
            group.usual = context.usual(task, None);
        }
        if !prefetched
            && !waits_for_pull
            && !has_succeeded
            && unstored.is_none()
            && matches!(state, TaskState::Scheduled | TaskState::Running)
        {
            let now_ms = context.conditions.now_ms;
            let task = (context.resolved.run, task);
            group.expected = expected::of_placed(&context.view.state, now_ms, run, task, &lives);
        }
        answers.push(group);
    }
}

/// Whether the task has several GPUs on this node, and slices among them.
fn combines_slices(context: &Context<'_>, task: TaskPosition, node: NodeId) -> bool {
    let amount = context.spec(task).counted.get(model::gpus::NAME);
    context.view.state.node(node).is_some_and(|node| node.gpus().combines_slices_for(amount))
}

/// Whether an attempt of an exclusive task has got none of the GPUs of its node.
fn has_missed_gpus(context: &Context<'_>, task: TaskPosition, live: &ActiveAttempt) -> bool {
    let Some(node) = context.view.state.node(live.node) else { return false };
    let has_none = node.assigned.get(&live.seq).is_some_and(|assigned| assigned.gpus.0 == 0);
    context.spec(task).takes_idle_gpus() && node.gpus().count > 0 && has_none
}

/// What to add about a silent node while many others are silent too.
fn mass_silence_note(context: &Context<'_>) -> Option<String> {
    let state = &context.view.state;
    let leased = || state.nodes().values().filter(|node| node.lease_ms > 0 && !node.is_lost);
    let silent = leased().filter(|node| !context.view.connections.contains_key(&node.id)).count();
    (!state.is_recovering() && model::is_mass_silence(silent, leased().count())).then(|| {
        let wait = text::duration_ms(model::MASS_SILENCE_WAIT_MS);
        format!("; {silent} nodes are silent together, so the cluster waits up to {wait} longer")
    })
}

/// The wait for these attempts on a silent node, if it is longer than the lease and has an end.
fn longer_wait(
    context: &Context<'_>,
    task: TaskPosition,
    node: NodeId,
    lives: &[(u32, &ActiveAttempt)],
) -> Option<Wait> {
    if context.spec(task).on_lost == model::OnLost::Wait {
        return None;
    }
    let state = &context.view.state;
    let assignments = lives.iter().map(|(_, live)| live.seq);
    Wait::for_node(state.node(node)?, assignments, context.conditions.now_ms)
        .or_else(|| Wait::for_recovery(state))
}

/// The active attempts of these elements with their ordinals, by group.
fn attempts_by_key<'a>(
    context: &'a Context<'_>,
    run: &'a Run,
    task: TaskPosition,
    ordinals: &RangeSet,
) -> BTreeMap<GroupKey<'a>, Vec<(u32, &'a ActiveAttempt)>> {
    let task_run = &run.tasks[task as usize];
    let mut by_key = BTreeMap::<_, Vec<_>>::new();
    for (ordinal, live) in ordinals.ranges().flat_map(|range| task_run.live.range(range)) {
        let node = context.view.state.node(live.node);
        let assigned = node.and_then(|node| node.assigned.get(&live.seq));
        let attempt = run.attempt(context.resolved.run, task, *ordinal, live.number);
        let unstored = context.unstored(live.node, attempt);
        let key = GroupKey {
            state: shown_state(context.view, live.node, live.state()),
            node: live.node,
            prefetched: assigned.is_some_and(|at| at.prefetched),
            stop: live.stop.as_ref().map(|(cause, _)| *cause),
            has_succeeded: live.succeeded.is_some(),
            unstored: unstored.map(|one| one.why.as_str()),
            waits_for_file: unstored.is_some_and(|one| one.is_output_file),
        };
        by_key.entry(key).or_default().push((*ordinal, live));
    }
    by_key
}

impl Context<'_> {
    /// Whether the cluster was restored or recovered, and the node has not rejoined since.
    fn has_not_rejoined(&self, node: NodeId) -> bool {
        let state = &self.view.state;
        let is_later = state.cluster().is_some_and(|cluster| cluster.incarnation > 1);
        is_later && state.members().get(node).is_none()
    }

    fn has_driver(&self, node: NodeId) -> bool {
        self.view.state.node(node).is_some_and(|node| node.has_driver())
    }

    /// Why the files of an attempt are not stored yet, if its node has said so.
    fn unstored(&self, node: NodeId, attempt: Attempt) -> Option<&proto::job::Unstored> {
        let mut all = self.view.connections.get(&node)?.unstored.iter();
        all.find(|one| one.attempt == Some(attempt.into()))
    }

    /// The reason for a task whose image is being pulled.
    fn pulls(&self, node: NodeId, name: &str, task: TaskPosition) -> Option<Reason> {
        let image = &self.spec(task).container.image;
        let pulls = &self.view.connections.get(&node)?.pulls;
        let pinned = self.resolved.spec.pinned_image(task).map(PinnedImage::reference);
        let in_full = |name: &String| Reference::parse(name).in_full();
        let names = [Some(in_full(image)), pinned.as_ref().map(in_full)];
        let is_own = |pull: &&ImagePull| names.contains(&Some(in_full(&pull.image)));
        let ImagePull { image, progress, .. } = pulls.iter().find(is_own)?;
        Some(Reason::new(
            ReasonCode::PullsImage,
            format!("node {name} is pulling its image `{image}`: {progress}"),
            "the pull ends; it is tried again if it fails or stalls",
        ))
    }

    /// The reason for a member of a gang while the node of another member is pulling the image.
    fn pull_of_gang(&self, run: &Run, task: TaskPosition) -> Option<Reason> {
        self.spec(task).gang?;
        let mut nodes = run.tasks[task as usize].live.values().map(|live| live.node);
        let pull = nodes.find_map(|node| self.pulls(node, &self.view.node_name(node), task))?;
        let text = format!("its gang starts when all members have the image, and {}", pull.text);
        Some(Reason { text, ..pull })
    }

    fn waits_for_room(&self, node: NodeId, name: &str, task: TaskPosition) -> Reason {
        let wants = self.spec(task).resources;
        let mut reason = Reason::new(
            ReasonCode::WaitsForSeat,
            format!("it is placed on node {name} in advance and waits there for {wants}"),
            "a task that uses these resources ends or is canceled",
        );
        if let Some(node) = self.view.state.node(node) {
            reason.holders = holders::of(&self.view.state, &[node], &Lack::Cpus);
        }
        reason
    }
}

fn at_processor(context: &Context<'_>, node: NodeId, name: &str) -> Reason {
    let connection = context.view.connections.get(&node);
    let cloud = context.view.state.node(node).and_then(|node| Some(node.cloud()?.name));
    let trouble = connection.and_then(|connection| connection.condition.faults().first());

    match (cloud, trouble) {
        (Some(cloud), None) => Reason::new(
            ReasonCode::Starting,
            format!("{cloud} has not reported that it runs on node {name}"),
            format!("{cloud} finds a machine and pulls its image, or reports an error"),
        ),
        (Some(cloud), Some(why)) => Reason::new(
            ReasonCode::NodeSilent,
            format!("it may be running on node {name}, but {why}"),
            format!(
                "{cloud} answers; if nothing runs there, `windlass node rm --force {name}` confirms that"
            ),
        ),
        (None, None) => Reason::new(
            ReasonCode::Starting,
            format!("the processor {name} has not reported that it runs"),
            "the processor starts it, or reports an error",
        ),
        (None, Some(why)) => Reason::new(
            ReasonCode::NodeSilent,
            format!("it may be running on the processor {name}, but {why}"),
            format!(
                "the processor answers; if you are sure that it is off, `windlass node rm --force {name}`"
            ),
        ),
    }
}

fn waits_for_file(name: &str) -> Reason {
    Reason::new(
        ReasonCode::WaitsForFile,
        format!(
            "its command has ended on node {name}, but its output file is not complete: the file system is slow or does not answer"
        ),
        "the file is written; after a cancel or a timeout, the rest of the output is in `windlass logs`",
    )
}

fn waits_for_copy(name: &str, why: &str) -> Reason {
    Reason::new(
        ReasonCode::WaitsForCopy,
        format!("its result is kept on node {name}, and waits for a copy: {why}"),
        "that control node answers and has free disk space, or is stopped or removed",
    )
}

fn waits_for_reboot(context: &Context<'_>, node: NodeId, name: &str) -> Reason {
    let node = context.view.state.node(node);
    let obstacle = node.and_then(|node| node.reboot_obstacle()).unwrap_or_default();
    let mut reason = Reason::new(
        ReasonCode::WaitsForReboot,
        format!("its command has ended, and it waits for the reboot: node {name} {obstacle}"),
        "the node is back from a new boot and healthy",
    );
    if let Some(until_ms) = node.and_then(|node| node.reboot?.until_ms) {
        reason.until_ms = until_ms;
        reason.change.push_str("; at the latest, its timeout ends the wait");
    }
    reason
}

fn waits_for_gang(name: &str) -> Reason {
    Reason::new(
        ReasonCode::Gang,
        format!("it has succeeded, and keeps its resources on node {name} while other members run"),
        "they end; if one of them fails and the gang is retried, it runs again",
    )
}

fn unready(name: &str) -> Reason {
    Reason::new(
        ReasonCode::NodeNotReady,
        format!("it is placed on node {name}, which does not answer"),
        format!("start `windlass up` or the service on {name} again"),
    )
}

/// Counts the attempts before the one with this number; empty unless all of them are listed.
///
/// The counters in the state would not do: they leave out what uses up no limit, such as an attempt
/// that was lost to `windlass down`.
fn earlier_attempts(attempts: &[AttemptStatus], number: u32) -> String {
    if attempts.len() < number as usize {
        return String::new();
    }

    let unsuccessful = attempts.iter().filter(|attempt| {
        let is_continued = attempt.outcome.as_ref().is_some_and(Outcome::is_checkpointed);
        attempt.state.is_failure() && !is_continued
    });
    let lost = unsuccessful.clone().filter(|attempt| attempt.state == TaskState::Lost).count();
    let failed = unsuccessful.count() - lost;
    format!(" ({failed} failed, {lost} lost before)")
}

fn runs(
    context: &Context<'_>,
    run: &Run,
    live: &ActiveAttempt,
    progress: Progress,
    name: &str,
    task: TaskPosition,
    group: &Why,
) -> Reason {
    let started_ms = live.started_us / 1000;
    let since = |from: u64, to: u64| text::duration_ms(to.saturating_sub(from));
    let mut description =
        format!("it has run on node {name} for {}", since(started_ms, context.conditions.now_ms));
    let start = since(live.placed_ms, started_ms);
    match live.number {
        1 => description.push_str(&format!(
            ", after {} of waiting and {start} for its start",
            since(run.submitted_ms, live.placed_ms)
        )),
        number => description.push_str(&format!(
            ", as attempt {number}{}, {start} after it got its node",
            earlier_attempts(&group.attempts, number)
        )),
    }
    if let Some(checkpoint) = progress.checkpoint {
        description.push_str(&format!(", from a checkpoint of {}", text::size(checkpoint.bytes)));
    }
    if progress.skips_periodic {
        description.push_str("; its periodic checkpoints are off, as the last could not be stored");
    }

    // An id with many ranges is too long to be copied.
    let id = if context.spec(task).array.is_some() && group.id.len() <= ID_CHARS_MAX {
        group.id.clone()
    } else {
        context.resolved.run.to_string()
    };
    let cancel = model::words::shell_line(["windlass", "cancel", &id]);
    let mut change = match unfinished_child(context, run, live) {
        Some(child) => format!(
            "it may be waiting for its child, which `windlass why {child}` explains; `{cancel}` ends it now"
        ),
        None => format!("it ends by itself; `{cancel}` ends it now"),
    };

    let timeout_ms = context.spec(task).timeout_ms;
    let mut until_ms = 0;
    if timeout_ms > 0 {
        until_ms = started_ms.saturating_add(timeout_ms.saturating_sub(progress.ran_ms));
        let [timeout, grace] = [timeout_ms, context.spec(task).grace_ms].map(text::duration_ms);
        // The node stops it without a command, and reports only the end.
        if until_ms < context.conditions.now_ms {
            description.push_str(&format!("; its timeout of {timeout} has passed"));
            change = format!("its processes end, or are killed {grace} after the timeout");
        } else {
            change.push_str(&format!("; at the latest, its timeout of {timeout} ends it"));
        }
    }

    if let Some(node) = context.view.state.node(live.node)
        && let Some(drain) = &node.drain
        && !node.drain_spares(context.spec(task))
    {
        description.push_str(&format!("; the node is {}", describe_drain(&drain.because)));
        if let Some(at_ms) = drain.until_ms {
            let left = since(context.conditions.now_ms, at_ms);
            change.push_str(&format!("; the drain of its node stops it in {left}"));
            until_ms = if until_ms == 0 { at_ms } else { until_ms.min(at_ms) };
        }
    }
    Reason { until_ms, ..Reason::new(ReasonCode::Runs, description, change) }
}

/// The first child of the attempt's element that has not ended.
fn unfinished_child(
    context: &Context<'_>,
    run: &Run,
    live: &ActiveAttempt,
) -> Option<model::RunId> {
    let assigned = context.view.state.node(live.node)?.assigned.get(&live.seq)?;
    let children = &run.graph.as_ref()?.children;
    let (child, _) = children.live_of(assigned.task, assigned.ordinal..=assigned.ordinal).next()?;
    Some(child)
}

/// The reason for an attempt that is asked for a checkpoint.
fn moving(
    context: &Context<'_>,
    live: &ActiveAttempt,
    progress: Progress,
    name: &str,
    task: TaskPosition,
) -> Reason {
    let who = live.stop.as_ref().map(|(_, because)| cause_suffix(because)).unwrap_or_default();
    let to = progress.moves_to.map(|node| format!(" to node {}", context.view.node_name(node)));
    let text = format!(
        "it is asked for a checkpoint, to move from node {name}{}{who}",
        to.unwrap_or_default()
    );

    let checkpoint = context.spec(task).checkpoint.as_deref().copied().unwrap_or_default();
    let signal = match signal_name(checkpoint.signal.cast_signed()) {
        "SIG?" => format!("signal {}", checkpoint.signal),
        known => known.to_owned(),
    };
    let change = if checkpoint.criu {
        "its dump is stored; if that fails the task continues, and `windlass logs` has the reason"
            .to_owned()
    } else {
        format!(
            "it handles {signal} and exits with 85, and the checkpoint is stored; without a handler the task continues"
        )
    };

    let drain = context.view.state.node(live.node).and_then(|node| node.drain.as_ref());
    let until_ms = drain.and_then(|drain| drain.until_ms).unwrap_or(0);
    Reason { until_ms, ..Reason::new(ReasonCode::Moving, text, change) }
}

fn stopping(live: &ActiveAttempt, name: &str, grace_ms: u64) -> Reason {
    let who = match &live.stop {
        Some((cause, because)) => format!("{}{}", describe_stop(*cause), cause_suffix(because)),
        None => "it is being stopped".to_owned(),
    };
    Reason::new(
        ReasonCode::Stopping,
        format!("it is being stopped on node {name}: {who}"),
        format!("its processes end, or are killed {} after the stop", text::duration_ms(grace_ms)),
    )
}

fn silent(name: &str, on_lost: model::OnLost) -> Reason {
    let otherwise = match on_lost {
        model::OnLost::Requeue => "; if its lease runs out first, the task is queued again",
        model::OnLost::Fail => "; if its lease runs out first, the task ends as `lost`",
        model::OnLost::Wait => "",
    };
    Reason::new(
        ReasonCode::NodeSilent,
        format!("node {name} does not respond, so it is unknown whether it is still running"),
        format!(
            "start `windlass up` or the service on {name} again: it reports what happened to its tasks{otherwise}"
        ),
    )
}

fn awaited_without_limit(name: &str) -> Reason {
    let mut reason = silent(name, model::OnLost::Wait);
    reason.change.push_str(&format!(
        "; if its machine is off, `windlass cluster confirm-off {name}` ends the wait once the node is lost"
    ));
    reason
}

fn not_rejoined(name: &str) -> Reason {
    Reason::new(
        ReasonCode::NodeSilent,
        format!("node {name} has not joined since the cluster was restored or recovered"),
        format!(
            "it returns to the queue when the lease of {name} expires, or continues if {name} joins again"
        ),
    )
}

/// Formats a cause, such as ` by user:ann: no longer needed`.
pub(super) fn cause_suffix(because: &Cause) -> String {
    match (because.actor.to_string().as_str(), because.reason.as_str()) {
        ("", "") => String::new(),
        ("", reason) => format!(": {reason}"),
        (actor, "") => format!(" by {actor}"),
        (actor, reason) => format!(" by {actor}: {reason}"),
    }
}
