//! What a quota refuses outright, instead of letting it wait.

use model::{Amounts, JobSpec, Quota};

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
        shortage.or_else(|| too_high(quota, task.priority))
    })
}

fn too_high(quota: &Quota, priority: u32) -> Option<String> {
    let highest = quota.priority.filter(|highest| priority > *highest)?;
    Some(format!("a priority of at most {highest}, not {priority}; give a lower one"))
}
