//! `run --file`: runs the job of a job file without registering it.

use std::path::{Path, PathBuf};

use model::JobSpec;

use super::job::JobArgs;
use crate::failure::Failure;
use crate::job_file::{self, JobFile};
use crate::show::out;
use crate::user;

/// The job of the file, with these parameters and with what the flags add, and its directory.
pub(super) fn job(
    path: &Path,
    params: &[(String, String)],
    flags: &JobArgs,
) -> Result<(JobSpec, PathBuf), Failure> {
    let mut file = JobFile::read_to_submit(path, flags.secrets()?)?;
    let definition = file.take_definition();
    let has_schedules = !definition.schedules.is_empty();
    let moment = timetable::moment(&definition, system::now_ms());
    let mut job = definition
        .into_instance(params, moment)
        .map_err(|faults| job_file::failure(faults.iter().map(super::by_param)))?;
    flags.add_to(&mut job)?;
    (job.owner, job.actor, job.origin) = (user::name(), user::actor(), "cli".to_owned());
    let faults = job.faults();
    if !faults.is_empty() {
        return Err(job_file::failure(file.show(&faults).into_iter()));
    }
    if has_schedules {
        out::note("the job runs once; `windlass apply` registers it with its schedule");
    }
    Ok((job, file.directory))
}
