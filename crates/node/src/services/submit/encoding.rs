//! Checks and encodes a job; a large one on two threads.

use std::sync::Arc;

use bytes::Bytes;
use machine::PreparedJob;
use model::JobSpec;
use model::job::Fault;
use model::job::limits::TASKS_MAX;
use query::blocking::side_by_side;

/// From this many tasks on, a job is large.
const TASKS_LARGE_MIN: usize = 2_000;

/// A job for the journal.
pub(super) struct Encoded {
    pub(super) bytes: Bytes,
    /// Only for a large job.
    pub(super) prepared: Option<Arc<PreparedJob>>,
}

impl Encoded {
    pub(super) fn new(spec: &Arc<JobSpec>) -> Encoded {
        let prepared = is_large(spec).then(|| Arc::new(PreparedJob::new(spec)));
        let bytes = prepared.as_ref().map(|prepared| prepared.encoded().clone());
        Encoded { bytes: bytes.unwrap_or_else(|| proto::encode_job(spec)), prepared }
    }
}

/// The faults of a job, and its encoding.
pub(super) fn check_and_encode(spec: &Arc<JobSpec>) -> (Vec<Fault>, Encoded) {
    match is_large(spec) {
        true => side_by_side(|| spec.faults(), || Encoded::new(spec)),
        false => (spec.faults(), Encoded::new(spec)),
    }
}

fn is_large(spec: &JobSpec) -> bool {
    (TASKS_LARGE_MIN..=TASKS_MAX).contains(&spec.tasks.len())
}
