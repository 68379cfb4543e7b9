//! The calls for registered jobs, their schedules, alerts, named secrets and locks.

mod alerts;
mod backfill;
mod decode;
mod locks;
mod receivers;
mod rights;
mod schedules;
mod secrets;
mod triggers;

use model::job::Aim;
use model::job::alerts::{Alert, AlertAuthor, AlertTarget};
use model::{Hinted, JobDefinition, JobGraph, JobId, JobSpec, Moment, Role, Sight, Source};
use node_services::query::Outline;
use node_services::query::jobs::{self, FoundJob};
use node_services::{Author, Refused, View, chains, sources};
use prost::Message;
use proto::api::*;
use system::blocking::in_place;
use timetable::Zones;

use crate::auth::caller::Caller;
use crate::calls::{Service, page_limit};
use crate::reply::refusal::invalid;

pub(crate) use decode::check_size;
pub(crate) use rights::aim;

impl Service {
    pub(crate) async fn apply_jobs(
        &self,
        caller: &Caller,
        request: ApplyJobsRequest,
    ) -> Result<ApplyJobsResponse, Refused> {
        let ApplyJobsRequest {
            jobs: sent,
            dry_run,
            reason,
            actor,
            source,
            prune,
            owner: named_owner,
            reset_variables,
        } = request;
        caller.require_role(Role::Submitter, "apply a job")?;
        let because = caller.cause(&actor, reason)?;

        let mut jobs = decode::jobs(sent)?;
        let view = self.handle.state().view().await?;
        let actor = because.actor.to_string();
        let applying =
            rights::Applying { actor: &actor, named_owner: &named_owner, source: &source };
        rights::authorize_jobs(caller, &view, applying, &mut jobs)?;
        let mut warnings = sources::assign(&view, &mut jobs, &source)?;

        let owner = caller.owner_acting_as(&actor);
        if prune && let Some(at) = jobs.iter().position(|job| job.definition.job.owner != owner) {
            let JobDefinition { job, .. } = &jobs[at].definition;
            warnings[at] = Some(format!(
                "`{}` belongs to `{}`, and only the jobs of `{owner}` are pruned",
                job.name, job.owner
            ));
        }
        let gone = if prune {
            in_place(|| sources::gone(&view, &jobs, &source, &owner))?
        } else {
            Vec::new()
        };
        in_place(|| chains::check(&view, &jobs, &gone))?;

        let author = (!dry_run)
            .then(|| Author { because: because.clone(), is_operator: caller.may_change_all() });
        let handle = self.handle_for(caller);
        let mut jobs = handle.jobs().apply(jobs, &reset_variables, author).await?;
        for (job, warning) in jobs.iter_mut().zip(warnings) {
            job.warnings.extend(warning);
        }
        if !dry_run {
            for found in &gone {
                handle.jobs().prune(found, because.clone()).await?;
            }
        }

        Ok(ApplyJobsResponse {
            jobs,
            removed: gone.iter().map(|found| found.id.to_string()).collect(),
        })
    }

    pub(crate) async fn list_jobs(
        &self,
        caller: &Caller,
        request: ListJobsRequest,
    ) -> Result<ListJobsResponse, Refused> {
        caller.require_role(Role::Viewer, "list jobs")?;
        self.handle
            .jobs()
            .list(&caller.observer(), after(&request.after)?, page_limit(request.limit))
            .await
    }

    pub(crate) async fn get_job(
        &self,
        caller: &Caller,
        request: GetJobRequest,
    ) -> Result<GetJobResponse, Refused> {
        let (answer, definition) = self.find_job(caller, &request.job).await?;
        Ok(GetJobResponse { definition: Some(proto::public_definition(&definition)), ..answer })
    }

    /// Returns the response for a job and, separately, its definition, which still has the sealed
    /// values of its secrets.
    pub(crate) async fn find_job(
        &self,
        caller: &Caller,
        job: &str,
    ) -> Result<(GetJobResponse, JobDefinition), Refused> {
        caller.require_role(Role::Viewer, "look at a job")?;
        let job = JobId::read_in(&caller.namespace, job);
        let (id, version) = JobId::parse_with_version(&job).map_err(invalid)?;
        if caller.narrowing.is_only_jobs
            && (version.is_some() || !caller.narrowing.jobs.contains(&id))
        {
            return Err(caller.only_its_jobs());
        }

        let FoundJob { job, version, definition, .. } =
            self.handle.jobs().find(&id, version).await?;
        let sight = caller.observer().of_job(&job.owner, &id);
        let mut definition = definition.seen(sight);
        if !caller.may_change(&job.owner) {
            definition.hide_urls();
        }

        let view = self.handle.state().applied_view();
        let is_shown = |other: &&JobId| {
            **other != id && self.sight_of_job(caller, other.as_str()) > Sight::Nothing
        };
        let upstream = job.current().upstream.iter().filter(is_shown);
        let downstream = view.state.jobs().downstream(&id).filter(is_shown);

        let answer = GetJobResponse {
            upstream: upstream.map(JobId::to_string).collect(),
            downstream: downstream.map(JobId::to_string).collect(),
            job: Some(FoundJob::current(&id, &job).summary(&mut Zones::default()).seen(sight)),
            version: version.number,
            definition: None,
            versions: job
                .versions
                .iter()
                .rev()
                .map(|version| jobs::version(version).seen(sight))
                .collect(),
        };
        Ok((answer, definition))
    }

    pub(crate) async fn remove_job(
        &self,
        caller: &Caller,
        request: RemoveJobRequest,
    ) -> Result<RemoveJobResponse, Refused> {
        let RemoveJobRequest { job, reason, actor } = request;
        let found = self.own_job(caller, &job.parse().map_err(invalid)?, "remove").await?;
        self.handle_for(caller).jobs().remove(&found, caller.cause(&actor, reason)?).await?;
        Ok(RemoveJobResponse { job: Some(found.summary(&mut Zones::default())) })
    }

    /// Starts a registered job with the rights of the caller, who owns the run.
    pub(crate) async fn start_job(
        &self,
        caller: &Caller,
        aimed: AimedRun,
        key: &str,
    ) -> Result<node_services::Submitted, Refused> {
        let request = aimed.run.clone().ok_or_else(|| invalid("run: is missing"))?;
        let aim = Aim { nodes: aimed.nodes.clone(), allow_drained: aimed.allow_drained };
        // Without an aim, a repeated request is recognized by the nodes of all versions.
        let payload =
            if aim == Aim::default() { request.encode_to_vec() } else { aimed.encode_to_vec() };

        let actor = caller.resolve_actor(&request.actor)?;
        let owner = caller.owner_acting_as(&actor);
        let name = JobId::read_in(&caller.namespace, &request.job);
        let (id, version) = JobId::parse_with_version(&name).map_err(invalid)?;
        if !caller.narrowing.jobs.contains(&id) {
            rights::require_own_rights(caller)?;
        }

        let view = self.handle.state().view().await?;
        let found = FoundJob::find(&view, &id, version);
        if found.is_err()
            && let Some(run) = view.state.run_by_idempotency_key(&owner, key)
        {
            // The job was removed between a request and its repetition.
            return Ok(node_services::Submitted::before(run));
        }
        let found = found?;

        let given: Vec<_> =
            request.params.iter().map(|one| (one.name.clone(), one.value.clone())).collect();
        let parent = caller.parent().and_then(|parent| view.state.run(parent.attempt.element.run));
        let inherited =
            parent.as_ref().map(|run| view.state.inheritance(&run.spec)).unwrap_or_default();
        let period = parent.map(|run| view.state.inherited_period(&run.spec)).unwrap_or_default();
        let given = inherited.params(&found.definition, &given);
        let moment = inherited
            .tick
            .unwrap_or_else(|| timetable::moment(&found.definition, system::now_ms()));
        let mut job = if rights::starts_as_it_is(caller, &found) {
            rights::instance_as_it_is(caller, &view, &found, &request, &given, moment)?
        } else {
            self.instance(caller, &found, &given, moment).await?
        };

        if view.state.run_by_idempotency_key(&owner, key).is_none() {
            require_no_awaited_day(&view, &found)?;
        }

        let added = request.alerts.iter().cloned().map(Alert::try_from).collect::<Result<_, _>>();
        let mut added =
            JobSpec { owner: owner.clone(), alerts: added.map_err(invalid)?, ..JobSpec::default() };
        self.authorize_run(caller, &mut added).await?;
        job.alerts.extend(added.alerts);

        job.origin =
            if request.origin.is_empty() { "api".to_owned() } else { request.origin.clone() };
        job.source =
            Some(Box::new(Source { version: found.version.number, period, ..Source::default() }));
        job.owner = owner;
        job.actor = actor;
        rights::aim(caller, &view, &mut job, &aim)?;

        let links = proto::job::JobGraph { after: request.after.clone(), ..Default::default() };
        let after = JobGraph::try_from(links).map_err(invalid)?.after;
        let RegisteredRun { not_before_ms, start_delay_ms, starts_held, .. } = request;
        job.graph = JobGraph {
            after,
            not_before_ms,
            start_delay_ms,
            starts_held,
            parent: caller.parent(),
            ..JobGraph::clone(&job.graph)
        }
        .into();

        let handle = self.handle_for(caller);
        handle.submissions().awaited(caller.awaits_run).submit_registered(job, key, &payload).await
    }

    /// A registered job with these parameters, if the caller may start it. Its alerts are its author's.
    pub(crate) async fn instance(
        &self,
        caller: &Caller,
        found: &FoundJob,
        params: &[(String, String)],
        moment: Moment,
    ) -> Result<JobSpec, Refused> {
        rights::authorize_start(caller, found)?;
        let mut job = found.definition.instantiate(params, moment).map_err(Refused::InvalidJob)?;
        if job.used_secrets().next().is_some() {
            rights::authorize_secrets(
                caller,
                &*self.handle.state().view().await?,
                job.named_secrets(),
            )?;
        }
        caller.require_rights_to_drained_nodes(&job)?;
        job.set_alert_author(&found.version.alert_author(&found.job.owner));
        caller.narrow(&mut job);
        Ok(job)
    }

    /// Checks that the caller may use the named secrets and the receivers of a job, and notes whose they are.
    pub(crate) async fn authorize_run(
        &self,
        caller: &Caller,
        job: &mut JobSpec,
    ) -> Result<(), Refused> {
        if job.alerts.is_empty() && job.named_secrets().is_empty() {
            return Ok(());
        }
        let view = self.handle.state().view().await?;
        receivers::Receivers { caller, view: &view, request: &[] }
            .of_run(&job.owner, &job.alerts)?;
        for alert in &job.alerts {
            if let AlertTarget::Job(id) = &alert.target {
                require_no_awaited_day(&view, &FoundJob::find(&view, id, None)?)?;
            }
        }

        job.set_alert_author(&AlertAuthor {
            owner: job.owner.clone(),
            token: caller.token.clone().unwrap_or_default(),
            is_operator: caller.may_change_all(),
            chain: Vec::new(),
        });
        rights::authorize_secrets(caller, &view, job.all_named_secrets())
    }

    /// Refuses a job that is no tick, but has the name and a date of a job whose days are awaited.
    /// With `kept`, only another date than in that run counts.
    pub(crate) async fn require_no_day_of_namesake(
        &self,
        caller: &Caller,
        job: &JobSpec,
        kept: Option<&JobSpec>,
        key: &str,
    ) -> Result<(), Refused> {
        let mut params = job.params();
        if let Some(kept) = kept.map(JobSpec::params) {
            params.retain(|(name, now)| kept.iter().any(|(of, old)| of == name && old != now));
        }
        if job.name.is_empty() || params.is_empty() {
            return Ok(());
        }

        let view = self.handle.state().view().await?;
        let id = JobId::new(&job.namespace, &job.name);
        // A child is a part of the run that starts it.
        let parent = caller.parent().and_then(|parent| view.state.run(parent.attempt.element.run));
        if parent.is_some_and(|run| JobId::new(&run.spec.namespace, &run.spec.name) == id)
            || view.state.jobs().waiting_for(&id).next().is_none()
            || view.state.run_by_idempotency_key(&job.owner, key).is_some()
        {
            return Ok(());
        }

        let Ok(found) = FoundJob::find(&view, &id, None) else { return Ok(()) };
        let definition = &found.definition;
        let mut days = definition.schedules.iter().flat_map(|one| definition.day_params(one));
        let has_day =
            days.any(|(day, _)| params.iter().any(|(name, _)| name.eq_ignore_ascii_case(day)));
        if !has_day || caller.observer().of_job(&found.job.owner, &id) == Sight::Nothing {
            return Ok(());
        }
        require_no_awaited_day(&view, &found)
    }

    /// The current version of a job that the caller may change.
    async fn own_job(&self, caller: &Caller, id: &JobId, verb: &str) -> Result<FoundJob, Refused> {
        caller.require_role(Role::Submitter, &format!("{verb} a job"))?;
        let found = self.handle.jobs().find(id, None).await?;
        caller.require_owner(&found.job.owner, &format!("{verb} another user's job"))?;
        Ok(found)
    }
}

/// Refuses a run that would rewrite a day behind the back of the jobs that have built on it.
fn require_no_awaited_day(view: &View, found: &FoundJob) -> Result<(), Refused> {
    let FoundJob { id, definition, .. } = found;
    if !definition.has_days() || view.state.jobs().waiting_for(id).next().is_none() {
        return Ok(());
    }
    Err(Refused::Invalid(Hinted::new(
        format!("jobs wait for the days of `{id}`, and would not learn that this run changes one"),
        format!("{}; a trial of a job file needs another name or namespace", id.hint_at_ticks()),
    )))
}

/// The job after which a page begins.
fn after(text: &str) -> Result<Option<JobId>, Refused> {
    (!text.is_empty())
        .then(|| text.parse().map_err(|error| invalid(format!("after: {error}"))))
        .transpose()
}
