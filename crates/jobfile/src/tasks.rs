//! Completes the tasks of a converted job with their directory, files, secrets and locks, and turns the
//! job into a specification.

use model::definition::escape;
use model::{JobSpec, TaskSpec};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::faults::Faults;
use crate::options::Options;

/// The keys of a job that have tasks.
pub(crate) const LISTS: [&str; 2] = ["tasks", "finally"];

/// The specification of a job without its parameters and schedules, as far as it is not faulty.
pub(crate) fn read(
    mut job: Map<String, Value>,
    options: &Options,
    has_references: bool,
    faults: &mut Faults,
) -> Option<JobSpec> {
    job.retain(|key, _| !["$schema", "actor", "origin"].contains(&key.as_str()));
    let locks = job.remove("locks").unwrap_or_default();
    let files = job.remove("files").unwrap_or_default();
    let has_any = |list: &Value| list.as_array().is_some_and(|list| !list.is_empty());
    let mut all = LISTS.iter().filter_map(|list| job.get(*list)?.as_array()).flatten();
    let has_directory =
        has_any(&files) || all.any(|task| has_any(&task["files"]) || has_any(&task["artifacts"]));
    let directory = options.directory.as_deref().filter(|_| !has_directory);
    let directory =
        directory.map(|path| if has_references { escape(path) } else { path.to_owned() });
    for list in LISTS {
        let tasks = job.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten();
        for (at, task) in tasks.enumerate() {
            // The directory of the file is not that of a container.
            let directory = directory.as_deref().filter(|_| task["container"].is_null());
            match cwd(task.get("cwd"), directory, has_references) {
                Ok(cwd) => task["cwd"] = cwd,
                Err(problem) => faults.add(&format!("{list}[{at}].cwd"), problem),
            }
            if has_directory {
                task["files"] = uploads(&files, &task["files"]);
            }
            remove_secrets_without_value(task, (list, at), options, faults);
            for (name, amount) in locks.as_object().into_iter().flatten() {
                let own = &mut task["locks"][name];
                *own = own.as_u64().max(amount.as_u64()).into();
            }
        }
    }
    let mut spec = spec(job.into(), faults)?;
    for task in &mut spec.tasks {
        add_secrets(task, options);
        if let (Some(_), Some(directory)) = (task.container.get(), &options.directory) {
            task.container.make_absolute(directory);
        }
    }
    Some(spec)
}

/// The files of the job and of a task. A text is short for its `path`.
fn uploads(of_job: &Value, own: &Value) -> Value {
    let all = [of_job, own].into_iter().filter_map(Value::as_array).flatten();
    all.map(|file| if file.is_string() { json!({ "path": file }) } else { file.clone() }).collect()
}

/// The working directory of a task. What is still relative is refused by the model.
fn cwd(
    given: Option<&Value>,
    directory: Option<&str>,
    has_references: bool,
) -> Result<Value, &'static str> {
    let Some(given) = given else { return Ok(directory.into()) };
    let Some(path) = given.as_str() else { return Ok(Value::Null) };
    if path == "~" || path.starts_with("~/") {
        return Err("`~` is not expanded; write the whole path");
    }
    let is_filled_in = ["${params.", "${tasks."].iter().any(|opening| path.starts_with(opening));
    let is_absolute = path.starts_with('/') || (has_references && is_filled_in);
    let Some(directory) = directory.filter(|_| !is_absolute) else { return Ok(path.into()) };
    // `..` stays, because its meaning depends on the symbolic links of the node.
    let parts =
        directory.split('/').chain(path.split('/')).filter(|part| !["", "."].contains(part));
    Ok(format!("/{}", parts.collect::<Vec<_>>().join("/")).into())
}

/// Their values come from the options, which may have bytes that JSON cannot hold.
fn remove_secrets_without_value(
    task: &mut Value,
    (list, at): (&str, usize),
    options: &Options,
    faults: &mut Faults,
) {
    let Some(secrets) = task.get_mut("secrets").and_then(Value::as_object_mut) else { return };
    secrets.retain(|name, value| {
        if value.is_null() && !options.secrets.iter().any(|secret| secret.name == *name) {
            let hint = format!(
                "give the value again, or refer to a named secret with `secrets: [{name}]`"
            );
            faults.add_with_hint(
                &format!("{list}[{at}].secrets.{name}"),
                "has no value",
                Some(hint),
            );
        }
        !value.is_null()
    });
}

fn add_secrets(task: &mut TaskSpec, options: &Options) {
    for secret in &options.secrets {
        let is_named = task.named_secrets.iter().any(|(variable, _)| *variable == secret.name);
        if !is_named && !task.secrets.iter().any(|own| own.name == secret.name) {
            task.secrets.push(secret.clone());
        }
    }
    task.secrets.sort_by(|a, b| a.name.cmp(&b.name));
}

fn spec(mut job: Value, faults: &mut Faults) -> Option<JobSpec> {
    let found = match deserialize(&job, faults)?.into_spec() {
        Ok(spec) => return Some(spec),
        Err(found) => found,
    };
    faults.add_from_model(&found);
    // Without the faulty fields of its tasks, the rest of the job can be validated.
    for fault in found {
        let (list, rest) = fault.field.split_once('[')?;
        let (at, field) = rest.split_once("].")?;
        let task = job[list].get_mut(at.parse::<usize>().ok()?)?.as_object_mut()?;
        task.remove(field.split(['.', '[']).next()?);
    }
    deserialize(&job, faults)?.into_spec().ok()
}

fn deserialize(job: &Value, faults: &mut Faults) -> Option<json::Job> {
    let error = match json::Job::deserialize(job) {
        Ok(job) => return Some(job),
        Err(error) => error,
    };
    // A type is stricter than its schema. This reader is slower, but names the fields.
    match json::read::<json::Job>(job.to_string().as_bytes()) {
        Ok(json::Parsed { faults: found, .. }) | Err(json::ParseError::Faults(found)) => {
            faults.add_from_model(&found);
        }
        Err(json::ParseError::NotJson(_)) => faults.add("", &error.to_string()),
    }
    None
}
