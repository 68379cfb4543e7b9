//! Explains finished elements: how they ended, who or what ended them, and what the retry policy
//! allowed.

use model::{
    Actor, Ending, JobId, NotStarted, OnLost, Outcome, RangeSet, RunId, TaskPosition, TaskState,
    TickResult, text,
};

use super::super::live::ended_of;
use super::super::select::{StateFilter, selected};
use super::super::status::{AttemptStatus, ElementStatus};
use super::answer::{Reason, ReasonCode, Why, count_of};
use super::context::Context;
use super::placed::cause_suffix;
use crate::rerun::Past;

/// Maximum number of unsuccessful elements examined individually.
const SCANNED_MAX: usize = 512;
const UNSUCCESSFUL: [TaskState; 8] = [
    TaskState::Failed,
    TaskState::TimedOut,
    TaskState::Canceled,
    TaskState::Lost,
    TaskState::Dead,
    TaskState::Skipped,
    TaskState::UpstreamFailed,
    TaskState::Unknown,
];

/// Adds the groups of finished elements of a task.
pub(super) fn groups(
    context: &Context<'_>,
    task: TaskPosition,
    ordinals: &RangeSet,
    answers: &mut Vec<Why>,
) {
    let run = context.resolved.run_in_state(context.view);
    let task_run = run.as_ref().map(|run| &run.tasks[task as usize]);
    let mut ended = ended_of(task_run, ordinals, 0..=u32::MAX);
    if ended.is_empty() {
        return;
    }

    let resolved = context.resolved.only(task, ended.clone());
    let states: &[TaskState] = if ended.len() == 1 { &[] } else { &UNSUCCESSFUL };
    let found =
        selected(context.view, context.history, &resolved, &StateFilter::new(states), SCANNED_MAX);
    let all_found = found.elements.len() < SCANNED_MAX;

    let array = context.spec(task).indices();
    let mut similar: Vec<(String, &ElementStatus, RangeSet)> = Vec::new();
    for status in &found.elements {
        let Some(ordinal) = array.ordinal(status.element.index) else { continue };
        ended.remove(ordinal);
        let description = describe_end(status, false);
        let known = similar
            .iter_mut()
            .find(|(other, first, _)| *other == description && first.state == status.state);
        match known {
            Some((.., ordinals)) => _ = ordinals.insert(ordinal),
            None => similar.push((description, status, RangeSet::from_iter([ordinal..=ordinal]))),
        }
    }

    for (_, first, ordinals) in &similar {
        let mut group = context.group(task, ordinals, first.state);
        group.since_ms = first.attempts.iter().rev().find_map(ended_ms).unwrap_or(0);
        group.reasons.push(reason(context, task, first, group.count == 1));
        group.reasons.extend(usage(context, task, first));
        if let Some(run) = &run {
            group.reasons.extend(super::blocked::children(context, run, task));
        }
        answers.push(group);
    }
    if !all_found {
        answers.extend(unexplained(context, task, &mut ended));
    }
    answers.extend(successes(context, task, &ended));
}

/// The group of the elements that succeeded, with the usage of the first.
fn successes(context: &Context<'_>, task: TaskPosition, ordinals: &RangeSet) -> Option<Why> {
    let first = ordinals.first()?;
    let mut group = context.group(task, ordinals, TaskState::Succeeded);
    group.reasons.push(Reason::new(
        ReasonCode::Ended,
        format!("{} succeeded", count_of(group.count, "element")),
        "nothing, it is final; `windlass rerun` repeats it as a new run",
    ));

    let one = context.resolved.only(task, RangeSet::from_iter([first]));
    let one = selected(context.view, context.history, &one, &StateFilter::new(&[]), 1);
    group.reasons.extend(one.elements.iter().flat_map(|first| usage(context, task, first)));
    Some(group)
}

/// Groups the failures that were not examined by their states, and leaves only the successes in `ended`.
fn unexplained(context: &Context<'_>, task: TaskPosition, ended: &mut RangeSet) -> Vec<Why> {
    // What a rerun has carried over is only found once it has ended.
    let is_rerun =
        context.view.state.run(context.resolved.run).is_some_and(|run| run.rerun_of.is_some());
    let states = Past::new(context.history).final_states(context.resolved, task);
    let failures = match states {
        Ok(states) if !is_rerun => {
            let of = |(state, _)| (state, states.choose(ended, &[state]));
            let failures = states.iter().filter(|(state, _)| *state != TaskState::Succeeded);
            let failures = Vec::from_iter(failures.map(of));
            *ended = states.choose(ended, &[TaskState::Succeeded]);
            failures
        }
        _ => vec![(TaskState::Unknown, std::mem::take(ended))],
    };

    let group = |(state, ordinals): &(TaskState, RangeSet)| {
        let mut group = context.group(task, ordinals, *state);
        let count = count_of(group.count, "more element");
        group.reasons.push(Reason::new(
            ReasonCode::Ended,
            format!(
                "{count} ended; only the first {SCANNED_MAX} failures are explained individually"
            ),
            "ask about fewer elements, such as `windlass why ID[1-500]`",
        ));
        group
    };
    failures.iter().filter(|(_, ordinals)| !ordinals.is_empty()).map(group).collect()
}

/// Says why an unsuccessful run need not be repeated, if that is so.
pub(super) fn settled(context: &Context<'_>) -> Option<String> {
    context.resolved.ended.as_ref().filter(|head| head.profile.state.is_unsuccessful())?;
    if let Some(repair) = repair(context) {
        return Some(format!("none needed: run {repair} repeated it and succeeded"));
    }

    let is_marked = tick_result(context) == Some(TickResult::Marked);
    is_marked.then(|| "none needed: its tick is marked as done".to_owned())
}

/// The current result of the tick that this run was for.
fn tick_result(context: &Context<'_>) -> Option<TickResult> {
    let spec = &context.resolved.spec;
    let source = spec.source.as_ref()?;
    let job = context.view.state.jobs().get(&JobId::new(&spec.namespace, &spec.name))?;
    let states = job.schedules[job.position(&source.schedule)?].tick_states();
    states.manual_results.result(source.tick_ms).or(states.results.result(source.tick_ms))
}

/// The later run that has succeeded in the place of this one.
fn repair(context: &Context<'_>) -> Option<RunId> {
    let Context { view, history, resolved, .. } = context;
    let job = JobId::new(&resolved.spec.namespace, &resolved.spec.name);
    let source = resolved.spec.source.as_ref();
    source
        .and_then(|source| {
            crate::occasion::repair_of(view, &job, &source.schedule, source.tick_ms, resolved.run)
        })
        .or_else(|| {
            let mut reruns = crate::reruns::reruns(view, history, resolved.run).into_iter();
            reruns
                .find(|rerun| rerun.state == TaskState::Succeeded.name())
                .map(|rerun| RunId(rerun.run))
        })
}

/// What the last attempt of an element has used. The first element of a group stands for all.
fn usage(context: &Context<'_>, task: TaskPosition, status: &ElementStatus) -> Vec<Reason> {
    let outcome = status.attempts.last().and_then(|last| last.outcome.as_ref());
    outcome.map(|outcome| super::usage::reasons(context.spec(task), outcome)).unwrap_or_default()
}

fn reason(
    context: &Context<'_>,
    task: TaskPosition,
    status: &ElementStatus,
    is_one: bool,
) -> Reason {
    let spec = context.spec(task);
    let mut text = describe_end(status, is_one);
    let run = context.resolved.run;
    if status.state == TaskState::Unknown {
        let change = "nothing, its records are lost; `windlass rerun` repeats it";
        return Reason::new(ReasonCode::Damaged, text, change);
    }

    let succeeded = !status.state.is_unsuccessful();
    if !succeeded && status.attempts.iter().any(|attempt| attempt.outcome.is_some()) {
        text.push_str(&why_not_retried(spec, status));
    }

    let change = if !succeeded && may_miss_its_files(spec, status) {
        text.push_str("; it started in a new directory, as each task of a job with `artifacts` or `files` does, and no file was uploaded");
        "if its script or its input is missing, name them in `files:`, or with `--upload`, and run the job again".to_owned()
    } else if spec.process.terminal {
        "nothing, it is final; `windlass run -it` opens another terminal".to_owned()
    } else if succeeded {
        format!("nothing, it is final; `windlass rerun {run}` repeats it as a new run")
    } else {
        format!(
            "nothing, it is final; `windlass rerun --failed {run}` repeats what did not succeed as a new run"
        )
    };

    let mut reason = Reason::new(ReasonCode::Ended, text, change);
    if is_one && let Some(last) = status.attempts.last() {
        reason.node.clone_from(&last.node);
    }
    reason
}

/// Why an unsuccessful element got no further attempt, as the end of a sentence.
fn why_not_retried(spec: &model::TaskSpec, status: &ElementStatus) -> String {
    // An attempt and those that continue from its checkpoints are one try.
    let is_continued =
        |attempt: &&AttemptStatus| attempt.outcome.as_ref().is_some_and(Outcome::is_checkpointed);
    let tries = status.attempts.iter().filter(|attempt| !is_continued(attempt)).count();
    let tries = count_of(tries.max(1) as u64, "attempt");

    match (status.state, spec.retries.attempts) {
        (TaskState::Canceled, _) => String::new(),
        (TaskState::Lost | TaskState::TimedOut, _) if spec.reboots() => String::new(),
        (TaskState::Lost, _) => rule_of_losses(spec, &tries),
        (_, 0) if spec.limits.on_oom.is_some() && status.attempts.len() > 1 => {
            format!(
                "; after {tries}, with as much memory as `on_oom`, the nodes and the quota allow"
            )
        }
        (_, 0) => "; the job allows no retry".to_owned(),
        (_, 1) => format!("; after {tries}, and the job allows 1 retry"),
        (_, allowed) => format!("; after {tries}, and the job allows {allowed} retries"),
    }
}

/// Why a lost element does not run again. Retries have no part in that.
fn rule_of_losses(spec: &model::TaskSpec, tries: &str) -> String {
    if spec.at_most_once {
        "; the task may start at most once".to_owned()
    } else if spec.on_lost == OnLost::Fail {
        "; a lost task runs again only with `--on-lost requeue`".to_owned()
    } else {
        format!("; after {tries}, and its `losses_max` is {}", spec.losses_max)
    }
}

/// Whether a task without uploads has ended as a shell or an interpreter does that misses a script.
fn may_miss_its_files(spec: &model::TaskSpec, status: &ElementStatus) -> bool {
    let outcome = status.attempts.last().and_then(|last| last.outcome.as_ref());
    let is_bare = spec.files.has_directory && spec.files.uploads.is_empty();
    is_bare
        && !spec.cwd.starts_with('/')
        && matches!(
            outcome.map(|outcome| &outcome.ending),
            Some(Ending::Exited { code: 2 | 127 } | Ending::NotStarted(NotStarted::NotFound(_)))
        )
}

/// Describes how an element ended. With `is_one` this includes its node and run time; without,
/// elements that ended alike get equal descriptions.
fn describe_end(status: &ElementStatus, is_one: bool) -> String {
    // An element that ended while waiting for a retry may have another state than its last attempt.
    let last = status.attempts.last().filter(|attempt| attempt.state == status.state);
    let because = status.because.as_ref().or_else(|| last.and_then(|last| last.because.as_ref()));
    let is_restored = because.is_some_and(|because| because.actor == Actor::Restore);
    if let Some(because) = because.filter(|because| because.actor == Actor::Graph) {
        return format!("it did not run: {}", because.reason);
    }

    let mut text = match last.and_then(|last| last.outcome.as_ref()) {
        Some(outcome) => outcome.describe(),
        None if is_restored => "it ended before the cluster was restored".to_owned(),
        None if status.state == TaskState::Unknown => "it ended with an unknown result".to_owned(),
        None if status.attempts.is_empty() => "it ended before it started".to_owned(),
        None => "it ended before its next attempt".to_owned(),
    };

    if is_one && let Some(last) = last {
        text.push_str(&format!(" on node {}", last.node));
        let has_times = |outcome: &&Outcome| outcome.started_us > 0 && outcome.ended_us > 0;
        if let Some(outcome) = last.outcome.as_ref().filter(has_times) {
            let ran_ms = outcome.ended_us.saturating_sub(outcome.started_us) / 1000;
            let waited_ms = (outcome.started_us / 1000).saturating_sub(last.placed_ms);
            let ran = text::duration_ms(ran_ms);
            let waited = text::duration_ms(waited_ms);
            text.push_str(&format!(" after {ran}, {waited} after it got its node"));
        }
    }

    if let Some(because) = because {
        // The reason of a timeout is already a complete description.
        let is_described = because.actor == Actor::Timeout && !because.reason.is_empty();
        let cause = if is_restored {
            format!("; {}: {}", status.state, because.reason)
        } else if is_described {
            format!("; {}", because.reason)
        } else {
            format!("; {}{}", status.state, cause_suffix(because))
        };
        text.push_str(&cause);
    }
    text
}

fn ended_ms(attempt: &AttemptStatus) -> Option<u64> {
    attempt.outcome.as_ref().map(|outcome| outcome.ended_us / 1000).filter(|ms| *ms > 0)
}
