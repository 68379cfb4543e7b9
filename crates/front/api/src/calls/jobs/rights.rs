//! What the caller may put into a job that it registers or starts.
//!
//! A schedule later acts without a caller, so everything that it will do is checked when its job is
//! applied. The job that an alert starts may change afterwards, so the machine checks that again.

use model::SecretRef;
use model::definition::AlertTarget;
use model::job::Fault;
use model::job::limits::FAULTS_MAX;
use node_services::query::jobs::FoundJob;
use node_services::{JobToApply, Refused, View};

use super::receivers::Receivers;
use crate::auth::caller::Caller;
use crate::calls::convert;

/// Gives each job its owner and its user, and checks what it refers to.
pub(super) fn authorize_jobs(
    caller: &Caller,
    view: &View,
    actor: &str,
    jobs: &mut [JobToApply],
) -> Result<(), Refused> {
    for JobToApply { definition, .. } in jobs.iter_mut() {
        let registered = view.state.jobs().get(&definition.id());
        let job = &mut definition.job;
        job.owner = match registered {
            // It keeps its owner if an operator changes it.
            Some(registered) => {
                caller.require_owner(&registered.owner, "change another user's job")?;
                // The owner's token may have chosen the user. A file that names none must not run
                // with more rights because somebody else applies it.
                if job.run_as.is_empty() && caller.owner_acting_as(actor) != *registered.owner {
                    job.run_as = registered.current().definition().job.run_as;
                }
                registered.owner.to_string()
            }
            None if job.owner.is_empty() => caller.owner_acting_as(actor),
            None => caller.resolve_owner(&job.owner),
        };
        convert::accept_job(caller, job)?;
        let of_schedules =
            definition.schedules.iter_mut().flat_map(|schedule| &mut schedule.alerts);
        of_schedules.for_each(|alert| alert.author = Default::default());
    }
    let mut faults = Vec::new();
    for at in 0..jobs.len() {
        let mut of_job =
            Receivers { caller, view, request: jobs }.of_definition(&jobs[at].definition)?;
        if let Some(field) = jobs[at].definition.job.graph.field_of_one_run() {
            let flag =
                if field == "after" { "after ID".to_owned() } else { field.replace('_', "-") };
            let problem = format!(
                "is for one run, not for a registered job; use `windlass run NAME --{flag}`"
            );
            of_job.push(Fault { field: field.to_owned(), problem });
        }
        match authorize_secrets(caller, view, jobs[at].definition.named_secrets()) {
            Err(Refused::InvalidJob(missing)) => of_job.extend(missing),
            other => other?,
        }
        faults.extend(
            of_job
                .into_iter()
                .map(|fault| Fault { field: format!("jobs[{at}].{}", fault.field), ..fault }),
        );
    }
    faults.truncate(FAULTS_MAX);
    if faults.is_empty() { Ok(()) } else { Err(Refused::InvalidJob(faults)) }
}

/// Checks that the caller may start a registered job with parameters of its choice.
pub(super) fn authorize_start(caller: &Caller, found: &FoundJob) -> Result<(), Refused> {
    let job = &found.definition.job;
    if job.tasks.iter().any(|task| !task.secrets.is_empty()) {
        caller.require_owner(&job.owner, "start another user's job that has secrets")?;
    }
    if job.alerts.iter().any(|alert| matches!(alert.target, AlertTarget::Job(_))) {
        caller.require_owner(&job.owner, "start another user's job whose alerts start jobs")?;
    }
    caller.require_run_as(&job.run_as, &format!("the job `{}`", found.id))
}

/// Checks that these secrets exist and that the caller may use them, and notes their owners.
pub(super) fn authorize_secrets(
    caller: &Caller,
    view: &View,
    secrets: Vec<(String, &mut SecretRef)>,
) -> Result<(), Refused> {
    let mut faults = Vec::new();
    for (field, wanted) in secrets {
        let name = &wanted.name;
        match view.state.secrets().get(name) {
            Some(secret) => {
                caller.require_owner(
                    &secret.owner,
                    &format!("use the secret `{name}` of another user"),
                )?;
                wanted.owner = secret.owner.clone();
            }
            None if faults.len() < FAULTS_MAX => {
                let problem =
                    format!("there is no secret `{name}`; `windlass secret set {name}` sets it");
                faults.push(Fault { field, problem });
            }
            None => {}
        }
    }
    if faults.is_empty() { Ok(()) } else { Err(Refused::InvalidJob(faults)) }
}
