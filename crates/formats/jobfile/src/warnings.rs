//! Finds what is valid in a job, but probably not meant.

use model::definition::{AlertKind, Overlap, Timing};
use model::job::{Fault, script_position};
use model::{JobDefinition, ScheduleSpec, TaskSpec};
use timetable::{Timetable, Zones};

use crate::shell_code::ShellScript;
use crate::{placeholders, script, webhook_warnings};

/// More would only repeat the first ones.
const WARNINGS_MAX: usize = 10;

/// The first warnings about a valid definition.
pub fn warnings(definition: &JobDefinition, now_ms: u64) -> Vec<Fault> {
    let job = &definition.job;
    let mut zones = Zones::default();
    let of_schedules = definition.schedules.iter().enumerate().filter_map(|(at, schedule)| {
        let timetable = Timetable::new(schedule, &job.name, now_ms, &mut zones).ok()?;
        never_runs(at, schedule, &timetable, now_ms)
    });

    let has_references = definition.has_references();
    let of_tasks = job.tasks.iter().enumerate().flat_map(|(at, task)| {
        let at_task = move |fault: Fault| Fault {
            field: format!("{}.{}", job.task_field(at), fault.field),
            ..fault
        };
        of_task(definition, task, has_references).into_iter().map(at_task)
    });

    let remedy = "give the task a `pending_timeout`, or the job `on: {missed: …}`";
    of_schedules
        .chain(tied_task_warning(definition, remedy))
        .chain(definition.webhook.as_deref().into_iter().flat_map(webhook_warnings::find))
        .chain(of_tasks)
        .take(WARNINGS_MAX)
        .collect()
}

/// The warning for the schedule at this position, if it has no tick left.
fn never_runs(
    at: usize,
    schedule: &ScheduleSpec,
    timetable: &Timetable,
    now_ms: u64,
) -> Option<Fault> {
    let has_passed = matches!(schedule.timing, Timing::At(ms) if ms <= now_ms);
    if has_passed || timetable.ticks(now_ms).next().is_some() {
        return None;
    }

    Some(if schedule.exclude.is_empty() {
        Fault::new(&format!("schedule[{at}]"), "never runs: it has no further tick")
    } else {
        Fault::new(
            &format!("schedule[{at}].exclude"),
            "excludes every tick, so the schedule never runs",
        )
    })
}

/// The warnings about one task, with fields that are relative to it.
fn of_task(definition: &JobDefinition, task: &TaskSpec, has_references: bool) -> Vec<Fault> {
    let mut found = Vec::from_iter(of_script(task));
    found.extend(of_shell(task));
    found.extend(task.stray_name().map(|problem| Fault::new("command", &problem)));
    found.extend(of_placeholders(definition, task, has_references).take(WARNINGS_MAX));
    if has_references {
        found.extend(of_references(definition, task).take(WARNINGS_MAX));
    }
    found
}

/// A task that waits for its node without a limit holds up all later ticks. `remedy` ends the warning.
pub fn tied_task_warning(definition: &JobDefinition, remedy: &str) -> Option<Fault> {
    let stops_silently = |schedule: &ScheduleSpec| {
        matches!(schedule.overlap, Overlap::Skip | Overlap::QueueOne | Overlap::QueueAll(_))
            && !matches!(schedule.timing, Timing::At(_))
            && !definition
                .alerts_of(schedule)
                .any(|alert| matches!(alert.on, AlertKind::Missed | AlertKind::Late))
    };
    let job = &definition.job;
    definition
        .schedules
        .iter()
        .find(|schedule| job.graph.timeout_ms == 0 && stops_silently(schedule))?;
    let at = job.tasks.iter().position(|task| {
        let limits = [task.pending_timeout_ms, task.start_timeout_ms, task.total_timeout_ms];
        task.nodes.names.len() == 1 && task.each_node.is_none() && limits == [0; 3]
    })?;
    let problem = format!(
        "while `{}` is down, the run waits and delays later ticks, and nobody is notified; {remedy}",
        job.tasks[at].nodes.names[0]
    );
    Some(Fault::new(&format!("{}.nodes", job.task_field(at)), &problem))
}

fn of_script(task: &TaskSpec) -> Option<Fault> {
    let text = &task.command[script_position(&task.command)?];
    let is_ignored = || script::interpreter(text).is_none() || script::of(&task.command).is_none();
    let problem = if text.contains("\r\n") {
        "has CR LF line ends, and a shell takes the CR for a part of the last word; use LF alone"
    } else if text.starts_with("#!") && is_ignored() {
        "its `#!` line has no effect; that needs `script`, and a whole path such as `#!/bin/bash`"
    } else {
        return None;
    };
    Some(Fault::new("command", problem))
}

fn of_shell(task: &TaskSpec) -> Option<Fault> {
    let word = ShellScript::of(task)?.word_of_bash()?;
    let problem = format!(
        "has `{word}`, which requires bash, but is run by `sh`; give the job `shell: bash -euo pipefail`"
    );
    Some(Fault::new("command", &problem))
}

fn of_placeholders(
    definition: &JobDefinition,
    task: &TaskSpec,
    has_references: bool,
) -> impl Iterator<Item = Fault> {
    let check = move |text: &str, field: &dyn Fn() -> String| {
        let is_set = |name: &str| {
            let setters = ["item=", "for item ", "read item", "read -r item"];
            task.env.iter().any(|(variable, _)| variable == name)
                || name == "item" && setters.iter().any(|setter| text.contains(setter))
        };

        let mut found = Vec::from_iter(placeholders::find(text).take(WARNINGS_MAX));
        found.sort_unstable();
        found.dedup();
        // A placeholder that resembles a reference of this job gets a better warning elsewhere.
        found.retain(|(written, _)| {
            !(placeholders::variable(written).is_some_and(is_set)
                || has_references && mistyped_reference(definition, task, written).is_some())
        });
        let fault = |(written, hint)| {
            Fault::new(&field(), &format!("`{written}` is not filled in; {hint}"))
        };
        found.into_iter().map(fault).collect::<Vec<_>>()
    };

    let words = task.command.iter().enumerate();
    let words = words.flat_map(move |(at, word)| check(word, &|| format!("command[{at}]")));
    let variables =
        task.env.iter().flat_map(move |(name, value)| check(value, &|| format!("env.{name}")));
    words.chain(variables).chain(check(&task.cwd, &|| "cwd".to_owned()))
}

fn of_references(definition: &JobDefinition, task: &TaskSpec) -> impl Iterator<Item = Fault> {
    let script = script_position(&task.command);
    let check = move |text: &str, is_script: bool, field: &dyn Fn() -> String| {
        let (written, meant) = mistyped_reference(definition, task, text)?;
        let advice = if is_script { "; a script has to use a variable for that" } else { "" };
        Some(Fault::new(
            &field(),
            &format!("`{written}` stays as it is, but looks like `${{{meant}}}`{advice}"),
        ))
    };
    let words = task.command.iter().enumerate();
    let words = words.filter_map(move |(at, word)| {
        check(word, Some(at) == script, &|| format!("command[{at}]"))
    });
    let variables = task
        .env
        .iter()
        .filter_map(move |(name, value)| check(value, false, &|| format!("env.{name}")));
    words.chain(variables).chain(check(&task.cwd, false, &|| "cwd".to_owned()))
}

/// The first part of a text that is a reference in the spelling of another program, and what it means.
fn mistyped_reference<'a>(
    definition: &JobDefinition,
    task: &TaskSpec,
    text: &'a str,
) -> Option<(&'a str, String)> {
    let is_in_path = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let is_opening = |c: char| "${( ".contains(c);
    let mut rest = text;
    loop {
        let start = &rest[rest.find(['$', '{'])?..];
        let inside = start.trim_start_matches(is_opening);
        rest = inside.trim_start_matches(is_in_path);
        let opening = &start[..start.len() - inside.len()];
        let path = &inside[..inside.len() - rest.len()];
        // A reference that is spelled correctly is not looked up again: a task may have many.
        let is_correct = opening.ends_with("${")
            && ["params.", "tasks."].iter().any(|kind| path.starts_with(kind));
        let is_opened = !is_correct && (opening.contains('$') || opening.contains("{{"));
        let Some(meant) = is_opened.then(|| reference(definition, task, path)).flatten() else {
            continue;
        };
        if !(opening.ends_with("${") && path == meant) {
            let closing = rest.trim_start_matches([' ', '}', ')']);
            return Some((start[..start.len() - closing.len()].trim_end(), meant));
        }
    }
}

/// The reference that a path such as `param.day` is close to, if the job has what it names.
fn reference(definition: &JobDefinition, task: &TaskSpec, path: &str) -> Option<String> {
    let (kind, name) = path.split_once('.')?;
    match kind.to_ascii_lowercase().as_str() {
        "param" | "params" | "parameter" | "parameters" => {
            let mut names = definition.params.iter().map(|param| &param.name);
            names
                .find(|known| known.eq_ignore_ascii_case(name))
                .map(|name| format!("params.{name}"))
        }
        "task" | "tasks" => {
            let (parent, _) = name.rsplit_once('.')?;
            let is_needed =
                task.graph.needs.iter().any(|need| need.trim_end_matches("[*]") == parent);
            is_needed.then(|| format!("tasks.{name}"))
        }
        "schedule" => Some("schedule.tick".to_owned()),
        _ => None,
    }
}
