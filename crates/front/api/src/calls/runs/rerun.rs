//! The call that repeats a run, with the same job or with a corrected one.

use model::definition::{Alert, AlertKind};
use model::{Hinted, JobId, JobSpec, Purpose, Role, Source, TaskFiles};
use node_services::Refused;
use node_services::query::jobs::FoundJob;
use node_services::rerun::Changes;
use proto::api::{RerunRequest, RunOwner, SubmitResponse};
use proto::job::Variable;

use crate::auth::caller::Caller;
use crate::calls::convert;
use crate::calls::runs::filter;
use crate::calls::{Service, submit_response};
use crate::reply::refusal::invalid;

impl Service {
    pub(crate) async fn rerun(
        &self,
        caller: &Caller,
        request: RerunRequest,
    ) -> Result<SubmitResponse, Refused> {
        let caller = &caller.acting_as(&request.actor);
        caller.require_role(Role::Submitter, "rerun a run")?;
        let actor = caller.resolve_actor(&request.actor)?;
        let states = filter::rerun_states(request.failed, &request.states)?;

        let (_, id) = self.locate_for(caller, &request.id, Purpose::Change).await?;
        let old = self.handle.runs().job_spec(&id).await?;
        caller.require_run_of(&old, "rerun another user's run")?;

        let wants_other_instance = request.latest || !request.params.is_empty();
        let mut notes = Vec::new();
        let mut job = if let Some(job) = &request.job {
            if wants_other_instance {
                return Err(invalid("job: cannot be combined with `latest` or `params`"));
            }
            Some(self.sent_job(caller, &old, job).await?)
        } else if wants_other_instance {
            let (job, of_params) =
                self.other_instance(caller, &old, request.latest, request.params).await?;
            notes = of_params;
            Some(job)
        } else {
            caller.require_rights_of(&old, &format!("run `{}`", request.id))?;
            None
        };

        let key = &request.idempotency_key;
        if let Some(job) = &job {
            // The job of a file never counts for a tick, and a registered one only with the same date.
            let kept = if request.job.is_some() { None } else { Some(&*old) };
            self.require_no_day_of_namesake(caller, job, kept, key).await?;
        }

        let has_new_files = request.job.is_some() || !request.uploads.is_empty();
        let files = proto::job::Files { uploads: request.uploads, ..Default::default() };
        let uploads = TaskFiles::try_from(files).map_err(invalid)?.uploads;
        if !uploads.is_empty() {
            let changed = job.take().unwrap_or_else(|| JobSpec::clone(&old));
            job = Some(self.handle.files().replace_uploads(changed, uploads.clone()).await?);
        }
        if !request.image.is_empty() {
            let job = job.get_or_insert_with(|| JobSpec::clone(&old));
            job.replace_image(&request.image).map_err(invalid)?;
        }
        if let Some(faults) = job.as_ref().map(JobSpec::faults).filter(|faults| !faults.is_empty())
        {
            return Err(Refused::InvalidJob(faults));
        }

        let memory_bytes = Some(request.memory_bytes).filter(|bytes| *bytes > 0);
        let mut narrowing = model::Narrowing::clone(&old.narrowing);
        narrowing.is_own_details |= caller.narrowing.is_own_details;
        let timeout_ms = request.timeout_ms;
        let changes = Changes { job, has_new_files, uploads, memory_bytes, timeout_ms, narrowing };

        let other_owners = self.other_owners(caller, &id).await?;
        let handle = self.handle_for(caller);
        let mut submitted = handle.reruns().rerun(&id, &states, changes, actor, key).await?;
        submitted.warnings.extend(notes);
        for RunOwner { run, owner } in other_owners {
            submitted
                .warnings
                .push(format!("run {run} belongs to `{owner}`, and so does its rerun"));
        }
        Ok(submit_response(submitted))
    }

    /// The job that a rerun of `id` with `latest` would have.
    pub(crate) async fn latest_instance(
        &self,
        caller: &Caller,
        id: &str,
    ) -> Result<JobSpec, Refused> {
        caller.require_role(Role::Submitter, "rerun a run")?;
        let old = self.handle.runs().job_spec(id).await?;
        caller.require_run_of(&old, "rerun another user's run")?;
        self.other_instance(caller, &old, true, Vec::new()).await.map(|(job, _)| job)
    }

    /// A job that the caller has sent, for the owner of the old run.
    async fn sent_job(
        &self,
        caller: &Caller,
        old: &JobSpec,
        job: &[u8],
    ) -> Result<JobSpec, Refused> {
        let mut job = JobSpec { owner: old.owner.clone(), ..convert::job(job).map_err(invalid)? };
        let [from, to] = [old, &job].map(|of| JobId::new(&of.namespace, &old.name));
        if from != to {
            return Err(Refused::Invalid(Hinted::new(
                format!(
                    "the run is of the namespace `{}`, but the job would use the secrets and jobs of `{}`",
                    from.namespace(),
                    to.namespace()
                ),
                format!(
                    "`windlass apply FILE --namespace {}`, and then `rerun --latest`, runs it there",
                    from.namespace()
                ),
            )));
        }
        // A job that names no user must not get more rights because somebody else sends it.
        if job.run_as.is_empty() {
            job.run_as.clone_from(&old.run_as);
        }
        job.aim(&aim_of(old));
        convert::accept_job(caller, &mut job)?;
        // Flags may have added them. The caller cannot send them again, since their URLs are hidden.
        if job.alerts.is_empty() {
            job.alerts.clone_from(&old.alerts);
        }
        self.authorize_run(caller, &mut job).await.map(|()| job)
    }

    /// The registered job of a run for the same tick, and the notes about its parameters.
    async fn other_instance(
        &self,
        caller: &Caller,
        old: &JobSpec,
        is_latest: bool,
        given: Vec<Variable>,
    ) -> Result<(JobSpec, Vec<String>), Refused> {
        let Some(source) = old.source.as_deref() else {
            return Err(Refused::Invalid(Hinted::new(
                "the run is not of a registered job, so it has no versions and parameters",
                "`--file FILE` takes a job file, also with `--param`",
            )));
        };
        let view = self.handle.state().view().await?;
        let mut id = JobId::new(&old.namespace, &old.name);
        let before = FoundJob::find(&view, &id, Some(source.version)).ok();
        // The versions from before a rename are gone.
        if is_latest {
            id = view.state.jobs().current_id(&id, &old.owner);
        }
        let found = self.handle.jobs().find(&id, (!is_latest).then_some(source.version)).await?;
        let given = Vec::from_iter(given.into_iter().map(|one| (one.name, one.value)));
        let before = before.as_ref().map(|before| &before.definition);
        let params = found.definition.params_to_repeat(old, before, &given);
        let at_ms = if source.tick_ms > 0 { source.tick_ms } else { system::now_ms() };
        let moment =
            source.received.moment.unwrap_or_else(|| timetable::moment(&found.definition, at_ms));
        let mut job = self.instance(caller, &found, &params.values, moment).await?;
        if source.tick_ms == 0 {
            let before = before.map(|before| before.job.alerts.as_slice());
            let added = added_alerts(&old.alerts, before, &job.alerts);
            job.alerts.extend(added);
        }
        job.source = Some(Box::new(Source { version: found.version.number, ..source.clone() }));
        crate::calls::jobs::aim(caller, &view, &mut job, &aim_of(old))?;
        if !is_latest {
            job.images.clone_from(&old.images);
        }
        Ok((JobSpec { owner: old.owner.clone(), ..job }, params.notes))
    }
}

/// A rerun with another job stays on the nodes that the run was aimed at.
fn aim_of(run: &JobSpec) -> model::job::Aim {
    model::job::Aim { nodes: run.aimed_at().to_vec(), allow_drained: false }
}

/// The alerts that a run has got beyond those of its version, `before`, and that the job lacks `now`. They keep
/// their authors, as in a rerun with the same job.
///
/// That version may be gone, or be another one of the same number after `job rm`. So a job that the owner may have
/// taken out on purpose stays only for a failure, and without the version only if that would otherwise raise nothing.
fn added_alerts(of_run: &[Alert], before: Option<&[Alert]>, now: &[Alert]) -> Vec<Alert> {
    let is_same = |a: &Alert, b: &Alert| a.on == b.on && a.target.receiver() == b.target.receiver();
    let mut added = of_run.to_vec();
    for own in before.unwrap_or_default() {
        if let Some(position) = added.iter().position(|alert| is_same(alert, own)) {
            added.remove(position);
        }
    }

    let keeps_jobs = before.is_some() || now.iter().all(|own| own.on != AlertKind::Failed);
    added.retain(|alert| {
        alert.is_message_for(alert.on) || (alert.on == AlertKind::Failed && keeps_jobs)
    });
    added.retain(|alert| !now.iter().any(|own| is_same(alert, own)));
    added
}

#[cfg(test)]
mod tests {
    use model::definition::AlertTarget;

    use super::*;

    /// An alert of a failure for each word: `job` starts a job, and any other names a receiver.
    fn alerts(words: &str) -> Vec<Alert> {
        let target = |word: &str| match word {
            "job" => AlertTarget::Job(JobId::new("default", word)),
            _ => AlertTarget::Receiver(word.to_owned()),
        };
        words.split_whitespace().map(|word| Alert::new(AlertKind::Failed, target(word))).collect()
    }

    #[test]
    fn a_rerun_keeps_the_added_alerts_but_not_those_of_the_old_version() {
        for (of_run, before, now, expected) in [
            ("old added job", Some("old"), "new", "added job"),
            ("old job", Some("old job"), "", ""),
            ("old old", Some("old"), "", "old"),
            ("added", Some(""), "added", ""),
            ("old added job", None, "old", "added"),
            ("job", None, "", "job"),
        ] {
            let before = before.map(alerts);
            let added = added_alerts(&alerts(of_run), before.as_deref(), &alerts(now));
            assert_eq!(added, alerts(expected), "{of_run} -> {now}");
        }
    }

    #[test]
    fn a_rerun_with_another_version_starts_no_old_job_of_a_success() {
        let deploy = AlertTarget::Job(JobId::new("default", "deploy"));
        let of_run = [Alert::new(AlertKind::Succeeded, deploy)];
        assert_eq!(added_alerts(&of_run, Some(&[]), &[]), []);
    }
}
