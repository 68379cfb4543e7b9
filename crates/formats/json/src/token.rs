//! Tokens. Their text is returned only once, when they are created.

use proto::api;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::generated::Token;

/// All tokens.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Tokens {
    /// The tokens, ordered by name.
    pub tokens: Vec<Token>,
}

impl From<&[api::Token]> for Tokens {
    fn from(tokens: &[api::Token]) -> Tokens {
        Tokens { tokens: tokens.iter().map(Token::from).collect() }
    }
}

/// A request to create a token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CreateToken {
    /// Its name, which must be unique.
    #[schema(example = "ci")]
    pub name: String,
    /// Its role: `viewer`, `submitter`, `operator` or `admin`.
    #[schema(example = "submitter")]
    pub role: String,
    /// The owner of the runs that are submitted with it; `null` for the token's name.
    pub owner: Option<String>,
    /// The users that jobs may run as; the first is the default. `@node`, which stands alone, is the
    /// user of the node that runs a task. Required, except for a viewer and with `jobs`.
    pub run_as: Vec<String>,
    /// Whether it may run commands inside of tasks. Responses leave it out if not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_exec: bool,
    /// It may only start these registered jobs as they are, and follow and cancel the runs. For a submitter.
    pub jobs: Vec<String>,
    /// Whose commands, variables, output and results it sees: `own`, the default for a submitter, or `all`.
    pub details: Option<String>,
    /// How long it is valid, in milliseconds; `null` if it never expires.
    pub lasts_ms: Option<u64>,
    /// A human-readable reason.
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// Why a token is revoked. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Revoke {
    /// Only tells what would be paused.
    pub dry_run: bool,
    /// A human-readable reason.
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// A request to give a token a new text. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RotateToken {
    /// How long the old text goes on working, in milliseconds; a day by default, and at most 90.
    pub overlap_ms: Option<u64>,
    /// How long the token is valid from now on, in milliseconds; 0 for ever. By default as long as before.
    pub lasts_ms: Option<u64>,
    /// A human-readable reason.
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}
