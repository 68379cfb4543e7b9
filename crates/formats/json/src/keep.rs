//! The request that keeps a run for good.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Why a run is kept for good, or no longer. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct KeepRun {
    /// The usual retention applies again.
    pub undo: bool,
    /// With `-` in the path: the runs to change.
    #[schema(min_items = 1, max_items = 100_000)]
    pub ids: Option<Vec<String>>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}
