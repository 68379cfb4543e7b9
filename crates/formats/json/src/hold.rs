//! Requests that hold a run, release it or change its settings, and the responses.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::dependencies::After;

/// Why a run is held. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Hold {
    /// With `-` in the path: the runs to change.
    #[schema(min_items = 1, max_items = 100_000)]
    pub ids: Option<Vec<String>>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// Why a run is released. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Release {
    /// With `-` in the path: the runs to change.
    #[schema(min_items = 1, max_items = 100_000)]
    pub ids: Option<Vec<String>>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// The new priority of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetPriority {
    /// The priority, from 0 to 100. Higher priorities are placed first.
    // Optional only here: without a body there is none, and 0 would be a valid priority.
    #[schema(value_type = u32, maximum = 100, example = 80)]
    pub priority: Option<u32>,
    /// With `-` in the path: the runs to change.
    #[schema(min_items = 1, max_items = 100_000)]
    pub ids: Option<Vec<String>>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// The new timeout of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetTimeout {
    /// How long an attempt may run from its start, in milliseconds; 0 for no limit.
    #[schema(value_type = u64, example = 7_200_000)]
    pub timeout_ms: Option<u64>,
    /// With `-` in the path: the runs to change.
    #[schema(min_items = 1, max_items = 100_000)]
    pub ids: Option<Vec<String>>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// New settings of a run. Those that are left out stay as they are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct UpdateRun {
    /// How long an attempt may run from its start, in milliseconds; 0 for no limit.
    pub timeout_ms: Option<u64>,
    /// How many elements of its only array may be placed at once; 0 for no limit. Elements that have started continue.
    #[schema(example = 10)]
    pub parallel_max: Option<u32>,
    /// The runs that it waits for from now on. It must have one task, of which no element has been placed.
    #[schema(max_items = 1000)]
    pub after: Option<Vec<After>>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}
