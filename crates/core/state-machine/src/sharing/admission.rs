//! Checks a new run against its owner's quota, and applies the quota's timeout and memory limits.
//!
//! A task's resources are compared with the whole quota, not with the part that is unused now. If
//! the owner's other runs are using the quota, the new run is accepted and waits in the queue.

use std::sync::Arc;

use model::job::Limits;
use model::quota::Limited;
use model::{JobSpec, Quota, TaskSpec, level};

use super::Sharing;

impl Sharing {
    /// Checks a new run of `job` against its owner's quota. Returns an error message if the quota
    /// rejects the run. `runs` is the number of the owner's unfinished runs.
    pub fn refuses(&self, job: &JobSpec, runs: u64) -> Option<String> {
        let quota = self.quota(&job.owner)?;
        let why = match quota.runs.filter(|most| runs >= *most) {
            Some(0) => "no runs".to_owned(),
            Some(most) => {
                format!(
                    "{most} queued or running run(s), and there are {runs}; wait for one, or cancel it"
                )
            }
            None => task_violation(&quota, job)?,
        };
        Some(format!("the quota of `{}` allows {why}", job.owner))
    }

    /// Returns the longest timeout that the owner's quota allows, which is also the default timeout.
    pub fn max_time_ms(&self, owner: &str) -> Option<u64> {
        self.quota(owner)?.max_time_ms.filter(|ms| *ms != Quota::NO_LIMIT)
    }

    /// Sets the quota's default timeout on each task that has none. Returns whether the job changed.
    pub(crate) fn limit_time(&self, job: &mut Arc<JobSpec>, level: u32) -> bool {
        let Some(timeout_ms) = self.max_time_ms(&job.owner) else { return false };
        let needs_timeout = |task: &TaskSpec| task.timeout_ms == 0 && !task.is_gate();
        if !job.tasks.iter().any(needs_timeout) {
            return false;
        }

        for task in &mut Arc::make_mut(job).tasks {
            if needs_timeout(task) {
                task.timeout_ms = timeout_ms;
                task.has_default_timeout = level >= level::TIMEOUTS_OF_RERUNS;
            }
        }
        true
    }

    /// Returns the job with each request of memory as a limit, if the owner's quota binds memory.
    pub fn with_bound_memory(&self, job: &JobSpec) -> Option<JobSpec> {
        if self.quota(&job.owner)?.binds_memory != Some(true) {
            return None;
        }

        let mut job = job.clone();
        for task in &mut job.tasks {
            if !task.is_gate() && task.resources.memory_bytes > 0 {
                task.limits.memory_bytes = task.resources.memory_bytes;
            }
        }
        Some(job)
    }

    /// Checks `priority` against the owner's quota. Returns an error message if it is too high.
    pub(crate) fn refuses_priority(&self, owner: &str, priority: u32) -> Option<String> {
        let why = priority_violation(&*self.quota(owner)?, priority)?;
        Some(format!("the quota of `{owner}` allows {why}"))
    }
}

/// Describes the first limit of `quota` that a task of `job` exceeds. The caller puts this text
/// after "the quota of … allows" in an error message.
fn task_violation(quota: &Quota, job: &JobSpec) -> Option<String> {
    job.tasks.iter().filter(|task| !task.is_gate()).find_map(|task| {
        resource_violation(quota, task)
            .or_else(|| priority_violation(quota, task.priority))
            .or_else(|| memory_violation(quota, task))
            .or_else(|| time_violation(quota, task))
    })
}

fn resource_violation(quota: &Quota, task: &TaskSpec) -> Option<String> {
    let shortage = quota.check_alone(&task.amounts(), task.at_once()).err()?;

    let limit = shortage.resource.describe(shortage.limit);
    if shortage.resource == Limited::Tasks && shortage.limit == 0 {
        return Some(format!("{limit}; an operator can raise it with `windlass quota set`"));
    }
    let wanted = shortage.resource.describe(shortage.wanted);
    Some(format!("{limit}, and the task `{}` needs {wanted} at once; ask for less", task.name))
}

fn memory_violation(quota: &Quota, task: &TaskSpec) -> Option<String> {
    if quota.binds_memory != Some(true) || task.resources.memory_bytes >= Limits::MEMORY_BYTES_MIN {
        return None;
    }
    Some(format!(
        "only the memory that a task requests; request at least {} for the task `{}`, with `{}`",
        model::text::size(Limits::MEMORY_BYTES_MIN),
        task.name,
        if task.process.slurm.is_some() { "--mem" } else { "--memory" }
    ))
}

fn priority_violation(quota: &Quota, priority: u32) -> Option<String> {
    let highest = quota.priority.filter(|highest| priority > *highest)?;
    Some(format!("a priority of at most {highest}, not {priority}; give a lower one"))
}

fn time_violation(quota: &Quota, task: &TaskSpec) -> Option<String> {
    let grace_ms_max = (quota.max_time_ms? / 10).max(TaskSpec::GRACE_MS_DEFAULT);
    if task.grace_ms > grace_ms_max {
        let [longest, wanted] = [grace_ms_max, task.grace_ms].map(model::text::duration_ms);
        return Some(format!(
            "a grace period of at most {longest}, not {wanted}; give a shorter one"
        ));
    }

    let longest = quota.max_time_ms.filter(|longest| task.timeout_ms > *longest)?;
    let [longest, wanted] = [longest, task.timeout_ms].map(model::text::duration_ms);
    Some(format!("a timeout of at most {longest}, not {wanted}; give a shorter one"))
}
