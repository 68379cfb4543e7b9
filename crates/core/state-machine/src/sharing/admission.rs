//! What a quota refuses outright, instead of letting it wait, and the timeout that it gives.

use std::sync::Arc;

use model::{Amounts, JobSpec, Quota, TaskSpec};

use super::Sharing;

impl Sharing {
    /// Why the quota of its owner, who has `runs` unfinished ones, does not allow a new run.
    pub fn refuses(&self, job: &JobSpec, runs: u64) -> Option<String> {
        let quota = self.quota(&job.owner)?;
        let why = match quota.runs.filter(|most| runs >= *most) {
            Some(0) => "no runs".to_owned(),
            Some(most) => {
                format!(
                    "{most} queued or running run(s), and there are {runs}; wait for one, or cancel it"
                )
            }
            None => too_much(&quota, job)?,
        };
        Some(format!("the quota of `{}` allows {why}", job.owner))
    }

    /// The timeout that a task of this owner gets if it has none.
    pub fn max_time_ms(&self, owner: &str) -> Option<u64> {
        self.quota(owner)?.max_time_ms.filter(|ms| *ms != Quota::NO_LIMIT)
    }

    /// Gives that timeout to the tasks of a new run; returns whether any has got it.
    pub(crate) fn limit_time(&self, job: &mut Arc<JobSpec>) -> bool {
        let lacks = |task: &TaskSpec| task.timeout_ms == 0 && !task.is_gate();
        let Some(ms) = self.max_time_ms(&job.owner).filter(|_| job.tasks.iter().any(lacks)) else {
            return false;
        };
        Arc::make_mut(job)
            .tasks
            .iter_mut()
            .filter(|task| lacks(task))
            .for_each(|task| task.timeout_ms = ms);
        true
    }

    /// Why the quota of an owner does not allow a priority.
    pub(crate) fn refuses_priority(&self, owner: &str, priority: u32) -> Option<String> {
        let why = too_high(&*self.quota(owner)?, priority)?;
        Some(format!("the quota of `{owner}` allows {why}"))
    }
}

fn too_much(quota: &Quota, job: &JobSpec) -> Option<String> {
    job.tasks.iter().filter(|task| !task.is_gate()).find_map(|task| {
        let wanted = task.amounts().times(task.at_once());
        let shortage = quota.fit_count(&Amounts::default(), &wanted).err().map(|shortage| {
            let [limit, wanted] =
                [shortage.limit, shortage.wanted].map(|amount| shortage.resource.describe(amount));
            format!("{limit}, and the task `{}` needs {wanted} at once; ask for less", task.name)
        });
        shortage.or_else(|| too_high(quota, task.priority)).or_else(|| too_long(quota, task))
    })
}

fn too_high(quota: &Quota, priority: u32) -> Option<String> {
    let highest = quota.priority.filter(|highest| priority > *highest)?;
    Some(format!("a priority of at most {highest}, not {priority}; give a lower one"))
}

fn too_long(quota: &Quota, task: &TaskSpec) -> Option<String> {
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
