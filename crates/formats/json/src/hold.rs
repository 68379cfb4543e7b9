//! Requests that hold a run, release it or change its priority, and the responses.

use proto::api;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::read::RequestBody;

/// Why a run is held. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Hold {
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

impl RequestBody for Hold {}

/// Why a run is released. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Release {
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

impl RequestBody for Release {}

/// The new priority of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetPriority {
    /// The priority, from 0 to 100. Higher priorities are placed first.
    // Optional only here: without a body there is none, and 0 would be a valid priority.
    #[schema(value_type = u32, maximum = 100, example = 80)]
    pub priority: Option<u32>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

impl RequestBody for SetPriority {}

/// The runs that are held now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct HeldRuns {
    /// One entry for each id, in the order of the ids.
    pub held: Vec<HeldRun>,
}

/// A run that is held now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct HeldRun {
    /// The number of the run.
    #[schema(example = 812)]
    pub run: u64,
    /// The number of elements that have not started, and wait until the run is released.
    pub waiting: u64,
    /// The number of elements that have started, and continue.
    pub running: u64,
}

impl From<&[api::HeldRun]> for HeldRuns {
    fn from(held: &[api::HeldRun]) -> HeldRuns {
        let run = |held: &api::HeldRun| {
            let api::HeldRun { run, waiting, running } = *held;
            HeldRun { run, waiting, running }
        };
        HeldRuns { held: held.iter().map(run).collect() }
    }
}

/// The runs that are no longer held.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ReleasedRuns {
    /// One entry for each id, in the order of the ids.
    pub released: Vec<ReleasedRun>,
}

/// A run that is no longer held.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ReleasedRun {
    /// The number of the run.
    #[schema(example = 812)]
    pub run: u64,
    /// Whether it had been held.
    pub was_held: bool,
}

impl From<&[api::ReleasedRun]> for ReleasedRuns {
    fn from(released: &[api::ReleasedRun]) -> ReleasedRuns {
        let run = |released: &api::ReleasedRun| {
            let api::ReleasedRun { run, was_held } = *released;
            ReleasedRun { run, was_held }
        };
        ReleasedRuns { released: released.iter().map(run).collect() }
    }
}

/// The runs whose priority was changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct PrioritySet {
    /// The numbers of the runs, in the order of the ids.
    #[schema(example = json!([812]))]
    pub runs: Vec<u64>,
}

impl From<api::SetPriorityResponse> for PrioritySet {
    fn from(answer: api::SetPriorityResponse) -> PrioritySet {
        PrioritySet { runs: answer.runs }
    }
}
