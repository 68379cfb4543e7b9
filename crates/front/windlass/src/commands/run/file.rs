//! `run --file`: runs the job of a job file without registering it.

use std::path::{Path, PathBuf};

use model::definition::Inheritance;
use model::job::graph::Topology;
use model::{JobDefinition, JobSpec, RangeSet, Secret};

use crate::failure::Failure;
use crate::job_file::{self, JobFile};
use crate::show::out;
use crate::user;

/// A run that a file repeats.
#[derive(Clone, Copy)]
pub(crate) struct OldRun<'a> {
    pub(crate) job: &'a JobSpec,
    /// The version of the registered job that it was made from, if that is known.
    pub(crate) definition: Option<&'a JobDefinition>,
}

/// The job of the file, with these parameters and with what the flags add, and its directory.
/// If it repeats an `old` run, the other parameters are those of that, but for changed defaults.
pub(crate) fn job(
    path: &Path,
    old: Option<OldRun<'_>>,
    params: &[(String, String)],
    secrets: Vec<Secret>,
    add_flags: impl FnOnce(&mut JobSpec) -> Result<(), Failure>,
) -> Result<(JobSpec, PathBuf), Failure> {
    let inherited = std::env::var(task_variables::INHERITANCE).ok();
    let inherited = inherited.as_deref().and_then(Inheritance::decode).unwrap_or_default();
    let mut file = JobFile::read_to_submit(path, secrets, inherited.variables.clone())?;
    let definition = file.take_definition();
    definition.require_no_period().map_err(|refusal| Failure::usage(refusal.to_string()))?;
    let has_schedules = !definition.schedules.is_empty();
    let mut if_new = definition.faults_if_new();
    let tolerated = old.map(|old| old.job.faults_if_new()).unwrap_or_default();
    if_new.retain(|fault| !tolerated.contains(fault));
    let moment = inherited.tick.unwrap_or_else(|| timetable::moment(&definition, system::now_ms()));

    let repeated = old.map(|old| definition.params_to_repeat(old.job, old.definition, params));
    repeated.iter().flat_map(|repeated| &repeated.notes).for_each(out::note);
    let given = repeated.as_ref().map_or(params, |repeated| repeated.values.as_slice());
    let all = inherited.params(&definition, given);

    let mut job = definition
        .into_instance(&all, moment)
        .map_err(|faults| job_file::failure(faults.iter().map(super::by_param)))?;
    add_flags(&mut job)?;
    job.owner = user::name();
    job.actor = user::actor();
    job.origin = "cli".to_owned();

    let faults = [job.faults(), if_new].concat();
    if !faults.is_empty() {
        return Err(job_file::failure(file.show(&faults).into_iter()));
    }
    if has_schedules && old.is_none() {
        out::note("the job runs once; `windlass apply` registers it with its schedule");
    }
    Ok((job, file.directory))
}

/// Removes all tasks of a valid job but those with these names and what they need. Without names, it keeps all.
pub(super) fn keep_only(job: &mut JobSpec, names: &[String]) -> Result<(), Failure> {
    let Some(Ok(topology)) = names.first().map(|_| Topology::new(job)) else { return Ok(()) };
    let main = &job.tasks[..job.main_tasks()];
    let mut kept = RangeSet::new();
    for name in names {
        let Some(at) = main.iter().position(|task| task.name == *name) else {
            let some =
                Vec::from_iter(main.iter().take(20).map(|task| task.name.as_str())).join(", ");
            let hint = format!("it has {some}{}", if main.len() > 20 { " and others" } else { "" });
            return Err(Failure::usage(format!(
                "--only: `{name}` is not in the `tasks` of the job"
            ))
            .hint(hint));
        };
        for range in topology.with_ancestors(at as u32).ranges() {
            kept.insert_range(range);
        }
    }
    if main.len() < job.tasks.len() {
        out::note("`--only` leaves out the tasks of `finally` too");
    }
    let tasks = std::mem::take(&mut job.tasks).into_iter().zip(0..);
    job.tasks = tasks.filter(|(_, at)| kept.contains(*at)).map(|(task, _)| task).collect();
    Ok(())
}
