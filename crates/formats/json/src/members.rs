//! The cluster's members and join tokens.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request to set the cluster's time to the leader's clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ResetTime {
    /// The reason, for the audit log.
    #[schema(example = "the clock was a year ahead")]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// A request to set the longest outage that attempts outlast.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SetOutlast {
    /// Required: the longest outage in milliseconds, at most 24 hours. With 0, attempts end with the lease of their node.
    #[schema(example = 1_800_000)]
    pub max_ms: Option<u64>,
    /// The reason, for the audit log.
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// A confirmation that machines are off.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ConfirmOff {
    /// The name or id of a lost node. Either this or `old_machines` is required.
    #[schema(example = "beta")]
    pub node: Option<String>,
    /// All machines that have not joined since the last restore or recovery.
    pub old_machines: bool,
    /// The reason, for the audit log.
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// A request to create a join token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CreateJoinToken {
    /// The roles that nodes may have if they join with it: `control,worker`, `control` or `worker`.
    /// A control node has the cluster's keys.
    #[schema(example = "worker")]
    pub roles: String,
    /// How long it is valid, in milliseconds; at most 7 days. The default is one hour.
    #[schema(example = 3_600_000)]
    pub lasts_ms: Option<u64>,
    /// How many nodes can join with it; at most 1,000. The default is one.
    #[schema(example = 2)]
    pub uses_max: Option<u32>,
    /// The reason, for the audit log.
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}
