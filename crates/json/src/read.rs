//! Parses JSON from callers and reports every fault at once.
//!
//! Duplicate names in an object are reported as well: JSON parsers keep the last one, and the first
//! would be lost silently.

use std::collections::HashSet;
use std::fmt;

use model::job::Fault;
use model::job::limits::FAULTS_MAX;
use serde::Serialize;
use serde::de::{DeserializeOwned, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};
use serde_path_to_error::{Path, Segment};

/// In larger texts fewer faults are collected, because each one takes another pass.
const LARGE_BYTES: usize = 256 << 10;
/// The limit for large texts.
const FEW_FAULTS: usize = 10;
/// Up to this value, and down to its negative, a float represents every integer exactly.
const WHOLE_MAX: f64 = (1_u64 << 53) as f64;

/// A body that callers send.
pub trait RequestBody: DeserializeOwned + Serialize + Default {
    /// Whether a name may occur twice in one object: the last one counts, and the caller gets a
    /// warning. This is set only for bodies that have always accepted duplicates; new ones reject
    /// them.
    const ALLOWS_DUPLICATES: bool = false;
    /// Its maximum size, in bytes.
    const BYTES_MAX: usize = 4 << 20;
}

/// The result of parsing.
#[derive(Debug)]
pub struct Parsed<T> {
    /// What could be parsed.
    pub value: T,
    /// Everything that could not be parsed; it is left out of `value`.
    pub faults: Vec<Fault>,
    /// Names that occur twice in one object, up to the limit for faults; `value` has the last one.
    pub duplicates: Vec<String>,
}

/// Why nothing could be parsed.
#[derive(Debug)]
pub enum ParseError {
    /// It is not JSON.
    NotJson(serde_json::Error),
    /// Too many values have the wrong type.
    Faults(Vec<Fault>),
}

/// The fault for a duplicate name.
pub fn duplicate_fault(field: String) -> Fault {
    Fault { field, problem: "is given twice".to_owned() }
}

/// Parses JSON. A value of the wrong type is recorded as a fault and removed, and the rest is
/// parsed again, until every fault is found.
pub fn read<T: DeserializeOwned + Serialize>(text: &[u8]) -> Result<Parsed<T>, ParseError> {
    let (mut value, duplicates) = value(text).map_err(ParseError::NotJson)?;
    let mut faults = Vec::new();
    let most = if text.len() > LARGE_BYTES { FEW_FAULTS } else { FAULTS_MAX };
    loop {
        let error = match serde_path_to_error::deserialize::<_, T>(&value) {
            Ok(read) => {
                let shown = serde_json::to_value(&read).expect("a parsed value is valid JSON");
                lists_for_objects(&value, &shown, "", &mut faults);
                return Ok(Parsed { value: read, faults, duplicates });
            }
            Err(error) => error,
        };
        faults.push(Fault { field: name(error.path()), problem: error.inner().to_string() });
        if faults.len() >= most || !remove_at(&mut value, error.path()) {
            return Err(ParseError::Faults(faults));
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
            for (key, value) in sent {
                let Some(shown) = shown.get(key) else { continue };
                let at = if at.is_empty() { key.clone() } else { format!("{at}.{key}") };
                lists_for_objects(value, shown, &at, faults);
            }
        }
        (Value::Array(sent), Value::Array(shown)) => {
            for (index, (value, shown)) in sent.iter().zip(shown).enumerate() {
                lists_for_objects(value, shown, &format!("{at}[{index}]"), faults);
            }
        }
        _ => {}
    }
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

/// The parsed JSON, and its duplicate names.
fn value(text: &[u8]) -> Result<(Value, Vec<String>), serde_json::Error> {
    let mut duplicates = Vec::new();
    let mut json = serde_json::Deserializer::from_slice(text);
    let value =
        Reader { at: &JsonPath::Top, duplicates: &mut duplicates }.deserialize(&mut json)?;
    json.end()?;
    Ok((value, duplicates))
}

/// The path of a value. It is formatted only if it is needed.
enum JsonPath<'a> {
    Top,
    Key(&'a JsonPath<'a>, &'a str),
    Index(&'a JsonPath<'a>, usize),
}

impl fmt::Display for JsonPath<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            JsonPath::Top => Ok(()),
            JsonPath::Key(JsonPath::Top, "") => f.write_str("\"\""),
            JsonPath::Key(JsonPath::Top, key) => f.write_str(key),
            JsonPath::Key(of, key) => write!(f, "{of}.{key}"),
            JsonPath::Index(of, index) => write!(f, "{of}[{index}]"),
        }
    }
}

/// Parses one value.
struct Reader<'a> {
    at: &'a JsonPath<'a>,
    duplicates: &'a mut Vec<String>,
}

impl<'de> DeserializeSeed<'de> for Reader<'_> {
    type Value = Value;

    fn deserialize<D: serde::Deserializer<'de>>(self, json: D) -> Result<Value, D::Error> {
        json.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Reader<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    /// JSON has only one type of number: `50.0` is 50, and programs without integers write it so.
    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        let whole = value.fract() == 0.0 && value.abs() <= WHOLE_MAX;
        let number = if whole { Some((value as i64).into()) } else { Number::from_f64(value) };
        Ok(number.map_or(Value::Null, Value::Number))
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_string<E>(self, value: String) -> Result<Value, E> {
        Ok(Value::String(value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        loop {
            let at = JsonPath::Index(self.at, list.len());
            match items.next_element_seed(Reader { at: &at, duplicates: &mut *self.duplicates })? {
                Some(item) => list.push(item),
                None => return Ok(Value::Array(list)),
            }
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        let mut reported = HashSet::new();
        while let Some(key) = fields.next_key::<String>()? {
            let at = JsonPath::Key(self.at, &key);
            let value =
                fields.next_value_seed(Reader { at: &at, duplicates: &mut *self.duplicates })?;
            if object.contains_key(&key) && self.duplicates.len() < FAULTS_MAX {
                let at = at.to_string();
                if reported.insert(at.clone()) {
                    self.duplicates.push(at);
                }
            }
            object.insert(key, value);
        }
        Ok(Value::Object(object))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::Job;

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
        assert_eq!(read.duplicates, ["labels.team", "tasks[0].command", "tasks[0].env.MODE"]);
        assert_eq!(read.value.tasks[0].command, ["true"], "the last one counts");
        let alike = r#"{"tasks":[{"command":["true"]},{"command":["true"]}]}"#;
        assert!(self::read::<Job>(alike.as_bytes()).unwrap().duplicates.is_empty());
    }

    #[test]
    fn a_whole_number_may_be_written_as_a_fraction() {
        let read = |text: &str| value(text.as_bytes()).unwrap().0;
        assert_eq!(read("[50.0, 5e1, -3.0, -0.0]"), json!([50, 50, -3, 0]));
        assert_eq!(read("[0.5, 1e300, 18446744073709551615]"), json!([0.5, 1e300, u64::MAX]));
        let job = r#"{"tasks":[{"command":["true"],"priority":50.0,"timeout_ms":1e3}]}"#;
        check(job, &[]);
        check(r#"{"tasks":[{"command":["true"],"priority":50.5}]}"#, &["tasks[0].priority"]);
    }

    #[test]
    fn it_accepts_the_same_json_as_serde() {
        for text in [r#"{"a":[null,true,"x\ud83d\ude00",{"b":-7}],"":{}}"#, "[]", "\"x\""] {
            assert_eq!(
                value(text.as_bytes()).unwrap().0,
                serde_json::from_str::<Value>(text).unwrap()
            );
        }
        for text in ["", "{", "[1,]", "{} {}", "{1:2}", &"[".repeat(1_000)] {
            assert!(value(text.as_bytes()).is_err(), "{text}");
        }
    }
}
