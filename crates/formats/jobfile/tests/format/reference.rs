//! Generates the published schema and the reference page, and checks that both are up to date.

use std::fmt::Write;

use serde_json::Value;

use crate::helpers::{read_with, within};

const REFERENCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference");
const INTRODUCTION: &str = include_str!("files/introduction.txt");
/// The first tables. The others follow in the order in which they are mentioned.
const FIRST: [&str; 3] = ["Job", "Task", "Schedule"];

#[test]
fn the_schema_and_the_page_are_up_to_date() {
    let schema = jobfile::schema();
    for (name, text) in
        [("schemas/job-file.json", format!("{schema:#}\n")), ("job-file.md", page(&schema))]
    {
        let path = format!("{REFERENCE}/{name}");
        if std::env::var("INSTA_UPDATE").is_ok_and(|update| update == "always") {
            std::fs::write(&path, &text).unwrap();
        }
        let is_current = std::fs::read_to_string(&path).is_ok_and(|written| written == text);
        assert!(is_current, "{name} is outdated; run `INSTA_UPDATE=always cargo test -p jobfile`");
    }
}

#[test]
fn the_examples_of_the_page_are_valid() {
    let examples: Vec<_> = INTRODUCTION.split("```yaml\n").skip(1).collect();
    assert!(!examples.is_empty());
    for example in examples {
        read_with(example.split("```").next().unwrap(), &within("/srv"));
    }
}

fn page(schema: &Value) -> String {
    let mut page = Page { types: &schema["$defs"], tables: FIRST.to_vec() };
    let mut text = INTRODUCTION.to_owned();
    let mut done = 0;
    while let Some(name) = page.tables.get(done).copied() {
        text.push_str(&page.table(name));
        done += 1;
    }
    text
}

struct Page<'a> {
    types: &'a Value,
    /// The objects that have been mentioned.
    tables: Vec<&'a str>,
}

impl<'a> Page<'a> {
    fn table(&mut self, name: &str) -> String {
        let object = &self.types[name];
        let about = description(object).replace(". ", ".\n");
        let mut text = format!(
            "\n## {name}\n\n{about}\n\n| field | type | default | meaning |\n| --- | --- | --- | --- |\n"
        );
        let mut fields: Vec<_> = object["properties"].as_object().into_iter().flatten().collect();
        fields.sort_by_key(|(key, field)| (field.get("x-unavailable").is_some(), *key != "name"));
        for (key, field) in fields {
            let is_required =
                object["required"].as_array().is_some_and(|all| all.iter().any(|one| one == key));
            let default = match &field["default"] {
                _ if is_required => "required".to_owned(),
                Value::Null | Value::Array(_) | Value::Object(_) => String::new(),
                empty if empty == "" => String::new(),
                default => format!("`{}`", plain(default)),
            };
            let examples = field.get("examples").or(field["anyOf"][0].get("examples"));
            let example =
                examples.map(|all| &all[0]).filter(|example| **example != field["default"]);
            let example = example.map(|example| format!(" Example: `{}`.", plain(example)));
            let meaning = format!("{}{}", description(field), example.unwrap_or_default());
            let _ = writeln!(text, "| `{key}` | {} | {default} | {meaning} |", self.kind(field));
        }
        text
    }

    /// A type in words.
    fn kind(&mut self, schema: &'a Value) -> String {
        if let Some(name) = schema["$ref"].as_str().and_then(|target| target.rsplit('/').next()) {
            if self.types[name]["type"] != "object" {
                return self.kind(&self.types[name]);
            }
            if !self.tables.contains(&name) {
                self.tables.push(name);
            }
            return format!("[{name}](#{})", name.to_lowercase());
        }
        if let Some(all) = schema["anyOf"].as_array() {
            let all = all.iter().filter(|one| one["type"] != "null");
            let mut kinds: Vec<String> = all.map(|one| self.kind(one)).collect();
            if kinds.len() == 2 && kinds[1] == format!("list of {}", kinds[0]) {
                kinds[1] = "a list of them".to_owned();
            }
            return kinds.join(" or ");
        }
        if let Some(names) = schema["enum"].as_array() {
            return names
                .iter()
                .map(|name| format!("`{}`", plain(name)))
                .collect::<Vec<_>>()
                .join(", ");
        }
        let first = schema["type"].get(0).unwrap_or(&schema["type"]);
        match schema["title"].as_str().or(first.as_str()).unwrap_or_default() {
            "array" => format!("list of {}", self.kind(&schema["items"])),
            "object" if schema.get("properties").is_some() => "map".to_owned(),
            "object" => format!("map of {}", self.kind(&schema["additionalProperties"])),
            "string" => "text".to_owned(),
            other => other.to_owned(),
        }
    }
}

fn description(schema: &Value) -> &str {
    let inner = || schema["anyOf"].as_array()?.iter().find_map(|one| one["description"].as_str());
    schema["description"].as_str().or_else(inner).unwrap_or_default()
}

/// A value as one would write it in YAML.
fn plain(value: &Value) -> String {
    match value {
        Value::String(text) if text.starts_with('{') => value.to_string(),
        Value::String(text) => text.clone(),
        Value::Array(items) => {
            format!("[{}]", items.iter().map(plain).collect::<Vec<_>>().join(", "))
        }
        Value::Object(fields) => {
            let fields = fields.iter().map(|(key, value)| format!("{key}: {}", plain(value)));
            format!("{{{}}}", fields.collect::<Vec<_>>().join(", "))
        }
        other => other.to_string(),
    }
}
