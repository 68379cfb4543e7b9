//! Reads and writes the parameters of a job.

use model::definition::{ParamSpec, ParamType};
use serde_json::{Value, json};

/// The parameters in the converted value of `params`, sorted by name.
pub(crate) fn read(params: &Value) -> Vec<ParamSpec> {
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let param = |(name, param): (&String, &Value)| ParamSpec {
        name: name.clone(),
        kind: param["type"]
            .as_str()
            .and_then(|name| name.parse().ok())
            .unwrap_or(ParamType::String),
        default: text(param).or_else(|| text(&param["default"])),
        choices: param["choices"].as_array().into_iter().flatten().filter_map(text).collect(),
        description: text(&param["description"]).unwrap_or_default(),
    };
    params.as_object().into_iter().flatten().map(param).collect()
}

/// The value of `params`, including defaults.
pub(crate) fn write(params: &[ParamSpec]) -> Value {
    let param = |ParamSpec { name, kind, default, choices, description }: &ParamSpec| {
        let is_only_a_default =
            *kind == ParamType::String && choices.is_empty() && description.is_empty();
        let value = match default {
            Some(default) if is_only_a_default => json!(default),
            _ => {
                json!({ "type": kind.name(), "default": default, "choices": choices, "description": description })
            }
        };
        (name.clone(), value)
    };
    params.iter().map(param).collect()
}
