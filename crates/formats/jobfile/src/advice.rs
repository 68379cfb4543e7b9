//! Finds what is often meant, and just as often a mistake. Unlike warnings, it is only for `plan`.

use model::JobSpec;
use model::job::Fault;

use crate::shell_code::ShellScript;

/// The cure is the same for all tasks.
const TASKS_MAX: usize = 3;

/// The first scripts of a valid job that go on after a command has failed.
pub fn advice(job: &JobSpec) -> Vec<Fault> {
    let problem = "continues after a command has failed, and only its last one decides whether \
         it succeeds; give the job `shell: bash -euo pipefail`, or begin with `set -e`, or with \
         `set +e` if that is meant";
    let tasks = job.tasks.iter().enumerate();
    let found = tasks
        .filter(|(_, task)| ShellScript::of(task).is_some_and(|it| it.goes_on_after_failure()));
    let fault = |(at, _)| Fault::new(&format!("{}.command", job.task_field(at)), problem);
    found.take(TASKS_MAX).map(fault).collect()
}
