//! The JSON Schema of job files: that of `json::Job`, with what files add to it.
//!
//! Editors use it to complete and check files. The reader and the writer follow the same schema.

mod additions;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use crate::api_types::API_TYPES;
use crate::spelling::{Form, SPELLINGS, Spelling, TIMEOUTS};

pub(crate) use additions::EXTENSION;

static SCHEMA: LazyLock<Value> = LazyLock::new(build);

/// The JSON Schema (2020-12) of job files.
pub fn schema() -> Value {
    SCHEMA.clone()
}

/// The schema of a whole file.
pub(crate) fn root() -> &'static Value {
    &SCHEMA
}

/// The schema of a task.
pub(crate) fn task() -> &'static Value {
    &root()["$defs"]["Job"]["properties"]["tasks"]["items"]
}

/// One of the types that a value may have. Its keywords are looked up once, since a large file asks
/// for them millions of times.
#[derive(Clone, Copy)]
pub(crate) struct Alternative {
    /// Its name in `$defs`; empty if it has none.
    pub(crate) name: &'static str,
    pub(crate) schema: &'static Value,
    /// The schema of the items of a list.
    pub(crate) items: &'static Value,
    /// The only values that are allowed.
    pub(crate) names: Option<&'static [Value]>,
    /// The fields of an object, unless its keys are free.
    pub(crate) properties: Option<&'static Map<String, Value>>,
    /// The short and the long spelling of a field of which one is required.
    pub(crate) either: Option<(&'static str, &'static str)>,
    required: &'static [Value],
    types: &'static [Value],
}

/// The types that a schema allows, with references resolved.
pub(crate) fn alternatives(schema: &'static Value) -> &'static [Alternative] {
    /// Those of each part of the schema, by its address.
    static ALL: LazyLock<BTreeMap<usize, Vec<Alternative>>> = LazyLock::new(|| {
        let mut all = BTreeMap::new();
        let mut parts = vec![root()];
        while let Some(part) = parts.pop() {
            let Value::Object(fields) = part else { continue };
            all.insert(std::ptr::from_ref(part).addr(), resolve(part));
            parts.extend(fields.values());
            parts.extend(part["anyOf"].as_array().into_iter().flatten());
        }
        all
    });
    ALL.get(&std::ptr::from_ref(schema).addr()).map_or(&[], Vec::as_slice)
}

fn resolve(schema: &'static Value) -> Vec<Alternative> {
    let name = schema["$ref"].as_str().and_then(|target| target.rsplit('/').next());
    let schema = name.map_or(schema, |name| &root()["$defs"][name]);
    match schema["anyOf"].as_array() {
        Some(all) => all.iter().flat_map(resolve).collect(),
        None => vec![Alternative::new(name.unwrap_or_default(), schema)],
    }
}

impl Alternative {
    fn new(name: &'static str, schema: &'static Value) -> Alternative {
        let list = |keyword: &str| schema[keyword].as_array().map(Vec::as_slice);
        let either = |at: usize| schema["oneOf"][at]["required"][0].as_str();
        Alternative {
            name,
            schema,
            items: &schema["items"],
            names: list("enum"),
            properties: schema["properties"].as_object(),
            either: either(0).zip(either(1)),
            required: list("required").unwrap_or_default(),
            types: list("type").unwrap_or(std::slice::from_ref(&schema["type"])),
        }
    }

    /// Whether it has this JSON type, such as `string`.
    pub(crate) fn allows(&self, wanted: &str) -> bool {
        self.types.iter().any(|one| one == wanted)
    }

    /// The keys that an object must have.
    pub(crate) fn required(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.required.iter().filter_map(Value::as_str)
    }

    /// The schema of the value for a key of an object.
    pub(crate) fn property(&self, key: &str) -> Option<&'static Value> {
        let any = || Some(&self.schema["additionalProperties"]).filter(|any| any.is_object());
        self.properties.and_then(|all| all.get(key)).or_else(any)
    }
}

fn build() -> Value {
    let mut types = API_TYPES.clone();
    additions::add(&mut types);
    for spelling in SPELLINGS.iter().filter(|spelling| spelling.form != Form::Counted) {
        add_spelling(&mut types, spelling);
    }

    let timeout = &mut types["Task"]["properties"]["timeout"];
    let description = timeout["description"].take();
    let alternatives = [Form::Duration.schema(), additions::reference(TIMEOUTS)];
    *timeout = json!({ "description": description, "anyOf": alternatives });
    let mut schema = json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Windlass job file",
        "$ref": "#/$defs/Job",
        "$defs": types,
    });
    adapt(&mut schema);
    schema
}

fn add_spelling(types: &mut Value, spelling: &Spelling) {
    let Spelling { object, short, long, form } = *spelling;
    let owner = if object == TIMEOUTS { "Task" } else { object };
    let of_long = types[owner]["properties"][long].clone();
    let mut property = form.schema();
    if let Some(Value::Object(mut other)) = types[object]["properties"].get(short).cloned() {
        let default = other.remove("default");
        other.remove("description");
        property = json!({ "anyOf": [property, other] });
        if let Some(default) = default {
            property["default"] = default;
        }
    } else if let Some(default) = crate::spelling::default(form, &of_long["default"]) {
        property["default"] = default;
    }
    property["description"] = additions::short_description(spelling, &of_long).into();
    types[object]["properties"][short] = property;
    // Either spelling satisfies `required`, which the reader checks after it has expanded them.
    if let Some(required) = types[object].get_mut("required").and_then(Value::as_array_mut)
        && short != long
        && required.contains(&json!(long))
    {
        required.retain(|key| key != long);
        types[object]["oneOf"] = json!([{ "required": [short] }, { "required": [long] }]);
    }
}

/// Turns OpenAPI into JSON Schema, and allows any scalar where a text is wanted.
fn adapt(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            adapt_keywords(fields);
            fields.values_mut().for_each(adapt);
        }
        Value::Array(items) => items.iter_mut().for_each(adapt),
        _ => {}
    }
}

fn adapt_keywords(fields: &mut Map<String, Value>) {
    if let Some(Value::String(target)) = fields.get_mut("$ref") {
        *target = target.replace("#/components/schemas/", "#/$defs/");
    }
    if let Some(Value::String(description)) = fields.get_mut("description") {
        *description = without_responses(description);
    }
    if let Some(example) = fields.remove("example") {
        fields.insert("examples".to_owned(), json!([example]));
    }
    fields.remove("propertyNames");

    // Short spellings may overlap with long ones.
    if !fields.contains_key("type")
        && let Some(alternatives) = fields.remove("oneOf")
    {
        fields.insert("anyOf".to_owned(), alternatives);
    }

    if !fields.contains_key("enum")
        && let Some(types) = fields.get_mut("type")
    {
        if *types == "string" {
            *types = json!(["string", "number", "boolean"]);
        } else if *types == json!(["string", "null"]) {
            *types = json!(["string", "number", "boolean", "null"]);
        }
    }
}

/// A description on one line, without the sentences about what the API returns.
fn without_responses(description: &str) -> String {
    let line = description.split_whitespace().collect::<Vec<_>>().join(" ");
    let sentences =
        line.split_inclusive(". ").filter(|sentence| !sentence.starts_with("Responses "));
    sentences.collect::<String>().trim_end().to_owned()
}
