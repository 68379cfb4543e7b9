//! Decodes fields that occur in several kinds of items.

use std::sync::Arc;

use model::{NodeId, RunId};

use crate::run::Run;

/// The result of reading an item, with a description of what is wrong.
pub(super) type ItemResult = Result<(), String>;

/// A new run of a job, if that has the properties that the state machine relies on.
pub(super) fn run(id: RunId, job: &[u8], submitted_ms: u64) -> Result<Run, String> {
    let spec = proto::decode_job(job).map_err(|error| format!("run {id}: {error}"))?;
    Run::new(Arc::new(spec), submitted_ms)
        .ok_or_else(|| format!("run {id} has no tasks, one without elements, or an invalid graph"))
}

pub(super) fn node_id(bytes: &[u8]) -> Result<NodeId, String> {
    NodeId::from_bytes(bytes).ok_or_else(|| "a node id is invalid".to_owned())
}
