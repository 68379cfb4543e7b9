//! A held run that has never started, stored as its encoded job.
//!
//! Such runs can wait in their hundreds of thousands, and a decoded one takes about ten times the memory. Whether a
//! run is stored like this must never affect a decision, so it is only if exactly the same run can be made again.

use std::sync::{Arc, OnceLock};

use model::Cause;

use crate::run::Run;

/// Larger jobs stay decoded, because they would be encoded again after each change.
const TASKS_MAX: usize = 8;

/// All that a held run consists of, if nothing else has happened to it.
pub(crate) struct HeldRun {
    job: Box<[u8]>,
    submitted_ms: u64,
    because: Arc<Cause>,
    /// For a graph, since when all of its elements are queued.
    begun_ms: Option<u64>,
    /// The run, once somebody has borrowed it.
    borrowed: OnceLock<Box<Run>>,
}

impl HeldRun {
    /// Encodes a run. Returns `None` if it is not held, or has any other state.
    pub(crate) fn of(run: &Run) -> Option<HeldRun> {
        let because = run.held.clone()?;
        // The runs that wait for others are searched whenever somebody asks what a failure would cause.
        if run.started_us > 0 || run.tasks.len() > TASKS_MAX || !run.spec.graph.after.is_empty() {
            return None;
        }

        let held = HeldRun {
            job: proto::encode_job(&run.spec)[..].into(),
            submitted_ms: run.submitted_ms,
            because,
            begun_ms: run.graph.as_ref().and_then(|graph| graph.begun_ms),
            borrowed: OnceLock::new(),
        };
        (held.try_decode()? == *run).then_some(held)
    }

    /// Decodes the run, and does not keep it.
    pub(crate) fn decode(&self) -> Run {
        self.try_decode().expect("the run was decoded when it was stored")
    }

    /// Decodes the run, and keeps it until it changes.
    pub(crate) fn as_run(&self) -> &Run {
        self.borrowed.get_or_init(|| Box::new(self.decode()))
    }

    /// Whether the decoded run is in memory too.
    pub(crate) fn is_decoded(&self) -> bool {
        self.borrowed.get().is_some()
    }

    fn try_decode(&self) -> Option<Run> {
        let spec = proto::decode_job(&self.job).ok()?;
        let mut run = Run::new(Arc::new(spec), self.submitted_ms)?;
        run.held = Some(self.because.clone());

        if self.begun_ms.is_some() {
            run.graph.as_mut()?.begun_ms = self.begun_ms;
            for position in 0..run.tasks.len() {
                let task = &mut run.tasks[position];
                task.queued = std::mem::take(&mut task.blocked);
                task.ready_ms = self.begun_ms;
            }
        }
        Some(run)
    }
}
