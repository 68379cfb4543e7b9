//! Responses to requests that change something.

use proto::api;
use serde::Serialize;
use utoipa::ToSchema;

/// The response to a submission or a rerun.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Submitted {
    /// The number of the run.
    #[schema(example = 812)]
    pub run: u64,
    /// Whether the idempotency key had been used before; `run` is then the run that it created.
    pub repeated: bool,
    /// What may not go as the job says, such as limits that a node does not enforce. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub warnings: Vec<String>,
}

impl From<&api::SubmitResponse> for Submitted {
    fn from(answer: &api::SubmitResponse) -> Submitted {
        Submitted { run: answer.run, repeated: answer.repeated, warnings: answer.warnings.clone() }
    }
}

/// The result of a cancellation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Cancellation {
    /// One entry for each id, in the order of the ids.
    pub canceled: Vec<Canceled>,
    /// The selected runs that are not the caller's own.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub other_owners: Vec<api::RunOwner>,
}

impl From<&api::CancelResponse> for Cancellation {
    fn from(answer: &api::CancelResponse) -> Cancellation {
        Cancellation {
            canceled: answer.canceled.iter().map(Canceled::from).collect(),
            other_owners: answer.other_owners.clone(),
        }
    }
}

/// The result of canceling what an id selects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Canceled {
    /// The id.
    #[schema(example = "812")]
    pub id: String,
    /// The number of elements that had not started and are now canceled.
    pub canceled: u64,
    /// The number of elements that are being stopped.
    pub stopping: u64,
    /// The number of elements that had already ended.
    pub already_ended: u64,
}

impl From<&api::Canceled> for Canceled {
    fn from(canceled: &api::Canceled) -> Canceled {
        Canceled {
            id: canceled.id.clone(),
            canceled: canceled.ended,
            stopping: canceled.stopping,
            already_ended: canceled.already_ended,
        }
    }
}

/// What was deleted from history, or would be deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Purged {
    /// The number of runs.
    pub runs: u64,
    /// The number of their elements.
    pub elements: u64,
    /// Their approximate size on disk, in bytes.
    pub bytes: u64,
    /// The number of matching runs that stay, because a retry of their parent would find them again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept: Option<u64>,
    /// Whether this was a dry run, which deletes nothing.
    pub dry_run: bool,
}

impl Purged {
    /// What was deleted, or would be with `dry_run`.
    pub fn new(purged: &api::PurgeResponse, dry_run: bool) -> Purged {
        let api::PurgeResponse { runs, elements, bytes, kept } = *purged;
        Purged { runs, elements, bytes, kept: (kept > 0).then_some(kept), dry_run }
    }
}

/// The version of the responding node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Version {
    /// The version of its binary.
    #[schema(example = "0.3.0")]
    pub version: String,
}

/// The output of `windlass version --json`: the versions of the client and of the node that it
/// would use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Versions {
    /// The client's version.
    #[schema(example = "0.3.0")]
    pub version: String,
    /// The highest level of the record format that the client supports.
    #[schema(example = 2)]
    pub level: u32,
    /// The node; `null` if no node responds.
    pub server: Option<ServerVersion>,
}

/// The version of a node, and its address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ServerVersion {
    /// The node's version.
    #[schema(example = "0.3.0")]
    pub version: String,
    /// The level of the record format that it writes. A binary with a lower level cannot read these
    /// records.
    #[schema(example = 2)]
    pub level: u32,
    /// The node's name.
    #[schema(example = "alpha")]
    pub node: String,
    /// The address at which the client reached it.
    #[schema(example = "127.0.0.1:7400")]
    pub address: String,
}
