//! Registered jobs: applying, reading and removing them.

mod backfill;
pub mod chains;
mod moves;
mod open_work;
mod outlook;
mod overrides;
mod pins;
mod schedules;
pub mod sources;
mod waits;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use model::definition::{AlertTarget, Timing, limits};
use model::job::Fault;
use model::job::limits::FAULTS_MAX;
use model::{Cause, Hinted, JobDefinition, JobId, JobSpec, Observer, Refused, SecretRef, Sight};
use proto::api;
use proto::record::{self, command::Kind};
use query::jobs::{self, FoundJob};
use query::{Outline, View};
use sha2::{Digest, Sha256};
use state_machine::Answer;
use system::blocking::in_place;
use system::now_ms;
use timetable::Zones;

pub use backfill::{BackfillOptions, BackfillPlan, BackfillScope, CanceledBackfill};
use moves::Moves;
pub(crate) use schedules::Schedules;

use super::submit::Submissions;
use super::tasks_to_run::TasksToRun;
use crate::submit::{gpu_slices, missing_nodes};
use node_base::secrets;
use node_cluster::commit::unexpected;

/// A job to register.
#[derive(Clone, Debug)]
pub struct JobToApply {
    /// Its definition, with the owner and the user that the caller may give it.
    pub definition: JobDefinition,
    /// The version that it must have now; 0 if it must not exist.
    pub if_version: Option<u64>,
}

/// Who applies jobs.
#[derive(Clone, Debug)]
pub struct Author {
    /// Who it is, and why.
    pub because: Cause,
    /// Whether they may change all jobs.
    pub is_operator: bool,
}

/// Applies, reads and removes registered jobs.
#[derive(Clone, Copy)]
pub struct Jobs<'a> {
    pub(crate) submissions: Submissions<'a>,
}

impl Jobs<'_> {
    /// Registers jobs, all or none. Without an author it only tells what would change. The field of
    /// each fault begins with the position of its job: `jobs[0].`. `reset_variables` are those of
    /// `--reset-env`.
    pub async fn apply(
        &self,
        mut jobs: Vec<JobToApply>,
        reset_variables: &[String],
        author: Option<Author>,
    ) -> Result<Vec<api::AppliedJob>, Refused> {
        let Submissions { state, committer, admission, .. } = self.submissions;
        let view = state.view().await?;
        let mut zones = Zones::default();
        self.check(&view, &jobs, reset_variables, &mut zones).await?;
        for job in &mut jobs {
            overrides::inherit(&view, &mut job.definition, reset_variables);
        }
        check_waits(&view, &jobs)?;
        let definitions = Vec::from_iter(jobs.iter().map(|job| &job.definition));
        in_place(|| view.state.check_renames(&definitions)).map_err(Refused::invalid)?;
        in_place(|| definitions.iter().try_for_each(|one| open_work::check_edit(&view, one)))?;
        let waits = in_place(|| {
            let mut pipeline = waits::Pipeline::new(&view, &jobs, now_ms());
            pipeline.check()?;
            Ok::<_, Refused>(Vec::from_iter(
                jobs.iter().map(|job| pipeline.examples(&job.definition)),
            ))
        })?;

        if author.is_some() {
            admission.check_space(&view)?;
            self.keep_files(&mut jobs).await?;
        }
        let encoded = jobs.iter().map(|job| self.encode(job)).collect::<Result<Vec<_>, _>>()?;
        if encoded.iter().map(|job| job.definition.len()).sum::<usize>() > limits::BYTES_MAX {
            return Err(Refused::invalid(limits::TOO_LARGE));
        }

        let definitions = Vec::from_iter(jobs.iter().map(|job| &job.definition));
        let history = self.submissions.history.unlimited();
        let moves = in_place(|| Moves::find(&view, &history, &definitions, now_ms()))?;
        let is_dry_run = author.is_none();
        let versions = match author {
            None => (jobs.iter().zip(&encoded))
                .map(|(job, encoded)| {
                    view.state.next_version(&job.definition.id(), &encoded.digest)
                })
                .collect(),
            Some(author) => {
                let apply = record::ApplyJobs {
                    level: jobs.iter().map(|job| job.definition.level()).max().unwrap_or_default(),
                    jobs: encoded,
                    ..moves.command()
                };
                self.commit_jobs(apply, author).await?
            }
        };

        let chained = OnceLock::new();
        let mut answers = Vec::new();
        for ((job, version), waits) in jobs.iter().zip(versions).zip(waits) {
            let id = job.definition.id();
            let omitted = moves.omitted(id.as_str());
            let mut applied = api::AppliedJob {
                job: id.to_string(),
                version: version.version,
                changed: version.changed,
                waits,
                ..outlook::outlook(&view, &job.definition, &omitted, now_ms(), &mut zones)
            };
            applied.warnings.extend(self.secret_warnings(&view, &job.definition));
            applied.warnings.extend(moves.warnings(&job.definition));
            applied.warnings.extend(ignored_rename(&view, &job.definition));
            applied.warnings.extend(stranded_waiters(&view, &jobs, &job.definition));
            applied.warnings.extend(missing_nodes::warnings(&view.state, &job.definition.job));
            applied.warnings.extend(gpu_slices::warning(&view.state, &job.definition.job));
            if !version.changed {
                let own_token = committer.source().unwrap_or_default().token;
                applied.warnings.extend(other_author(&view, &id, &own_token, &chained));
            }
            // A plan names the quota's refusal among the obstacles of each task.
            if is_dry_run {
                applied = with_plan(applied, &view, &job.definition);
            } else if let Some(why) = view.state.sharing().refuses(&job.definition.job, 0) {
                applied.warnings.push(format!("every run of `{id}` will be refused: {why}"));
            }
            answers.push(applied);
        }
        Ok(answers)
    }

    /// Keeps the uploads of the jobs, and removes from them the attributes that cannot be kept.
    async fn keep_files(&self, jobs: &mut [JobToApply]) -> Result<(), Refused> {
        let files = super::files::FileService(self.submissions.files.clone());
        for (at, JobToApply { definition, .. }) in jobs.iter_mut().enumerate() {
            let tasks = TasksToRun::all(&definition.job);
            files.keep_uploads(tasks, &format!("jobs[{at}].")).await?;
            let gone = files.keep_attributes(tasks).await?;
            definition.job.remove_attributes(|id| gone.contains(id));
        }
        Ok(())
    }

    /// Commits encoded jobs, and returns the version of each.
    async fn commit_jobs(
        &self,
        apply: record::ApplyJobs,
        author: Author,
    ) -> Result<Vec<state_machine::AppliedJob>, Refused> {
        let committer = self.submissions.committer;
        let apply = record::ApplyJobs {
            is_operator: author.is_operator,
            because: Some(author.because.into()),
            from: committer.source(),
            ..apply
        };
        match committer.commit(Kind::ApplyJobs(apply)).await? {
            Answer::JobsApplied(versions) => Ok(versions),
            other => Err(unexpected(other)),
        }
    }

    async fn check(
        &self,
        view: &View,
        jobs: &[JobToApply],
        reset_variables: &[String],
        zones: &mut Zones,
    ) -> Result<(), Refused> {
        let escaped =
            overrides::escaped(view, jobs.iter().map(|job| &job.definition), reset_variables);
        let mut all = Vec::new();
        let mut ids = BTreeSet::new();
        for (at, JobToApply { definition, .. }) in jobs.iter().enumerate() {
            let mut faults = timetable::faults(definition, zones);
            if definition.job.name.is_empty() {
                faults.push(Fault::new("name", "a registered job needs a name"));
            } else if !ids.insert(definition.id()) {
                faults
                    .push(Fault::new("name", "is the name of an earlier job of the same request"));
            }

            if faults.is_empty() {
                faults = self.submissions.cluster_faults(TasksToRun::all(&definition.job)).await?;
                faults.extend(past_times(view, definition));
                faults.extend(escaped[at].clone());
                faults.extend(faults_if_new(view, definition));
                faults.extend(pins::dropped(view, definition));
            }
            for fault in faults {
                all.push(Fault { field: format!("jobs[{at}].{}", fault.field), ..fault });
            }
        }

        all.truncate(FAULTS_MAX);
        if all.is_empty() { Ok(()) } else { Err(Refused::InvalidJob(all)) }
    }

    /// A warning for each secret that signs webhooks in a way that their receivers do not expect.
    fn secret_warnings(&self, view: &View, definition: &JobDefinition) -> Vec<String> {
        let secrets = definition.signing_secrets();
        let by_name: BTreeMap<_, _> = secrets.map(|secret| (&secret.name, secret)).collect();
        let warning = |(name, secret): (&String, &SecretRef)| {
            let opened =
                self.submissions.secrets.unseal(&view.state.secrets().sealed(name, secret));
            crate::named_secrets::secret_warning(name, &opened.ok()?.value)
        };
        by_name.into_iter().filter_map(warning).collect()
    }

    fn encode(&self, job: &JobToApply) -> Result<record::JobToApply, Refused> {
        // Who applies a version is stored beside it, so the same file is the same for all authors.
        let mut definition = job.definition.clone();
        definition.job.actor = String::new();
        definition.job.origin = String::new();
        let mut compared = definition.clone();
        compared.job.remove_attributes(|_| true);
        compared.job.narrowing = Default::default();
        let compared = proto::encode_definition(&compared);
        let mut digest = Sha256::digest(&compared).to_vec();
        if secrets::has_unsealed(&definition.job) {
            digest = self.submissions.secrets.hash(&compared);
            self.submissions.secrets.seal(&mut definition.job)?;
        }
        digest.truncate(16);
        let encoded = proto::encode_definition(&definition);
        Ok(record::JobToApply { definition: encoded, digest, if_version: job.if_version })
    }

    /// Finds a version of a job, or the current one.
    pub async fn find(&self, id: &JobId, version: Option<u64>) -> Result<FoundJob, Refused> {
        FoundJob::find(&*self.submissions.state.view().await?, id, version)
    }

    /// At most `limit` jobs after this one.
    pub async fn list(
        &self,
        observer: &Observer,
        after: Option<JobId>,
        limit: usize,
    ) -> Result<api::ListJobsResponse, Refused> {
        let view = self.submissions.state.view().await?;
        let all = view
            .state
            .jobs()
            .after(after)
            .map(|(id, job)| (observer.of_job(&job.owner, id), id, job));
        let mut rest = all.filter(|(sight, ..)| *sight > Sight::Nothing);
        let mut zones = Zones::default();
        let summary = |(sight, id, job)| FoundJob::current(id, job).summary(&mut zones).seen(sight);
        let jobs: Vec<_> = in_place(|| rest.by_ref().take(limit).map(summary).collect());

        let next_after = match jobs.last() {
            Some(last) if rest.next().is_some() => last.job.clone(),
            _ => String::new(),
        };
        Ok(api::ListJobsResponse { next_after, jobs })
    }

    /// Removes a job that was found before, unless another job of its owner starts it or waits for it.
    pub async fn remove(&self, found: &FoundJob, because: Cause) -> Result<(), Refused> {
        let view = self.submissions.state.view().await?;
        if let Some(id) = in_place(|| alerting_job(&view, found)) {
            return Err(Refused::Conflict(Hinted::new(
                format!("an alert of the job `{id}` starts it"),
                "change or remove that job first",
            )));
        }
        if let Some(id) = waiting_job(&view, found) {
            return Err(Refused::Conflict(Hinted::new(
                format!("the job `{id}` waits for it"),
                "change or remove that job first",
            )));
        }
        self.prune(found, because).await
    }

    /// Removes a job that nothing needs, such as one of [`sources::gone`].
    pub async fn prune(&self, found: &FoundJob, because: Cause) -> Result<(), Refused> {
        let committer = self.submissions.committer;
        let remove = record::RemoveJob {
            job: found.id.to_string(),
            owner: found.job.owner.to_string(),
            because: Some(because.into()),
            from: committer.source(),
            ticks_until_ms: None,
        };
        committer.commit_done(Kind::RemoveJob(remove)).await
    }
}

/// A warning if a job would be renamed, were its new name not taken.
fn ignored_rename(view: &View, definition: &JobDefinition) -> Option<String> {
    let jobs = view.state.jobs();
    let id = definition.id();
    let former = definition.former_id().filter(|former| jobs.get(former).is_some())?;
    jobs.get(&id)?;
    Some(format!(
        "`{former}` is not renamed, and goes on running, because `{id}` exists already; remove one of the two with `windlass job rm`"
    ))
}

/// A warning if the schedules of a job, or its starts by alerts, depend on another token than the caller's.
fn other_author(
    view: &View,
    id: &JobId,
    own_token: &str,
    chained: &OnceLock<BTreeSet<JobId>>,
) -> Option<String> {
    let job = view.state.jobs().get(id)?;
    let author =
        Some(&*job.current().token).filter(|author| !author.is_empty() && *author != own_token)?;
    let effect = if job.has_ticks_to_come() {
        "its schedules pause"
    } else if chained.get_or_init(|| query::chains::all_started(view)).contains(id) {
        "alerts can no longer start it"
    } else {
        return None;
    };

    if let Some(person) = view.state.access().person(author) {
        let who = crate::access::actor(person);
        return Some(format!(
            "`{id}` is unchanged, so it keeps the rights of `{who}`, and {effect} when that user loses them; apply it again then"
        ));
    }
    let token = view.state.tokens().get(author)?;
    Some(format!(
        "`{id}` is unchanged, so it keeps the rights of the token `{0}`, and {effect} when that token expires or is revoked; apply it again then, or keep the token and replace its value with `windlass token rotate {0}`",
        token.name
    ))
}

/// Refuses a `wait_for` with an unknown job or a cycle. The state machine does too, but a plan never
/// gets there.
fn check_waits(view: &View, jobs: &[JobToApply]) -> Result<(), Refused> {
    let schedules_only = |JobToApply { definition, .. }: &JobToApply| {
        let JobSpec { namespace, name, .. } = &definition.job;
        let job =
            JobSpec { namespace: namespace.clone(), name: name.clone(), ..JobSpec::default() };
        JobDefinition { schedules: definition.schedules.clone(), ..JobDefinition::new(job) }
    };
    let definitions = Vec::from_iter(jobs.iter().map(schedules_only));
    view.state.jobs().check_waits(&definitions).map_err(Refused::invalid)
}

/// A warning for each job outside of the request that waits for a schedule which this version lacks.
/// It is no refusal, since the waiting job cannot name a new schedule before that exists.
fn stranded_waiters(
    view: &View,
    request: &[JobToApply],
    definition: &JobDefinition,
) -> Vec<String> {
    let id = definition.id();
    let mut warnings = Vec::new();
    for waiter in view.state.jobs().downstream(&id) {
        let Ok(found) = FoundJob::find(view, waiter, None) else { continue };
        let mut awaited = found.definition.schedules.iter().flat_map(|schedule| &schedule.wait_for);
        let gone = awaited.find(|one| {
            one.job == id
                && !definition.schedules.iter().any(|schedule| one.includes(&schedule.name))
        });
        if let Some(gone) = gone
            && request.iter().all(|job| job.definition.id() != *waiter)
        {
            warnings.push(format!(
                "`{waiter}` waits for the schedule `{gone}`, which this version does not have; its ticks will be missed until its `wait_for` is changed"
            ));
        }
    }
    warnings
}

/// Another job of the same owner that waits for this one. Other owners cannot keep a job registered.
fn waiting_job(view: &View, found: &FoundJob) -> Option<JobId> {
    let jobs = view.state.jobs();
    let is_own = |id: &&JobId| jobs.get(id).is_some_and(|job| job.owner == found.job.owner);
    jobs.downstream(&found.id).find(is_own).cloned()
}

/// Another job with an alert that starts this one.
fn alerting_job(view: &View, found: &FoundJob) -> Option<JobId> {
    let target = AlertTarget::Job(found.id.clone());
    let mut others = view
        .state
        .jobs()
        .iter()
        .filter(|(id, job)| **id != found.id && job.owner == found.job.owner);
    let alerting = others.find(|(_, job)| {
        job.current().definition().alerts().any(|(_, alert)| alert.target == target)
    });
    alerting.map(|(id, _)| id.clone())
}

/// None for a job that is registered with such faults, so that the file which has it can still be applied.
fn faults_if_new(view: &View, definition: &JobDefinition) -> Vec<Fault> {
    let mut faults = definition.faults_if_new();
    if !faults.is_empty()
        && let Ok(found) = FoundJob::find(view, &definition.id(), None)
    {
        let known = found.definition.faults_if_new();
        faults.retain(|fault| !known.contains(fault));
    }
    faults
}

/// A fault for each single tick that has passed. One that is registered already may stay, so that
/// its file can be applied again.
fn past_times(view: &View, definition: &JobDefinition) -> Vec<Fault> {
    let is_registered = |timing: &Timing| {
        let found = FoundJob::find(view, &definition.id(), None);
        found.is_ok_and(|found| {
            found.definition.schedules.iter().any(|schedule| schedule.timing == *timing)
        })
    };
    let fault = |(at, schedule): (usize, &model::ScheduleSpec)| match schedule.timing {
        Timing::At(ms) if ms <= now_ms() && !is_registered(&schedule.timing) => {
            let problem = format!("{} has passed", model::instant::human_utc_ms(ms));
            Some(Fault { field: format!("schedule[{at}].at"), problem })
        }
        _ => None,
    };
    definition.schedules.iter().enumerate().filter_map(fault).collect()
}

/// Adds what is registered, what would be, and where its tasks could run.
fn with_plan(applied: api::AppliedJob, view: &View, definition: &JobDefinition) -> api::AppliedJob {
    let before = FoundJob::before(view, definition);
    let job = &definition.job;
    api::AppliedJob {
        before: before.map(|before| proto::public_definition(&before.definition)),
        after: Some(proto::public_definition(definition)),
        tasks: system::blocking::in_place(|| jobs::task_nodes(view, now_ms(), job)),
        ..applied
    }
}
