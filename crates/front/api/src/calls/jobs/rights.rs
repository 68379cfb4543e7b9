//! What the caller may put into a job that it registers or starts.
//!
//! A schedule later acts without a caller, so everything that it will do is checked when its job is
//! applied. The job that an alert starts may change afterwards, so the machine checks that again.

use model::definition::AlertTarget;
use model::job::limits::{FAULTS_MAX, NAMED_NODES_MAX};
use model::job::{Aim, Fault};
use model::{Hinted, JobDefinition, JobSpec, Moment, Narrowing, Role, SecretRef, Sight};
use node_services::query::jobs::FoundJob;
use node_services::{JobToApply, Refused, View};
use proto::api::RegisteredRun;

use super::receivers::Receivers;
use crate::auth::caller::{Caller, other_name};
use crate::calls::convert;

/// What a request says about all of its jobs.
#[derive(Clone, Copy)]
pub(super) struct Applying<'a> {
    pub(super) actor: &'a str,
    /// Another owner whose jobs it means to replace; empty for none.
    pub(super) named_owner: &'a str,
    /// Empty for none.
    pub(super) source: &'a str,
}

/// Gives each job its owner and its user, and checks what it refers to.
pub(super) fn authorize_jobs(
    caller: &Caller,
    view: &View,
    applying: Applying<'_>,
    jobs: &mut [JobToApply],
) -> Result<(), Refused> {
    let granted = view.state.granted_jobs();
    for JobToApply { definition, .. } in jobs.iter_mut() {
        assign_owner_and_user(caller, view, applying, definition)?;
        let id = definition.id();
        if granted.contains(id.as_str()) && view.state.jobs().get(&id).is_none() {
            require_meant_grants(caller, view, applying, definition)?;
        }
        for alert in definition.schedules.iter_mut().flat_map(|schedule| &mut schedule.alerts) {
            alert.author = Default::default();
        }
    }

    let mut faults = Vec::new();
    for at in 0..jobs.len() {
        let mut of_job =
            Receivers { caller, view, request: jobs }.of_definition(&jobs[at].definition)?;
        of_job.extend(single_run_fault(&jobs[at].definition.job));
        match authorize_secrets(caller, view, jobs[at].definition.named_secrets()) {
            Err(Refused::InvalidJob(missing)) => of_job.extend(missing),
            other => other?,
        }
        for fault in of_job {
            faults.push(Fault { field: format!("jobs[{at}].{}", fault.field), ..fault });
        }
    }

    faults.truncate(FAULTS_MAX);
    if faults.is_empty() { Ok(()) } else { Err(Refused::InvalidJob(faults)) }
}

fn assign_owner_and_user(
    caller: &Caller,
    view: &View,
    applying: Applying<'_>,
    definition: &mut JobDefinition,
) -> Result<(), Refused> {
    let Applying { actor, named_owner, source } = applying;
    let registered = view.state.jobs().get(&definition.id());
    let job = &mut definition.job;
    job.owner = if job.owner.is_empty() {
        caller.owner_acting_as(actor)
    } else {
        caller.resolve_owner(&job.owner)
    };
    let Some(registered) = registered else { return convert::accept_job(caller, job) };

    let owner = registered.owner.to_string();
    caller.require_own_name("job", &job.name, &owner, rename_hint)?;
    // An operator may not know that the name is taken, and its owner would read and control the new job.
    let is_meant = job.owner == owner
        || named_owner == owner
        || (!source.is_empty() && registered.current().definition().source == source);
    if !is_meant {
        return Err(Refused::Conflict(Hinted::new(
            format!("the name `{}` is taken by a job of another user, `{owner}`", job.name),
            format!(
                "{}; to replace theirs, use `windlass apply --owner {owner}`",
                rename_hint(&other_name(&job.name, &job.owner))
            ),
        )));
    }

    // The owner's token may have chosen the user. A file that names none must not run
    // with more rights because somebody else applies it.
    if job.run_as.is_empty() && caller.owner_acting_as(actor) != owner {
        job.run_as = registered.current().definition().job.run_as;
    }
    // A job keeps its owner if an operator changes it.
    job.owner = owner;
    convert::accept_job(caller, job)
}

/// Refuses a new job whose name a token or a rule has, unless these are meant for it: their holders could start it
/// with its user and its secrets.
fn require_meant_grants(
    caller: &Caller,
    view: &View,
    applying: Applying<'_>,
    definition: &JobDefinition,
) -> Result<(), Refused> {
    let id = definition.id();
    let job = &definition.job;
    let former = view.state.access().former_owner(&id);
    let is_meant = match former {
        Some(owner) => {
            job.owner == owner || (caller.may_change_all() && applying.named_owner == owner)
        }
        // An admin can set a rule ahead of its job.
        None => caller.role >= Role::Admin,
    };
    if is_meant {
        return Ok(());
    }

    let mut hint = format!(
        "{}; or have an admin remove what `windlass token ls` and `windlass access ls` show for it, and grant it again once the job is registered",
        rename_hint(&other_name(&job.name, &job.owner))
    );
    if let Some(owner) = former
        && caller.may_change_all()
    {
        hint.push_str(&format!("; to let them start yours, use `windlass apply --owner {owner}`"));
    }
    Err(Refused::Conflict(Hinted::new(
        format!(
            "the name `{id}` is reserved by a token or a rule with `--job {id}`, whose holders could start your job and read its output"
        ),
        hint,
    )))
}

fn rename_hint(other: &str) -> String {
    format!(
        "give yours another name, with `--prefix` for a crontab, or else `--name {other}` or `name: {other}` in its file"
    )
}

/// The fault of a registered job that sets a field which only a single run may have.
fn single_run_fault(job: &JobSpec) -> Option<Fault> {
    let field = job.graph.field_of_one_run()?;
    let flag = match field {
        "after" => "after ID",
        "not_before" | "start_delay" => "not-before",
        other => other,
    };
    let problem =
        format!("is for one run, not for a registered job; use `windlass run NAME --{flag}`");
    Some(Fault { field: field.to_owned(), problem })
}

/// Denies callers who may start only the jobs that they are given.
pub(super) fn require_own_rights(caller: &Caller) -> Result<(), Refused> {
    if caller.narrowing.is_only_jobs {
        return Err(caller.only_its_jobs());
    }
    caller.require_submitter_or_task("submit a job")
}

/// Whether the caller starts this job with the rights of its author, and not with their own.
pub(super) fn starts_as_it_is(caller: &Caller, found: &FoundJob) -> bool {
    caller.narrowing.jobs.contains(&found.id)
        && !(caller.may_change(&found.job.owner) && caller.owner == *found.job.owner)
}

/// The current version of a job with these parameters, its user and its secrets.
pub(super) fn instance_as_it_is(
    caller: &Caller,
    view: &View,
    found: &FoundJob,
    request: &RegisteredRun,
    params: &[(String, String)],
    moment: Moment,
) -> Result<JobSpec, Refused> {
    let id = &found.id;
    let who = caller.who();
    if found.version.number != found.job.current().number {
        return Err(Refused::forbidden(format!(
            "{who} may start only the current version of `{id}`"
        )));
    }

    let has_options = !request.alerts.is_empty()
        || !request.after.is_empty()
        || request.starts_held
        || request.not_before_ms > 0
        || request.start_delay_ms > 0;
    if has_options {
        return Err(Refused::Forbidden(Hinted::new(
            format!("{who} may start `{id}` only now and as it is"),
            "give it nothing but parameters and nodes",
        )));
    }
    if !view.state.is_authorized(&found.version) {
        return Err(Refused::Conflict(Hinted::new(
            format!("the user who applied `{id}` no longer has permission to run it"),
            format!("ask its owner `{}` to apply it again", found.job.owner),
        )));
    }

    let mut job = found.definition.instantiate(params, moment).map_err(Refused::InvalidJob)?;
    job.set_alert_author(&found.version.alert_author(&found.job.owner));
    job.narrowing = Narrowing { is_only_jobs: true, ..caller.narrowing.clone() }.into();
    Ok(job)
}

/// Aims a run of a registered job at nodes on which the job could run anyway.
pub(crate) fn aim(
    caller: &Caller,
    view: &View,
    job: &mut JobSpec,
    aim: &Aim,
) -> Result<(), Refused> {
    if aim.allow_drained {
        caller.require_role(Role::Operator, "run a job on a drained node")?;
    }
    if aim.nodes.len() > NAMED_NODES_MAX {
        return Err(Refused::invalid("nodes: has more than 1,024 entries"));
    }
    for name in &aim.nodes {
        view.state.check_aim(job, name).map_err(|why| {
            Refused::Invalid(Hinted::new(
                format!("`{}` cannot be aimed at that node: {why}", job.name),
                "`windlass node ls` lists the nodes, and `windlass job show` those of the job",
            ))
        })?;
    }
    job.aim(aim);
    Ok(())
}

/// Checks that the caller may start a registered job with parameters of its choice.
pub(super) fn authorize_start(caller: &Caller, found: &FoundJob) -> Result<(), Refused> {
    require_own_rights(caller)?;
    let job = &found.definition.job;
    // Its run would be the caller's own, and show them all of it.
    if caller.observer().of_job(&job.owner, &found.id) < Sight::Details {
        return Err(Refused::Forbidden(Hinted::new(
            format!(
                "`{}` is another owner's job, and {} sees only the details of its own",
                found.id,
                caller.who()
            ),
            format!("ask an admin for `--job {}`", found.id),
        )));
    }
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
                caller.require_own_secret(name, &secret.owner)?;
                wanted.owner = secret.owner.clone();
            }
            None if faults.len() < FAULTS_MAX => {
                let mut problem =
                    format!("there is no secret `{name}`; `windlass secret set {name}` sets it");
                if let Some((_, bare)) = name.split_once('/')
                    && view.state.secrets().get(bare).is_some()
                {
                    problem.push_str(&format!(
                        ", and `default/{bare}` names that of the default namespace"
                    ));
                }
                faults.push(Fault { field, problem });
            }
            None => {}
        }
    }
    if faults.is_empty() { Ok(()) } else { Err(Refused::InvalidJob(faults)) }
}
