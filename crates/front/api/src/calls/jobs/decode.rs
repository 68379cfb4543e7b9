//! Decodes the jobs of an `apply`, unless there are too many of them or of their tasks.

use model::JobDefinition;
use model::definition::limits::{BYTES_MAX, TOO_LARGE};
use model::job::limits::TASKS_MAX;
use node_services::{JobToApply, Refused};
use proto::api::JobToRegister;

use crate::calls::convert;
use crate::reply::refusal::invalid;

/// The maximum number of jobs in one request.
const JOBS_MAX: usize = 1_000;

pub(super) fn jobs(sent: Vec<JobToRegister>) -> Result<Vec<JobToApply>, Refused> {
    if !(1..=JOBS_MAX).contains(&sent.len()) {
        return Err(invalid(format!("jobs: {} given, 1 to {JOBS_MAX} are allowed", sent.len())));
    }
    // A task can be two bytes in the request, and is hundreds once it is decoded.
    let counts = sent.iter().flat_map(|job| &job.definition).map(|job| proto::count_tasks(job));
    let tasks = counts.sum::<Result<usize, _>>().map_err(invalid)?;
    if tasks > TASKS_MAX {
        return Err(invalid(format!(
            "jobs: {tasks} tasks together, at most {TASKS_MAX} are allowed; apply fewer at once"
        )));
    }
    let decode = |JobToRegister { definition, if_version }| {
        let definition = convert::definition(&definition.unwrap_or_default()).map_err(invalid)?;
        Ok(JobToApply { definition, if_version })
    };
    let jobs: Vec<_> = sent.into_iter().map(decode).collect::<Result<_, Refused>>()?;
    check_size(jobs.iter().map(|job| &job.definition)).map(|()| jobs)
}

/// Refuses jobs that are too large to be registered, before they are copied.
pub(crate) fn check_size<'a>(
    definitions: impl IntoIterator<Item = &'a JobDefinition>,
) -> Result<(), Refused> {
    let sizes = definitions.into_iter().map(|definition| proto::encoded_job_len(&definition.job));
    if sizes.sum::<usize>() > BYTES_MAX { Err(invalid(TOO_LARGE)) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use proto::job;

    use super::*;

    fn with_tasks(count: usize) -> JobToRegister {
        let task = job::Task { name: "t".to_owned(), ..Default::default() };
        let job = job::Job { tasks: vec![task], ..Default::default() };
        let one = job::Definition { job: Some(job), ..Default::default() }.encode_to_vec();
        JobToRegister { definition: Some(one.repeat(count)), if_version: None }
    }

    #[test]
    fn the_tasks_of_all_jobs_count_towards_one_limit() {
        let few = jobs(vec![with_tasks(2), with_tasks(3)]).unwrap();
        assert_eq!(Vec::from_iter(few.iter().map(|job| job.definition.job.tasks.len())), [2, 3]);

        let Err(refused) = jobs(vec![with_tasks(TASKS_MAX), with_tasks(1)]) else { panic!() };
        assert!(refused.to_string().contains("200001 tasks together"), "{refused}");
    }
}
