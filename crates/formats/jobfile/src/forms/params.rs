//! The parameters of a job.

use model::definition::{ParamSpec, ParamType};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A parameter, or only the default of one.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum ParamOrDefault {
    Default(Option<String>),
    Param(Param),
}

/// A parameter of a job.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Param {
    /// The type of the value. A date is `2026-12-24`, `today`, `yesterday` or `tomorrow`.
    #[serde(rename = "type")]
    kind: String,
    /// Its value unless another is given. Without a default, each run needs a value.
    default: Option<String>,
    /// The allowed values; if empty, any value is allowed.
    choices: Vec<String>,
    /// A description of the parameter.
    description: String,
}

impl Default for Param {
    fn default() -> Param {
        let kind = ParamType::String.to_string();
        Param { kind, default: None, choices: Vec::new(), description: String::new() }
    }
}

impl ParamOrDefault {
    pub(super) fn into_spec(self, name: String) -> ParamSpec {
        let Param { kind, default, choices, description } = match self {
            ParamOrDefault::Default(default) => Param { default, ..Param::default() },
            ParamOrDefault::Param(param) => param,
        };
        let kind = kind.parse().expect("the schema allows only these names");
        ParamSpec { name, kind, default, choices, description }
    }
}

impl From<&ParamSpec> for ParamOrDefault {
    fn from(param: &ParamSpec) -> ParamOrDefault {
        let ParamSpec { name: _, kind, default, choices, description } = param.clone();
        let is_plain = kind == ParamType::String && choices.is_empty() && description.is_empty();
        if is_plain && default.is_some() {
            return ParamOrDefault::Default(default);
        }
        ParamOrDefault::Param(Param { kind: kind.to_string(), default, choices, description })
    }
}
