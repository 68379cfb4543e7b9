//! Locks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request to set the size of a lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SetLock {
    /// How much of it can be held at once.
    #[schema(required, minimum = 1, maximum = 1000000)]
    pub size: u64,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}
