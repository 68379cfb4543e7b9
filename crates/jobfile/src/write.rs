//! Writes definitions as job files, and compares them.

use model::JobDefinition;
use serde_json::{Value, json};
use similar::{Algorithm, TextDiff};

use crate::schema::{self, alternatives};
use crate::{params, schedules, spelling, yaml};

/// A job file with short spellings and without defaults. Who submitted or owns the job is left
/// out, and the values of secrets are `null`.
pub fn to_value(definition: &JobDefinition) -> Value {
    let job =
        json::Job { owner: None, actor: None, origin: None, ..json::Job::from(&definition.job) };
    let mut job = json!(job);
    job["params"] = params::write(&definition.params);
    job["schedule"] = schedules::write(&definition.schedules);
    simplify(&mut job, schema::root());
    // Without `cwd`, a task would run wherever the file is read.
    for task in job.get_mut("tasks").and_then(Value::as_array_mut).into_iter().flatten() {
        task["cwd"] = task["cwd"].take();
    }
    match job.get_mut("schedule") {
        Some(Value::Array(all)) => all.iter_mut().for_each(shorten_schedule),
        Some(one) => shorten_schedule(one),
        None => {}
    }
    job
}

/// The same as [`to_value`], in YAML.
pub fn to_yaml(definition: &JobDefinition) -> String {
    yaml::write(&to_value(definition))
}

/// The unified diff of two definitions as YAML, without file headers; empty if they are equal.
pub fn diff(before: Option<&JobDefinition>, after: &JobDefinition) -> String {
    let (before, after) = (before.map(to_yaml).unwrap_or_default(), to_yaml(after));
    // Patience aligns lines that are unique, such as the names of tasks. After the timeout the diff
    // is still correct, but longer.
    let mut config = TextDiff::configure();
    config.algorithm(Algorithm::Patience).timeout(std::time::Duration::from_secs(2));
    config.diff_lines(&before, &after).unified_diff().to_string()
}

/// Removes defaults, and shortens spellings.
fn simplify(value: &mut Value, schema: &'static Value) {
    let with = |name: &str| alternatives(schema).into_iter().find(|one| one.allows(name));
    match value {
        Value::Array(items) => {
            let Some(list) = with("array") else { return };
            items.iter_mut().for_each(|item| simplify(item, &list.schema["items"]));
        }
        Value::Object(fields) => {
            let Some(object) = with("object") else { return };
            // A field without a default is left out if it is `null`.
            fields.retain(|key, value| {
                let property = object.schema["properties"].get(key);
                let is_default = property.is_some_and(|property| property["default"] == *value);
                !is_default || object.required().any(|required| required == key)
            });
            for (key, value) in fields.iter_mut() {
                object.property(key).into_iter().for_each(|property| simplify(value, property));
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
