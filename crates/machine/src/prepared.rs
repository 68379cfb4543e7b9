//! Spares the node that has encoded a large job from decoding it again.
//!
//! This takes most of the work for such a job off the thread that applies batches. It never changes
//! a result: the run is used only for the very bytes that were made from its job.

use std::sync::Arc;

use bytes::Bytes;
use model::{JobSpec, Topology};

use crate::run::Run;

/// The run that applying a graph creates.
#[derive(Debug)]
pub struct PreparedRun(Run);

impl PreparedRun {
    /// Makes the run of a job with these edges; `None` if it cannot run.
    pub fn new(spec: &Arc<JobSpec>, topology: Topology) -> Option<PreparedRun> {
        Run::with_topology(spec.clone(), Some(topology), 0).map(PreparedRun)
    }
}

/// A job as it is committed, and the run that applying it creates.
#[derive(Debug)]
pub struct PreparedJob {
    encoded: Bytes,
    run: Run,
}

impl PreparedJob {
    /// `encoded` must be the encoding of the job of the run.
    pub fn new(PreparedRun(run): PreparedRun, encoded: Bytes) -> PreparedJob {
        debug_assert_eq!(proto::encode_job(&run.spec), encoded);
        PreparedJob { encoded, run }
    }

    /// The run, if a submit with this job and these staged tasks is the one that was prepared.
    pub(crate) fn run_for(&self, job: &[u8], staged: Option<&[u8]>, now_ms: u64) -> Option<Run> {
        let is_same = match staged {
            Some(staged) => staged == self.encoded && job == proto::encode_head(&self.run.spec),
            None => job == self.encoded,
        };
        is_same.then(|| Run { submitted_ms: now_ms, ..self.run.clone() })
    }
}
