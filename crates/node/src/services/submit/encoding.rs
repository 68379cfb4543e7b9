//! Checks and encodes a job; a large one on two threads.

use std::sync::Arc;

use bytes::Bytes;
use machine::{PreparedJob, PreparedRun};
use model::job::Fault;
use model::job::limits::{FAULTS_MAX, TASKS_MAX};
use model::{JobSpec, Topology};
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
        let run = is_large(spec).then(|| PreparedRun::new(spec, Topology::new(spec).ok()?));
        Encoded::with_run(proto::encode_job(spec), run.flatten())
    }

    fn with_run(bytes: Bytes, run: Option<PreparedRun>) -> Encoded {
        let prepared = run.map(|run| Arc::new(PreparedJob::new(run, bytes.clone())));
        Encoded { bytes, prepared }
    }
}

/// The faults of a job, the record level that it needs, and its encoding.
pub(super) fn check_and_encode(spec: &Arc<JobSpec>) -> (Vec<Fault>, u32, Encoded) {
    if !is_large(spec) {
        return (spec.faults(), spec.level(), Encoded::new(spec));
    }
    let values = || (spec.faults_of_values(), spec.level(), proto::encode_job(spec));
    let graph = || {
        let (faults, topology) = spec.faults_between_tasks();
        (faults, topology.and_then(|topology| PreparedRun::new(spec, topology)))
    };
    let ((faults, level, bytes), (more, run)) = side_by_side(values, graph);
    let faults = faults.into_iter().chain(more).take(FAULTS_MAX).collect();
    (faults, level, Encoded::with_run(bytes, run))
}

fn is_large(spec: &JobSpec) -> bool {
    (TASKS_LARGE_MIN..=TASKS_MAX).contains(&spec.tasks.len())
}

#[cfg(test)]
mod tests {
    use model::TaskSpec;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_large_job_has_the_faults_that_one_thread_would_find() {
        let task = |at| TaskSpec { name: format!("t{at}"), ..TaskSpec::new(vec!["true".into()]) };
        let tasks = (0..TASKS_LARGE_MIN).map(task).collect();
        let mut spec =
            Arc::new(JobSpec { namespace: "default".into(), tasks, ..JobSpec::default() });
        let (faults, level, encoded) = check_and_encode(&spec);
        assert_eq!(level, spec.level());
        assert_eq!((faults, encoded.bytes), (Vec::new(), proto::encode_job(&spec)));
        assert!(encoded.prepared.is_some());

        let tasks = &mut Arc::make_mut(&mut spec).tasks;
        tasks[..60].iter_mut().for_each(|task| task.priority = 101);
        tasks[..60].iter_mut().for_each(|task| task.graph.needs = vec!["unknown"].into());
        assert_eq!(check_and_encode(&spec).0, spec.faults());
        assert_eq!(spec.faults().len(), FAULTS_MAX);
    }
}
