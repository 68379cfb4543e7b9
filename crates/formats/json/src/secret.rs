//! Named secrets. No response contains a value.

use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

/// A request to set a named secret.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SetSecret {
    /// Its value: at most 64 KiB, without a NUL.
    #[schema(required, value_type = String)]
    #[serde(deserialize_with = "value")]
    pub value: Option<String>,
    /// Whether the value is replaced by `***` in the output of tasks that get it, and refused in results. It
    /// must have at least 4 bytes then. With `null`, a new secret is masked, and another keeps its setting.
    pub mask: Option<bool>,
    /// The owner that it has or gets; `null` for the caller. Only operators may name another.
    pub owner: Option<String>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// Parses the value; an error never quotes it.
fn value<'de, D: Deserializer<'de>>(read: D) -> Result<Option<String>, D::Error> {
    Option::deserialize(read).map_err(|_| serde::de::Error::custom("must be a text"))
}
