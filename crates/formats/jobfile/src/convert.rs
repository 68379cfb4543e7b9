//! Converts a document to JSON with long spellings, guided by the schema.
//!
//! The schema decides whether a scalar is a number or a text. Deserializing with `serde` instead
//! would stop at the first fault, and could not suggest a key.

use std::fmt::Write;

use document::{Node, Position, closest};
use serde_json::{Map, Number, Value, json};

use crate::defaults::HAS_SCRIPT;
use crate::faults::Faults;
use crate::schema::{self, Alternative, EXTENSION, alternatives};
use crate::unknown_key::{self, Advice};
use crate::{example, spelling};

/// Up to this value, a float represents every integer exactly.
const WHOLE_MAX: f64 = (1_u64 << 53) as f64;

/// The job in a document, without the values that are faulty.
pub(crate) fn job(document: &Node, faults: &mut Faults) -> Option<Value> {
    if !matches!(document, Node::Map(_)) {
        let problem = if *document == Node::Empty { "the file is empty" } else { "must be a map" };
        let hint = "a file has one job, such as `tasks: [{command: [echo, hello]}]`";
        faults.add_with_hint("", problem, Some(hint.to_owned()));
        return None;
    }
    Converter::new("", faults).value(document, schema::root())
}

pub(crate) struct Converter<'a, 'b> {
    /// The path of the current value.
    path: String,
    faults: &'a mut Faults<'b>,
}

impl<'a, 'b> Converter<'a, 'b> {
    pub(crate) fn new(path: &str, faults: &'a mut Faults<'b>) -> Converter<'a, 'b> {
        Converter { path: path.to_owned(), faults }
    }

    /// A single task.
    pub(crate) fn task(&mut self, task: &Node) -> Option<Value> {
        self.value(task, schema::task())
    }

    fn value(&mut self, node: &Node, schema: &'static Value) -> Option<Value> {
        let all = alternatives(schema);
        let with =
            |types: &[&str]| all.iter().find(|one| types.iter().any(|name| one.allows(name)));
        let converted = match node {
            Node::Empty => with(&["null"]).map(|_| Some(Value::Null)),
            Node::Value(text) => {
                // Where a flag or a text is allowed, `true` is the flag.
                let is_flag = ["true", "false"].iter().any(|flag| text.eq_ignore_ascii_case(flag));
                let scalars =
                    if is_flag { &["boolean"][..] } else { &["string", "integer", "number"] };
                let found =
                    with(scalars).or_else(|| with(&["string", "integer", "number", "boolean"]));
                found.map(|one| self.scalar(text, *one))
            }
            Node::List(items) => with(&["array"]).map(|one| self.list(items, one.items)),
            Node::Map(entries) => with(&["object"]).map(|one| self.object(entries, *one)),
        };
        converted.unwrap_or_else(|| {
            self.wrong_type(node, all);
            None
        })
    }

    fn wrong_type(&mut self, node: &Node, all: &[Alternative]) {
        let mut expected: Vec<String> = all.iter().filter_map(expected).collect();
        expected.dedup();
        let expected = expected.join(" or ");
        let problem = match node {
            Node::Empty => format!("has no value; it must be {expected}"),
            Node::Value(_) => format!("must be {expected}, not a single value"),
            Node::List(_) => format!("must be {expected}, not a list"),
            Node::Map(_) => format!("must be {expected}, not a map"),
        };

        let hint = self.common_mistake(node, all);
        let hint = hint.map(str::to_owned).or_else(|| example::of(&self.path, node, all));
        self.faults.add_with_hint(&self.path, &problem, hint);
    }

    /// The hint for a value of the wrong type, if that mistake is common in this field.
    fn common_mistake(&self, node: &Node, all: &[Alternative]) -> Option<&'static str> {
        let wants_text = all.iter().any(|one| one.allows("string") && one.allows("boolean"));
        // A matrix often comes from a program, whose author has written no YAML.
        let quotes = |in_yaml| {
            let in_matrix = "each value of a matrix is passed as one text, so write it in quotes";
            wants_text.then_some(if self.path.contains(".matrix.") { in_matrix } else { in_yaml })
        };

        match node {
            Node::Empty => quotes("an empty text, `~` and `null` need quotes"),
            Node::Value(_) => match self.path.rsplit("].").next() {
                Some("command") => Some(
                    "write a list such as `[echo, hello]`, or use `script` to have a shell run it",
                ),
                Some(path) if path.starts_with("matrix.") => Some("write a list such as `[1, 2]`"),
                Some("needs") => Some("write a list such as `[fetch]`"),
                _ => None,
            },
            Node::List(_) => match self.path.rsplit('.').next() {
                Some("env") => Some("write a map such as `{NAME: value}`"),
                Some("approval") => Some("name who approves with `approval: {by: [\"user:ann\"]}`"),
                Some("mail") => {
                    Some("list the receivers instead: `failed: [ann@example.org, bob@example.org]`")
                }
                Some("on") => Some(
                    "this field lists who is notified, as in `on: {failed: ann@example.org}`; `schedule` or `windlass run NAME` starts a job",
                ),
                _ => quotes("a text that begins with `[` needs quotes"),
            },
            Node::Map(_) => match self.path.as_str() {
                "tasks" | "finally" => Some("begin each task with a line such as `- name: build`"),
                path if path.contains(".matrix.") => Some(
                    "a matrix has all combinations of its values; list chosen ones instead: `each: [{os: linux, version: 3}]`",
                ),
                path if path.contains(".artifacts[") => {
                    Some("write its path alone; one that may be missing is in `optional_artifacts`")
                }
                _ => quotes("a text that begins with `{` or contains `: ` needs quotes"),
            },
        }
    }

    fn scalar(&mut self, text: &str, wanted: Alternative) -> Option<Value> {
        let names = wanted.names;
        let value = if wanted.allows("string") {
            names.is_none_or(|names| names.iter().any(|name| name == text)).then(|| text.into())
        } else if wanted.allows("boolean") {
            text.to_ascii_lowercase().parse().ok().map(Value::Bool)
        } else {
            number(text, wanted).map(Value::Number)
        };

        if value.is_none() && !self.faults.is_full() {
            let names = names.into_iter().flatten().filter_map(Value::as_str);
            let names: Vec<String> = names.map(str::to_owned).collect();
            // Rules that are spelled alike may mean the opposite: `on_failure`, `none_failed`.
            let meant =
                if wanted.name == "Rule" { None } else { closest(&text.to_lowercase(), &names) };
            let hint = meant.map(|name| format!("did you mean `{name}`?"));
            let problem = format!("`{text}` is not {}", expected(&wanted).unwrap_or_default());
            self.faults.add_with_hint(&self.path, &problem, hint);
        }
        value
    }

    /// A list with a faulty item is left out as a whole, because the other items would move.
    fn list(&mut self, items: &[(Position, Node)], schema: &'static Value) -> Option<Value> {
        let mut values = Vec::new();
        for (at, (_, item)) in items.iter().enumerate() {
            let length = self.path.len();
            let _ = write!(self.path, "[{at}]");
            values.extend(self.value(item, schema).or_else(|| placeholder(schema)));
            self.path.truncate(length);
        }
        if values.len() < items.len() {
            self.faults.leave_out(&self.path);
            return None;
        }
        Some(values.into())
    }

    fn object(
        &mut self,
        entries: &[(Position, String, Position, Node)],
        object: Alternative,
    ) -> Option<Value> {
        let mut fields = Map::new();
        let length = self.path.len();
        for (_, key, _, node) in entries {
            self.path.push_str(if length == 0 { "" } else { "." });
            self.path.push_str(key);
            if let Some(value) = self.entry(key, node, object) {
                fields.insert(key.clone(), value);
            }
            self.path.truncate(length);
        }

        let path = &self.path;
        let faults = &mut *self.faults;
        // A map of names that has lost all its entries was not written empty.
        if object.properties.is_none() && fields.is_empty() && !entries.is_empty() {
            faults.leave_out(path);
        }

        let field =
            |key: &str| if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") };
        if object.name == "Task" {
            if fields.contains_key("script") {
                fields.insert(HAS_SCRIPT.to_owned(), true.into());
            }
            expand_each_node(&mut fields);
        }
        spelling::expand(object.name, &mut fields, &mut |key, problem| {
            faults.add(&field(key), problem)
        });

        let required = object.required().map(|key| (key, key)).chain(object.either);
        let missing: Vec<_> = required.filter(|(_, long)| !fields.contains_key(*long)).collect();
        for (key, _) in &missing {
            faults.add(&field(key), "is missing");
        }
        missing.is_empty().then(|| fields.into())
    }

    fn entry(&mut self, key: &str, node: &Node, object: Alternative) -> Option<Value> {
        if object.name == "Job" && key.starts_with(EXTENSION) {
            return None;
        }
        let Some(schema) = object.property(key) else {
            self.unknown_key(key, object);
            return None;
        };

        let value = self.value(node, schema);
        // Other values may refer to the names in a map, so those stay.
        let is_name = object.properties.is_none();
        if value.is_none() && is_name {
            return placeholder(schema);
        }
        value
    }

    fn unknown_key(&mut self, key: &str, object: Alternative) {
        if self.faults.is_full() {
            return;
        }
        let Advice { hint, meant } = unknown_key::advice(key, object);
        let outer = &self.path[..self.path.len() - key.len()];
        for meant in &meant {
            let long = spelling::of(object.name).find(|one| one.short == meant).map(|one| one.long);
            for meant in long.into_iter().chain([meant.as_str()]) {
                self.faults.leave_out_if_missing(&format!("{outer}{meant}"));
            }
        }
        self.faults.add_at_key(&self.path, "there is no such field", hint);
    }
}

/// `true` stands for the defaults, and a task that names `requeue` means it.
fn expand_each_node(task: &mut Map<String, Value>) {
    let mut each = match task.remove("each_node") {
        Some(Value::Bool(true)) => json!({}),
        Some(each @ Value::Object(_)) => each,
        _ => return,
    };
    if task.get("on_lost").is_some_and(|what| what == "requeue") {
        each["repeat_lost"] = true.into();
    }
    task.insert("each_node".to_owned(), each);
}

/// An empty object in place of a faulty value, if the schema allows one.
fn placeholder(schema: &'static Value) -> Option<Value> {
    let mut all = alternatives(schema).iter();
    all.any(|one| one.allows("object") && one.required().next().is_none()).then(|| json!({}))
}

/// The least and the greatest number of a type.
fn range(wanted: &Alternative) -> (i128, i128) {
    let bound = |keyword: &str| wanted.schema[keyword].as_f64().map(|bound| bound as i128);
    let is_unsigned = bound("minimum").is_some_and(|minimum| minimum >= 0);
    let (least, greatest): (i128, i128) = match (wanted.schema["format"] == "int32", is_unsigned) {
        (true, true) => (0, u32::MAX.into()),
        (true, false) => (i32::MIN.into(), i32::MAX.into()),
        (false, true) => (0, u64::MAX.into()),
        (false, false) => (i64::MIN.into(), i64::MAX.into()),
    };
    (bound("minimum").unwrap_or(least), bound("maximum").unwrap_or(greatest))
}

fn number(text: &str, wanted: Alternative) -> Option<Number> {
    let (least, greatest) = range(&wanted);
    let float = text.parse::<f64>().ok();
    if wanted.allows("number") {
        return Number::from_f64(
            float.filter(|float| (least as f64..=greatest as f64).contains(float))?,
        );
    }
    // Programs without integers write `50.0`.
    let whole = float.filter(|float| float.fract() == 0.0 && float.abs() <= WHOLE_MAX);
    let whole = text.parse().ok().or(whole.map(|whole| whole as i128));
    Number::from_i128(whole.filter(|whole| (least..=greatest).contains(whole))?)
}

/// A type in words; `None` for `null`.
fn expected(wanted: &Alternative) -> Option<String> {
    if let Some(names) = wanted.names {
        let names: Vec<&str> = names.iter().filter_map(Value::as_str).collect();
        return Some(format!("one of `{}`", names.join("`, `")));
    }
    if let Some(title) = wanted.schema["title"].as_str() {
        return Some(format!("a {title}"));
    }
    let words = [
        ("string", "a text"),
        ("boolean", "`true` or `false`"),
        ("array", "a list"),
        ("object", "a map"),
        ("integer", "a whole number"),
        ("number", "a number"),
    ];
    let (name, words) = words.into_iter().find(|(name, _)| wanted.allows(name))?;
    let (least, greatest) = range(wanted);
    Some(match name {
        "integer" | "number" if greatest < i64::MAX.into() => {
            format!("{words} from {least} to {greatest}")
        }
        "integer" | "number" if least >= 0 => format!("{words} of at least {least}"),
        _ => words.to_owned(),
    })
}
