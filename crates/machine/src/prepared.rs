//! Spares the node that has encoded a large job from decoding it again.
//!
//! This takes most of the work for such a job off the thread that applies batches. It never changes
//! a result: the run is used only for the very bytes that were made from its job.

use std::sync::Arc;

use bytes::Bytes;
use model::JobSpec;

use crate::run::Run;

/// A job as it is committed, and the run that applying it creates.
#[derive(Debug)]
pub struct PreparedJob {
    encoded: Bytes,
    run: Option<Run>,
}

impl PreparedJob {
    /// Encodes a job and makes its run.
    pub fn new(spec: &Arc<JobSpec>) -> PreparedJob {
        PreparedJob { encoded: proto::encode_job(spec), run: Run::new(spec.clone(), 0) }
    }

    /// The job for a submit.
    pub fn encoded(&self) -> &Bytes {
        &self.encoded
    }

    /// The run, if a submit with this job and these staged tasks is the one that was prepared.
    pub(crate) fn run_for(&self, job: &[u8], staged: Option<&[u8]>, now_ms: u64) -> Option<Run> {
        let run = self.run.as_ref()?;
        let is_same = match staged {
            Some(staged) => staged == self.encoded && job == proto::encode_head(&run.spec),
            None => job == self.encoded,
        };
        is_same.then(|| Run { submitted_ms: now_ms, ..run.clone() })
    }
}
