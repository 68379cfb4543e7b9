//! Writes definitions as job files, and compares them.

use std::borrow::Cow;
use std::mem::take;

use model::{JobDefinition, JobId};
use serde_json::{Value, json};
use similar::{Algorithm, TextDiff};

use crate::forms::Registration;
use crate::schema::{self, alternatives};
use crate::{script, spelling, tasks, yaml};

/// A job file with short spellings and without defaults. Who submitted or owns the job is left
/// out, and the values of secrets are `null`.
pub fn to_value(definition: &JobDefinition) -> Value {
    let mut job = json::Job {
        owner: None,
        actor: None,
        origin: None,
        on: None,
        ..json::Job::from(&definition.job)
    };
    let lists = [&mut job.tasks, &mut job.finally].map(|tasks| write_tasks(take(tasks)));

    let mut job = json!(job);
    let mut definition = Cow::Borrowed(definition);
    if !definition.job.is_in_default_namespace() {
        definition.to_mut().job.rename_locks_and_secrets(JobId::written_in);
        definition.to_mut().rename_own_secrets(JobId::written_in);
    }
    let registration = Registration::from(&*definition)
        .with_job_names(&|id| JobId::written_in(&definition.job.namespace, id));
    if let Value::Object(fields) = json!(registration) {
        for (key, value) in fields {
            job[key] = value;
        }
    }

    simplify(&mut job, schema::root());
    for (key, tasks) in tasks::LISTS.into_iter().zip(lists).filter(|(_, tasks)| !tasks.is_empty()) {
        job[key] = tasks.into();
    }
    match job.get_mut("schedule") {
        Some(Value::Array(all)) => all.iter_mut().for_each(shorten_schedule),
        Some(one) => shorten_schedule(one),
        None => {}
    }
    job
}

/// Writes the tasks. Those of a large job differ in few fields, so the other fields are simplified
/// only when they differ from those of the previous task.
fn write_tasks(tasks: Vec<json::Task>) -> Vec<Value> {
    let schema = schema::task();
    let mut last: Option<(json::Task, Value)> = None;
    let mut written = Vec::with_capacity(tasks.len());
    for mut task in tasks {
        // A copy of the file gets more elements when somebody adds a value.
        if task.matrix.is_some() || task.each.is_some() {
            task.max_parallel = task.array.take().map_or(task.max_parallel, |all| all.parallel_max);
        }

        // As a `script`, the command would no longer go to the entry point of the image.
        let uses_image_entrypoint =
            task.container.as_ref().is_some_and(|container| container.entrypoint.is_none());
        let verbatim = if uses_image_entrypoint { take(&mut task.command) } else { Vec::new() };
        let goes_on = script::that_goes_on(&task.command).map(str::to_owned);
        if goes_on.is_some() {
            task.command.clear();
        }

        let mut fields = Value::from_iter([
            ("name", Value::from(take(&mut task.name))),
            ("command", take(&mut task.command).into()),
            ("env", Value::from_iter(take(&mut task.env))),
            ("needs", take(&mut task.needs).into()),
        ]);
        last.take_if(|(other, _)| *other != task);
        let (_, rest) = last.get_or_insert_with(|| {
            let mut rest = json!(task);
            if let Some(rest) = rest.as_object_mut() {
                rest.retain(|key, _| fields.get(key).is_none());
            }
            simplify(&mut rest, schema);
            // Without `cwd`, a task would run wherever the file is read.
            rest["cwd"] = rest["cwd"].take();
            keep_resource_requests(&mut rest, &task);
            (task, rest)
        });

        simplify(&mut fields, schema);
        if !verbatim.is_empty() {
            fields["command"] = verbatim.into();
        }
        if let Some(text) = goes_on {
            fields["shell"] = script::GOES_ON.into();
            fields["script"] = text.into();
        }
        for (key, value) in rest.as_object().into_iter().flatten() {
            fields[key] = value.clone();
        }
        written.push(fields);
    }
    written
}

/// A task with a limit reserves as much unless it says otherwise, even if that is the usual default.
fn keep_resource_requests(written: &mut Value, task: &json::Task) {
    let Some(limits) = &task.limits else { return };
    let json::Resources { cpu_milli, memory_bytes, .. } = task.resources;
    if limits.cpu_milli.is_some_and(|limit| limit != 1000) && u64::from(cpu_milli) == 1000 {
        written["resources"]["cpus"] = 1.into();
    }
    if limits.memory_bytes.is_some() && u64::from(memory_bytes) == 0 {
        written["resources"]["memory"] = 0.into();
    }
}

/// The same as [`to_value`], in YAML.
pub fn to_yaml(definition: &JobDefinition) -> String {
    yaml::write(&to_value(definition))
}

/// The unified diff of two definitions as YAML, without file headers; empty if they are equal.
pub fn diff(before: Option<&JobDefinition>, after: &JobDefinition) -> String {
    let compared = |definition: &JobDefinition| {
        let mut definition = definition.clone();
        definition.job.remove_attributes(|_| true);
        to_yaml(&definition)
    };
    let before = before.map(compared).unwrap_or_default();
    let after = compared(after);
    // Patience aligns lines that are unique, such as the names of tasks. After the timeout the diff
    // is still correct, but longer.
    let mut config = TextDiff::configure();
    config.algorithm(Algorithm::Patience).timeout(std::time::Duration::from_secs(2));
    config.diff_lines(&before, &after).unified_diff().to_string()
}

/// Removes defaults, and shortens spellings.
fn simplify(value: &mut Value, schema: &'static Value) {
    let with = |name: &str| alternatives(schema).iter().find(|one| one.allows(name));
    match value {
        Value::Array(items) => {
            let Some(list) = with("array") else { return };
            for item in items {
                simplify(item, list.items);
            }
        }
        Value::Object(fields) => {
            let Some(object) = with("object") else { return };
            // A field without a default is left out if it is `null`.
            fields.retain(|key, value| {
                let property = object.properties.and_then(|all| all.get(key));
                let is_default = property.is_some_and(|property| property["default"] == *value);
                !is_default || object.required().any(|required| required == key)
            });
            for (key, value) in fields.iter_mut() {
                if let Some(property) = object.property(key) {
                    simplify(value, property);
                }
            }
            spelling::shorten(object.name, fields);
        }
        _ => {}
    }
}

fn shorten_schedule(schedule: &mut Value) {
    if schedule.as_object().is_some_and(|fields| fields.keys().eq(["cron"])) {
        *schedule = schedule["cron"].take();
    }
}
