//! The jobs that the benchmarks submit.

use model::{JobSpec, TaskSpec};

/// A job with one task.
pub(super) fn with_task(task: TaskSpec) -> JobSpec {
    JobSpec {
        namespace: "default".to_owned(),
        owner: "load".to_owned(),
        actor: "user:load".to_owned(),
        origin: "cli".to_owned(),
        tasks: vec![task],
        ..JobSpec::default()
    }
}
