//! Finds what a node would run, but with a wrong result: the syntax of another program, mostly.
//!
//! Only files are refused for it. A job that is stored goes on.

use model::job::graph::mistakes;
use model::job::slurm::ENVIRONMENT;
use model::job::{Fault, other_language_position, script_position};
use model::{JobDefinition, JobSpec, TaskSpec, Topology};

use crate::forgotten_unit::{UNIT_HINT, forgotten_unit};
use crate::shell_code::ShellScript;
use crate::{placeholders, script};

/// More would only repeat the first ones.
const MISTAKES_MAX: usize = 10;
/// The way out for a text that only looks like a placeholder.
const AS_TEXT: &str = "to pass on this very text, make it the default of a parameter";

/// The first mistakes in a valid definition.
pub(crate) fn find(definition: &JobDefinition) -> Vec<Fault> {
    let job = &definition.job;
    let has_references = definition.has_references();
    let of_tasks = job.tasks.iter().enumerate().flat_map(|(at, task)| {
        let at_task = move |fault: Fault| Fault {
            field: format!("{}.{}", job.task_field(at), fault.field),
            ..fault
        };
        of_task(definition, task, has_references).into_iter().map(at_task)
    });
    of_tasks.chain(of_lists(job)).take(MISTAKES_MAX).collect()
}

/// The scripts that write a result which no task reads, instead of the list that `each` takes.
fn of_lists(job: &JobSpec) -> Vec<Fault> {
    if job.tasks.iter().all(|task| task.graph.each.is_none()) {
        return Vec::new();
    }
    let Ok(topology) = Topology::new(job) else { return Vec::new() };

    let problem = "writes to `$WINDLASS_RESULT`, but `each` would find no items there; write the list to `$WINDLASS_ITEMS`, one item per line; if a program that the script calls does that, add the comment `# writes $WINDLASS_ITEMS`";
    let mut found = Vec::new();
    for (task, position) in job.tasks.iter().zip(0..) {
        let Some(script) = script_position(&task.command) else { continue };
        let text = &task.command[script];
        if text.contains("WINDLASS_RESULT")
            && !text.contains("WINDLASS_ITEMS")
            && topology.writes_items(job, position)
            && !topology.is_read(position)
        {
            let field = format!("{}.command", job.task_field(position as usize));
            found.push(Fault::new(&field, problem));
        }
    }
    found
}

/// The mistakes in one task, with fields that are relative to it.
fn of_task(definition: &JobDefinition, task: &TaskSpec, has_references: bool) -> Vec<Fault> {
    let mut found = Vec::new();
    // The command of a crontab or of `sbatch --wrap` has no `-e`, and must do what it did.
    if ShellScript::of(task).is_some_and(|script| script.stops_at_failure()) {
        let problem = of_script(task).or_else(|| script::pipe_problem(&task.command));
        found.extend(problem.map(|problem| Fault::new("command", &problem)));
    }
    found
        .extend(mistakes::of_task(&task.graph.condition).map(|problem| Fault::new("if", &problem)));
    if let Some(why) = forgotten_unit(task.resources.memory_bytes) {
        found.push(Fault::new("resources.memory_bytes", &format!("{why}; {UNIT_HINT}")));
    }
    found.extend(of_placeholders(definition, task, has_references).take(MISTAKES_MAX));
    if has_references {
        found.extend(of_references(definition, task).take(MISTAKES_MAX));
    }
    found
}

/// Why the shell of a task reads its script otherwise than it is meant.
pub(crate) fn of_script(task: &TaskSpec) -> Option<String> {
    let text = &task.command[script_position(&task.command)?];
    if text.contains("\r\n") && other_language_position(&task.command).is_none() {
        let problem = "has CR LF line ends, and a shell takes the CR for a part of the last word; use LF alone";
        return Some(problem.to_owned());
    }

    let is_started = |words: Vec<&str>| task.command.iter().any(|word| word == words[0]);
    if text.starts_with("#!") && !script::interpreter(text).is_some_and(is_started) {
        let problem = "its `#!` line has no effect; that needs `script`, and a whole path such as `#!/bin/bash`";
        return Some(problem.to_owned());
    }

    let word = ShellScript::of(task)?.word_of_bash()?;
    Some(format!(
        "has `{word}`, which requires bash, but is run by `sh`; give the job `shell: bash`"
    ))
}

/// Whether a variable that a text uses may have a value, or needs none.
fn may_be_set(task: &TaskSpec, text: &str, name: &str) -> bool {
    let secrets = task.secrets.iter().map(|secret| &secret.name);
    let named_secrets = task.named_secrets.iter().map(|(variable, _)| variable);
    let mut given =
        task.env.iter().map(|(variable, _)| variable).chain(secrets).chain(named_secrets);
    if given.any(|variable| variable == name || variable == ENVIRONMENT) {
        return true;
    }

    let is_for_slurm = task.process.slurm.is_some()
        || ["sbatch", "srun", "salloc"].iter().any(|program| text.contains(program));
    let has_name = |line: &str| line.split([' ', ';']).any(|word| word == name);
    let is_read = text.split("read ").skip(1).filter_map(|rest| rest.lines().next()).any(has_name);
    let signs =
        [format!("{name}="), format!("for {name} "), format!("{{{name}:-"), format!("{{{name}-")];
    (is_for_slurm && name.starts_with("SLURM_"))
        || is_read
        || signs.iter().any(|sign| text.contains(sign))
}

fn of_placeholders(
    definition: &JobDefinition,
    task: &TaskSpec,
    has_references: bool,
) -> impl Iterator<Item = Fault> {
    let check = move |text: &str, field: &dyn Fn() -> String| {
        let is_set = |name: &str| may_be_set(task, text, name);
        let mut found = Vec::from_iter(placeholders::find(text).take(MISTAKES_MAX));
        found.sort_unstable();
        found.dedup();
        // A placeholder that resembles a reference of this job gets a better message elsewhere.
        found.retain(|(written, _)| {
            !(placeholders::variable(written).is_some_and(is_set)
                || has_references && mistyped_reference(definition, task, written).is_some())
        });
        let fault = |(written, hint)| {
            Fault::new(&field(), &format!("`{written}` is not filled in; {hint}; {AS_TEXT}"))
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
            &format!(
                "`{written}` stays as it is, but looks like `${{{meant}}}`{advice}; {AS_TEXT}"
            ),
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
