//! Named secrets. No response contains a value.

use proto::api;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use crate::format::{at_ms, text};

/// All named secrets.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Secrets {
    /// The secrets, by name.
    pub secrets: Vec<Secret>,
}

impl From<&api::ListSecretsResponse> for Secrets {
    fn from(answer: &api::ListSecretsResponse) -> Secrets {
        Secrets { secrets: answer.secrets.iter().map(Secret::from).collect() }
    }
}

/// A named secret, without its value.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Secret {
    /// Its name.
    #[schema(example = "db-password")]
    pub name: String,
    /// Only this owner, and operators, may use it in a job.
    pub owner: String,
    /// When it was last set.
    pub set_at: Option<String>,
    /// Who has last set it.
    pub set_by: String,
    /// Whether its value is replaced by `***` in output, and refused in results. Left out if it is not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    pub masked: bool,
    /// Only when it is set: what the caller should know about the value. Left out if there is nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

impl From<&api::SecretStatus> for Secret {
    fn from(secret: &api::SecretStatus) -> Secret {
        let api::SecretStatus { name, owner, set_ms, author, warning, is_masked: masked } =
            secret.clone();
        Secret {
            name,
            owner,
            set_at: at_ms(set_ms),
            set_by: author,
            masked,
            warning: text(&warning),
        }
    }
}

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
    /// The owner of a new secret; `null` for the caller. Only operators may name another.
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
