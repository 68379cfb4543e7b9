//! How people log in. What holds a secret has no `Debug`.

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

/// A short-lived token, with the rights of the creator of its ticket or of a person with single sign-on.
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
    /// Whether it comes from single sign-on, so that `POST /v1/logout` ends it.
    pub single_sign_on: bool,
}

/// Whether people can log in by single sign-on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct SignOn {
    /// Whether the cluster has a provider.
    pub enabled: bool,
}

/// A request to begin a login by single sign-on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct BeginLogin {
    /// Where the provider sends a browser back to. Without it, the person confirms a code on any device.
    pub redirect_uri: Option<String>,
}

/// A request to finish such a login.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FinishLogin {
    /// What its beginning has returned.
    pub flow: String,
    /// What a browser has brought back.
    pub code: Option<String>,
}

/// How far such a login is.
#[derive(Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct FinishedLogin {
    /// The login; `null` while the person has not confirmed the code.
    pub login: Option<Login>,
    /// Whether the caller must wait five seconds longer between its requests from now on.
    pub slow_down: bool,
}
