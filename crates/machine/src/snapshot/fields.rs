//! Decodes fields that occur in several kinds of items.

use model::{JobSpec, NodeId, RunId};

/// The result of reading an item, with a description of what is wrong.
pub(super) type ItemResult = Result<(), String>;

/// Decodes a job and checks the properties that the state machine relies on.
pub(super) fn job(run: RunId, job: proto::job::Job) -> Result<JobSpec, String> {
    let spec = JobSpec::try_from(job).map_err(|error| format!("run {run}: {error}"))?;
    match spec.has_elements() {
        true => Ok(spec),
        false => Err(format!("run {run} has no tasks, or one without elements")),
    }
}

pub(super) fn node_id(bytes: &[u8]) -> Result<NodeId, String> {
    NodeId::from_bytes(bytes).ok_or_else(|| "a node id is invalid".to_owned())
}
