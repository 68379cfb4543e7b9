//! Responses to requests that change something.

use proto::api;
use serde::Serialize;
use utoipa::ToSchema;

/// What was deleted from history, or would be deleted.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Purged {
    /// The number of runs.
    pub runs: u64,
    /// The number of their elements.
    pub elements: u64,
    /// Their approximate size on disk, in bytes.
    pub bytes: u64,
    /// The number of matching runs that stay, because they are still needed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept: Option<u64>,
    /// The latest 100 of those. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub spared: Vec<crate::SparedRun>,
    /// Whether this was a dry run, which deletes nothing.
    pub dry_run: bool,
}

impl Purged {
    /// What was deleted, or would be with `dry_run`.
    pub fn new(purged: &api::PurgeResponse, dry_run: bool) -> Purged {
        let api::PurgeResponse { runs, elements, bytes, kept, ref spared } = *purged;
        let spared = spared.iter().map(Into::into).collect();
        Purged { runs, elements, bytes, kept: (kept > 0).then_some(kept), spared, dry_run }
    }
}

/// The version of the responding node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Version {
    /// The version of its binary.
    #[schema(example = "0.4.0")]
    pub version: String,
}

/// The output of `windlass version --json`: the versions of the client and of the node that it
/// would use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Versions {
    /// The client's version.
    #[schema(example = "0.4.0")]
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
    #[schema(example = "0.4.0")]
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
