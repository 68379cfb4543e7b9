//! Tokens. Their text is returned only once, when they are created.

use proto::api;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::format::{at_ms, text};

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

/// A token, with which a person or a program can use the API.
#[derive(Clone, Debug, Default, PartialEq, Serialize, ToSchema)]
pub struct Token {
    /// Its id, which is the beginning of its text.
    pub id: String,
    /// Its name, which is unique.
    #[schema(example = "ci")]
    pub name: String,
    /// Its role: `viewer`, `submitter`, `operator` or `admin`.
    #[schema(example = "submitter")]
    pub role: String,
    /// The owner of the runs that are submitted with it.
    pub owner: String,
    /// The users that jobs may run as; `@node` is the user of the node that runs a task.
    pub run_as: Vec<String>,
    /// Whether it may run commands inside of tasks. Responses leave it out if not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_exec: bool,
    /// When it was created.
    pub created_at: Option<String>,
    /// When it expires; `null` if it never does.
    pub expires_at: Option<String>,
    /// Who created it.
    pub created_by: Option<String>,
    /// When the responding node last accepted it; `null` if it has not since it started.
    pub used_at: Option<String>,
    /// The only jobs that it may start. Left out if it is not narrowed to jobs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub jobs: Vec<String>,
    /// Whose commands, variables, output and results it sees: `own` or `all`.
    pub details: String,
    /// Until when its text from before a rotation works. Left out if that does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub old_text_until: Option<String>,
    /// In a list, up to 20 jobs whose schedules pause when it ends. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub scheduled_jobs: Vec<String>,
}

impl From<&api::Token> for Token {
    fn from(token: &api::Token) -> Token {
        Token {
            id: token.id.clone(),
            name: token.name.clone(),
            role: token.role.clone(),
            owner: token.owner.clone(),
            run_as: token.run_as.clone(),
            allow_exec: token.allow_exec,
            created_at: at_ms(token.created_ms),
            expires_at: at_ms(token.expires_ms),
            created_by: text(&token.creator),
            used_at: at_ms(token.used_ms),
            jobs: token.jobs.clone(),
            details: text(&token.details).unwrap_or_else(|| model::Details::All.to_string()),
            old_text_until: at_ms(token.old_text_until_ms),
            scheduled_jobs: token.scheduled_jobs.clone(),
        }
    }
}

/// A token that was just created.
#[derive(Clone, PartialEq, Serialize, ToSchema)]
pub struct CreatedToken {
    /// The text that callers send as `authorization: Bearer TEXT`. It cannot be retrieved again.
    pub text: String,
    /// The properties of the token, which can be retrieved again.
    pub token: Token,
    /// A warning if the token allows something that may not be intended, which is to run jobs as
    /// root.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

impl From<&api::CreateTokenResponse> for CreatedToken {
    fn from(made: &api::CreateTokenResponse) -> CreatedToken {
        let token = made.token.as_ref().map(Token::from).unwrap_or_default();
        CreatedToken { text: made.text.clone(), token, warning: text(&made.warning) }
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

/// A token that is revoked.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct RevokedToken {
    /// The token as it was.
    #[serde(flatten)]
    pub token: Token,
    /// The schedules that this pauses; at most 1,000.
    pub paused: Vec<String>,
}

impl From<&api::RevokeTokenResponse> for RevokedToken {
    fn from(gone: &api::RevokeTokenResponse) -> RevokedToken {
        let token = gone.token.as_ref().map(Token::from).unwrap_or_default();
        RevokedToken { token, paused: gone.paused.clone() }
    }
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
