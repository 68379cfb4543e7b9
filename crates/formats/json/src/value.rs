//! A value that is a text, however it is written.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The value of a parameter or of an item.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(untagged, expecting = "must be a text, a number, `true` or `false`")]
pub enum ParamValue {
    /// A text.
    Text(String),
    /// A number.
    #[schema(value_type = f64)]
    Number(serde_json::Number),
    /// `true` or `false`.
    Boolean(bool),
}

impl From<ParamValue> for String {
    fn from(value: ParamValue) -> String {
        match value {
            ParamValue::Text(text) => text,
            ParamValue::Number(number) => number.to_string(),
            ParamValue::Boolean(boolean) => boolean.to_string(),
        }
    }
}
