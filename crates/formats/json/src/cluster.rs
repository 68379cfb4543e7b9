//! The snapshot of a cluster, in a file.

use serde::Serialize;
use utoipa::ToSchema;

/// The contents of a cluster snapshot, all of which was read and verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ClusterSnapshot {
    /// The id of the cluster.
    pub cluster_id: String,
    /// Its incarnation. Restoring the snapshot results in a higher one.
    #[schema(example = 1)]
    pub incarnation: u16,
    /// The index of the last journal entry that it includes.
    pub index: u64,
    /// When it was taken.
    #[schema(example = "2026-07-05T12:34:56.789Z")]
    pub taken_at: String,
    /// The version of the node that took it.
    #[schema(example = "0.4.0")]
    pub version: String,
    /// The level of the record format that is needed to read it.
    #[schema(example = 5)]
    pub level: u32,
    /// The number of runs that had not ended.
    pub runs: u64,
    /// The number of nodes.
    pub nodes: u64,
    /// The number of API tokens.
    pub tokens: u64,
    /// The number of item lists that its runs use.
    pub lists: u64,
    /// The hashes of item lists that its runs need, but that the node did not have.
    pub lists_missing: Vec<String>,
    /// The size of its uploads and artifacts in bytes; omitted if it has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file_bytes: Option<u64>,
    /// The registered jobs that need files which it does not have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub jobs_without_files: Vec<String>,
    /// The unfinished runs that need files which it does not have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub runs_without_files: Vec<u64>,
    /// Its size in bytes.
    pub bytes: u64,
}
