//! How a caller is narrowed.

use model::{JobId, Narrowing};

use crate::job;

impl From<&Narrowing> for job::Narrowing {
    fn from(Narrowing { jobs, is_only_jobs, is_own_details, person }: &Narrowing) -> Self {
        let jobs = jobs.iter().map(JobId::to_string).collect();
        job::Narrowing {
            jobs,
            is_only_jobs: *is_only_jobs,
            is_own_details: *is_own_details,
            person: person.clone(),
        }
    }
}

/// What is not the name of a job allows nothing.
impl From<job::Narrowing> for Narrowing {
    fn from(job::Narrowing { jobs, is_only_jobs, is_own_details, person }: job::Narrowing) -> Self {
        let jobs = jobs.iter().filter_map(|job| job.parse().ok()).collect();
        Narrowing { jobs, is_only_jobs, is_own_details, person }
    }
}
