//! How a browser logs in to the dashboard. What holds a secret has no `Debug`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request for a ticket. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CreateTicket {
    /// How long the login is valid from now, in milliseconds: 12 hours by default, at most 7 days.
    pub lasts_ms: Option<u64>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

impl crate::RequestBody for CreateTicket {}

/// What can be changed for a login once.
#[derive(Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct Ticket {
    /// Its text.
    pub ticket: String,
    /// When it expires.
    #[schema(format = "date-time")]
    pub expires_at: String,
}

/// A link that opens the dashboard, logged in.
#[derive(Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct Link {
    /// The link. It works once.
    pub url: String,
    /// When it expires.
    #[schema(format = "date-time")]
    pub expires_at: String,
}

/// A short-lived token with the rights of the one that its ticket was created with.
#[derive(Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct Login {
    /// The text that callers send as `authorization: Bearer TEXT`.
    pub token: String,
    /// Its role.
    #[schema(example = "submitter")]
    pub role: String,
    /// The owner of the runs that are submitted with it.
    pub owner: String,
    /// The author of its changes: `user:NAME` or `token:NAME`.
    pub actor: String,
    /// When it expires.
    #[schema(format = "date-time")]
    pub expires_at: String,
    /// The registered jobs that it may start as they are.
    pub jobs: Vec<String>,
    /// Whether it may do nothing else.
    pub only_jobs: bool,
    /// Whose commands, variables, output and results it sees: `own` or `all`.
    pub details: String,
}
