//! Parses JSON from callers and reports every fault at once.
//!
//! A name that an object has twice is a fault: JSON parsers keep the last one, and the first
//! would be lost silently.

use model::job::Fault;
use model::job::limits::FAULTS_MAX;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_path_to_error::{Path, Segment};

use crate::tree::{self, ParseError, Tree};

/// Among more values fewer faults are collected, because each one takes another pass.
const VALUES_MANY: usize = 20_000;
/// The limit among that many.
const FEW_FAULTS: usize = 10;

/// The result of parsing.
#[derive(Debug)]
pub struct Parsed<T> {
    /// What could be parsed.
    pub value: T,
    /// Everything that could not be parsed; it is left out of `value`.
    pub faults: Vec<Fault>,
}

/// Parses JSON.
pub fn read<T: DeserializeOwned + Serialize>(text: &[u8]) -> Result<Parsed<T>, ParseError> {
    let (tree, mut faults) = tree::read(text, None)?;
    match convert(tree, "", &mut faults) {
        Some(value) => Ok(Parsed { value, faults }),
        None => Err(ParseError::Faults(faults)),
    }
}

/// Converts the JSON at the path `at`. A value of the wrong type is recorded as a fault and removed,
/// and the rest is converted again, until every fault is found.
pub(crate) fn convert<T: DeserializeOwned + Serialize>(
    Tree { mut value, values }: Tree,
    at: &str,
    faults: &mut Vec<Fault>,
) -> Option<T> {
    let most = if values > VALUES_MANY { faults.len() + FEW_FAULTS } else { FAULTS_MAX };
    loop {
        let error = match serde_path_to_error::deserialize::<_, T>(&value) {
            Ok(read) => {
                let shown = serde_json::to_value(&read).expect("a parsed value is valid JSON");
                lists_for_objects(&value, &shown, at, faults);
                return Some(read);
            }
            Err(error) => error,
        };
        let field = match (at, error.path().iter().next()) {
            ("", _) => name(error.path()),
            (_, None) => at.to_owned(),
            (_, Some(Segment::Seq { .. })) => format!("{at}{}", error.path()),
            _ => format!("{at}.{}", name(error.path())),
        };
        faults.push(Fault::new(&field, &error.inner().to_string()));
        if faults.len() >= most || !remove_at(&mut value, error.path()) {
            return None;
        }
    }
}

/// Reports lists in place of objects. `serde` accepts them, as the fields in their order, but the
/// schema does not, and nobody means them.
fn lists_for_objects(sent: &Value, shown: &Value, at: &str, faults: &mut Vec<Fault>) {
    match (sent, shown) {
        (Value::Array(_), Value::Object(_)) if faults.len() < FAULTS_MAX => {
            let field = if at.is_empty() { "body" } else { at };
            let problem = "must be an object, not a list".to_owned();
            faults.push(Fault { field: field.to_owned(), problem });
        }
        (Value::Object(sent), Value::Object(shown)) => {
            for (key, value) in sent.iter().filter(|(_, value)| has_parts(value)) {
                let Some(shown) = shown.get(key) else { continue };
                let at = if at.is_empty() { key.clone() } else { format!("{at}.{key}") };
                lists_for_objects(value, shown, &at, faults);
            }
        }
        (Value::Array(sent), Value::Array(shown)) => {
            for (index, (value, shown)) in sent.iter().zip(shown).enumerate() {
                if has_parts(value) {
                    lists_for_objects(value, shown, &format!("{at}[{index}]"), faults);
                }
            }
        }
        _ => {}
    }
}

fn has_parts(value: &Value) -> bool {
    value.is_array() || value.is_object()
}

/// The path of a field, such as `tasks[0].cwd`; `body` for the whole, and `""` for an empty key.
pub fn name(path: &Path) -> String {
    match path.to_string() {
        _ if path.iter().next().is_none() => "body".to_owned(),
        empty if empty.is_empty() => "\"\"".to_owned(),
        name => name,
    }
}

/// Removes the field at the path, or the list that contains it; returns false if there is none.
fn remove_at(value: &mut Value, path: &Path) -> bool {
    let keys: Vec<_> = path.iter().collect();
    let is_key = |segment: &&Segment| matches!(segment, Segment::Map { .. });
    let Some(last) = keys.iter().rposition(is_key) else { return false };
    let mut at = value;
    for key in &keys[..last] {
        let next = match key {
            Segment::Map { key } => at.get_mut(key),
            Segment::Seq { index } => at.get_mut(index),
            Segment::Enum { .. } | Segment::Unknown => return false,
        };
        let Some(next) = next else { return false };
        at = next;
    }
    match (keys[last], at) {
        (Segment::Map { key }, Value::Object(fields)) => fields.remove(key).is_some(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::Job;

    fn value(text: &str) -> Result<Value, ParseError> {
        tree::read(text.as_bytes(), None).map(|(tree, _)| tree.value)
    }

    fn check(text: &str, fields: &[&str]) {
        let faults = match read::<Job>(text.as_bytes()) {
            Ok(read) => read.faults,
            Err(ParseError::Faults(faults)) => faults,
            Err(ParseError::NotJson(error)) => panic!("{text}: {error}"),
        };
        let found: Vec<_> = faults.into_iter().map(|fault| fault.field).collect();
        assert_eq!(found, fields, "{text}");
    }

    #[test]
    fn every_invalid_field_is_reported() {
        check(r#"{"tasks":[{"command":["true"]}]}"#, &[]);
        check(
            r#"{"name":7,"tasks":[{"comand":["true"],"priority":"high","array":{"first":1}}]}"#,
            &["name", "tasks[0].array", "tasks[0].comand", "tasks[0].priority"],
        );
        check(
            r#"{"tasks":[{"command":["a",7]},{"env":{"A":1}}]}"#,
            &["tasks[0].command[1]", "tasks[1].env.A"],
        );
        check(r#"{"":"mn"}"#, &["\"\""]);
        check(r#"{".":"mn"}"#, &["."]);
        check("7", &["body"]);
        check("[]", &["body"]);
        check(r#"{"tasks":[[],{"retries":[3]}]}"#, &["tasks[0]", "tasks[1].retries"]);
        check(r#"{"tasks":["x"]}"#, &["tasks[0]"]);
        check(r#"{"tasks":[{"process":[],"nodes":[]}]}"#, &["tasks[0].nodes", "tasks[0].process"]);
        let limits = r#"{"core":1,"nofile":{"soft":1},"cpu":"1","data":[1,2]}"#;
        check(
            &format!(r#"{{"tasks":[{{"process":{{"ulimits":{limits}}}}}]}}"#),
            &[
                "tasks[0].process.ulimits.cpu",
                "tasks[0].process.ulimits.nofile",
                "tasks[0].process.ulimits.data",
            ],
        );
    }

    #[test]
    fn the_number_of_faults_is_limited() {
        let env: Vec<_> = (0..1_000).map(|at| format!(r#""A{at}":1"#)).collect();
        let text = format!(r#"{{"tasks":[{{"env":{{{}}}}}]}}"#, env.join(","));
        let Err(ParseError::Faults(faults)) = read::<Job>(text.as_bytes()) else { panic!() };
        assert_eq!(faults.len(), FAULTS_MAX);
    }

    #[test]
    fn duplicate_names_are_reported_with_their_path() {
        let text = r#"{"labels":{"team":"a","team":"b","team":"c"},"name":"x",
            "tasks":[{"command":["false"],"command":["true"],"env":{"MODE":"1","MODE":"2"}}]}"#;
        let read = read::<Job>(text.as_bytes()).unwrap();
        let fields: Vec<_> = read.faults.iter().map(|fault| &fault.field).collect();
        assert_eq!(fields, ["labels.team", "tasks[0].command", "tasks[0].env.MODE"]);
        let alike = r#"{"tasks":[{"command":["true"]},{"command":["true"]}]}"#;
        assert!(self::read::<Job>(alike.as_bytes()).unwrap().faults.is_empty());
    }

    #[test]
    fn a_whole_number_may_be_written_as_a_fraction() {
        let read = |text: &str| value(text).unwrap();
        assert_eq!(read("[50.0, 5e1, -3.0, -0.0]"), json!([50, 50, -3, 0]));
        assert_eq!(read("[0.5, 1e300, 18446744073709551615]"), json!([0.5, 1e300, u64::MAX]));
        let job = r#"{"tasks":[{"command":["true"],"priority":50.0,"timeout_ms":1e3}]}"#;
        check(job, &[]);
        check(r#"{"tasks":[{"command":["true"],"priority":50.5}]}"#, &["tasks[0].priority"]);
    }

    #[test]
    fn it_accepts_the_same_json_as_serde() {
        for text in [r#"{"a":[null,true,"x\ud83d\ude00",{"b":-7}],"":{}}"#, "[]", "\"x\""] {
            assert_eq!(value(text).unwrap(), serde_json::from_str::<Value>(text).unwrap());
        }
        for text in ["", "{", "[1,]", "{} {}", "{1:2}", &"[".repeat(1_000)] {
            assert!(value(text).is_err(), "{text}");
        }
    }
}
