//! Reads the JSON of Nomad's API into a tree with the names of HCL.
//!
//! This JSON has every field, so those that are empty, false or 0 count as not given.

use serde_json::{Map, Value as Json};

use super::tree::{Node, Value};

/// The fields whose name in HCL is not simply their name in snake case.
const NAMES: [(&str, &str); 31] = [
    ("TaskGroups", "group"),
    ("Tasks", "task"),
    ("Spec", "cron"),
    ("Specs", "crons"),
    ("RestartPolicy", "restart"),
    ("ReschedulePolicy", "reschedule"),
    ("Constraints", "constraint"),
    ("Affinities", "affinity"),
    ("Spreads", "spread"),
    ("LTarget", "attribute"),
    ("RTarget", "value"),
    ("Operand", "operator"),
    ("MemoryMB", "memory"),
    ("MemoryMaxMB", "memory_max"),
    ("DiskMB", "disk"),
    ("LogConfig", "logs"),
    ("Templates", "template"),
    ("EmbeddedTmpl", "data"),
    ("SourcePath", "source"),
    ("DestPath", "destination"),
    ("Envvars", "env"),
    ("LeftDelim", "left_delimiter"),
    ("RightDelim", "right_delimiter"),
    ("ErrMissingKey", "error_on_missing_key"),
    ("Artifacts", "artifact"),
    ("Services", "service"),
    ("Networks", "network"),
    ("Devices", "device"),
    ("Volumes", "volume"),
    ("VolumeMounts", "volume_mount"),
    ("ParameterizedJob", "parameterized"),
];

/// The fields for which false or 0 is not the default.
const KEPT_IF_ZERO: [&str; 4] = ["Enabled", "Count", "Attempts", "Delay"];

/// The job of a file, or the line and reason of its syntax error.
pub(super) fn parse(text: &str) -> Result<Vec<Node>, (u32, String)> {
    let json: Json = serde_json::from_str(text)
        .map_err(|error| (error.line() as u32, format!("is not valid JSON: {error}")))?;
    let job = json.get("Job").unwrap_or(&json);
    match job.as_object().filter(|job| job.contains_key("TaskGroups")) {
        Some(job) => Ok(vec![block("job", job)]),
        None => Err((
            0,
            "has no `TaskGroups`, so it is not the output of `nomad job inspect`".to_owned(),
        )),
    }
}

fn block(name: &str, object: &Map<String, Json>) -> Node {
    let label =
        ["ID", "Name"].iter().find_map(|key| object.get(*key)?.as_str()).unwrap_or_default();
    let mut nodes = Vec::new();
    for (key, json) in object {
        if json.is_null() || is_zero(json) && !KEPT_IF_ZERO.contains(&key.as_str()) {
            continue;
        }
        let renamed = NAMES.iter().find(|(known, _)| known == key);
        let name = renamed.map_or_else(|| snake_case(key), |(_, name)| (*name).to_owned());
        match json {
            // The keys of these are the user's own, or already those of HCL.
            _ if ["Env", "Meta", "Config"].contains(&key.as_str()) => {
                nodes.push(attribute(&name, json))
            }
            Json::Object(object) => nodes.push(block(&name, object)),
            Json::Array(items) if items.iter().all(Json::is_object) => {
                nodes.extend(
                    items.iter().filter_map(Json::as_object).map(|object| block(&name, object)),
                );
            }
            _ => nodes.push(attribute(&name, json)),
        }
    }
    Node { name: name.to_owned(), label: label.to_owned(), line: 0, value: Value::Block(nodes) }
}

fn attribute(name: &str, json: &Json) -> Node {
    Node { name: name.to_owned(), label: String::new(), line: 0, value: value(json) }
}

fn value(json: &Json) -> Value {
    match json {
        Json::String(text) => Value::Text(text.clone()),
        Json::Array(items) => Value::List(items.iter().map(value).collect()),
        Json::Object(object) => {
            let given = object.iter().filter(|(_, json)| !json.is_null());
            Value::Block(given.map(|(key, json)| attribute(key, json)).collect())
        }
        other => Value::Text(other.to_string()),
    }
}

fn is_zero(json: &Json) -> bool {
    match json {
        Json::Null => true,
        Json::Bool(boolean) => !boolean,
        Json::Number(number) => number.as_u64() == Some(0),
        Json::String(text) => text.is_empty(),
        Json::Array(items) => items.is_empty(),
        Json::Object(object) => object.is_empty(),
    }
}

fn snake_case(key: &str) -> String {
    let mut name = String::new();
    let mut follows_small = false;
    for c in key.chars() {
        if c.is_ascii_uppercase() && follows_small {
            name.push('_');
        }
        follows_small = c.is_ascii_lowercase();
        name.push(c.to_ascii_lowercase());
    }
    name
}
