//! Submitting a job: it is validated, admitted, and committed with its secrets sealed.

mod admission;
mod feasibility;
pub(crate) mod gpu_slices;
pub(crate) mod links;
pub(crate) mod missing_nodes;
mod payload;
mod shared_output;

pub(crate) use admission::Admission;
use bytes::Bytes;
use state_machine::{Answer, Refusal};
use std::sync::Arc;

use model::job::Fault;
use model::{JobId, JobSpec, Refused, RunId};
use prost::Message;
use proto::record;
use proto::record::command::Kind;
use query::HistoryReader;

use super::files::FileService;
use super::tasks_to_run::TasksToRun;
use super::uploads::Uploads;
use node_base::memory;
use node_base::random::random_bytes;
use node_base::secrets;
use node_base::secrets::Secrets;
use node_base::traces;
use node_base::traces::SpanRef;
use node_cluster::commit::{Committer, unexpected};
use node_cluster::files::Files;
use node_cluster::read::StateReader;

/// A larger submit is committed in parts of the second size. A record of the journal has 8 MiB,
/// but small ones stay in its cache, and reuse the memory of those before them.
const RECORD_BYTES_MAX: usize = 7 << 20;
const PART_BYTES_MAX: usize = 512 << 10;
/// A job with this many tasks is checked without holding up other requests, and the memory of its
/// copies is returned to the system afterwards.
const TASKS_MANY_MIN: usize = 20_000;
/// How often a submission looks again at awaited elements that keep ending, before its client has to repeat it.
pub(crate) const ELEMENT_LOOKUPS_MAX: u32 = 10;

/// The answer to a submit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Submitted {
    /// The run.
    pub run: RunId,
    /// The idempotency key was used before, and this is the run that it created.
    pub already_existed: bool,
    /// What may not go as the job says.
    pub warnings: Vec<String>,
}

impl Submitted {
    /// The answer to a repetition of the submit that created `run`.
    pub fn before(run: RunId) -> Submitted {
        Submitted { run, already_existed: true, warnings: Vec::new() }
    }
}

/// What a submitted job was made from.
pub(crate) enum Origin<'a> {
    /// Nothing: the caller has sent it.
    Job,
    /// The same, and its call is the terminal of its task.
    Terminal,
    /// A registered job, by this encoded request.
    Registered(&'a [u8]),
    /// A run that has ended.
    Rerun(record::Rerun),
}

impl Origin<'_> {
    /// The faults that a job has only with this origin.
    fn faults(&self, spec: &JobSpec) -> Vec<Fault> {
        let is_new = matches!(self, Origin::Job | Origin::Terminal);
        let mut faults = if is_new { spec.faults_if_new() } else { Vec::new() };
        if !matches!(self, Origin::Terminal) {
            faults.extend(spec.fault_if_unattached());
        }
        faults
    }
}

/// Submits jobs.
#[derive(Clone, Copy)]
pub struct Submissions<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
    pub(crate) uploads: Uploads<'a>,
    pub(crate) files: &'a Arc<Files>,
    pub(crate) history: &'a HistoryReader,
    pub(crate) admission: Admission<'a>,
    pub(crate) secrets: &'a Secrets,
    pub(crate) is_traced: bool,
    pub(crate) is_awaited: bool,
    pub(crate) span: Option<SpanRef>,
}

impl Submissions<'_> {
    /// Says whether the call that submits a job goes on to wait for its end.
    #[must_use]
    pub fn awaited(self, is_awaited: bool) -> Self {
        Submissions { is_awaited, ..self }
    }

    /// Submits a job and returns once it is committed. Repeating the same key with the same job
    /// returns the same run.
    pub async fn submit(&self, spec: JobSpec, key: &str) -> Result<Submitted, Refused> {
        self.submit_with(spec, key, Origin::Job).await
    }

    /// The same for a caller who goes on to attach to the terminal of its task.
    pub async fn submit_at_terminal(
        &self,
        mut spec: JobSpec,
        key: &str,
    ) -> Result<Submitted, Refused> {
        spec.put_at_terminal();
        self.submit_with(spec, key, Origin::Terminal).await
    }

    /// Submits a job that was made from a registered one. The key stands for `request`, since the
    /// job depends on the time and on the current version.
    pub async fn submit_registered(
        &self,
        spec: JobSpec,
        key: &str,
        request: &[u8],
    ) -> Result<Submitted, Refused> {
        self.submit_with(spec, key, Origin::Registered(request)).await
    }

    /// Refuses a job for which [`Self::submit`] would find faults or no quota. It changes nothing.
    pub async fn check(&self, spec: &JobSpec) -> Result<(), Refused> {
        let view = self.state.view().await?;
        let sharing = view.state.sharing();
        let mut faults = system::blocking::in_place(|| spec.faults());
        faults.extend(Origin::Job.faults(spec));
        if faults.is_empty() {
            let bound = sharing.with_bound_memory(spec);
            let tasks = TasksToRun { spec: bound.as_ref().unwrap_or(spec), rerun: None };
            faults = self.cluster_faults(tasks).await?;
        }
        if !faults.is_empty() {
            return Err(Refused::InvalidJob(faults));
        }

        match sharing.refuses(spec, view.state.owner_run_count(&spec.owner)) {
            Some(why) => Err(Refused::conflict(Refusal::Quota(why).to_string())),
            None => Ok(()),
        }
    }

    /// What keeps a valid job from running in this cluster.
    pub(crate) async fn cluster_faults(
        &self,
        tasks: TasksToRun<'_>,
    ) -> Result<Vec<Fault>, Refused> {
        let view = self.state.applied_view();
        let unfit = |view: &query::View| {
            let state = &view.state;
            let machines = || state.pools().open().map(|pool| &pool.template);
            let may_grow = machines().next().is_some();
            let faults =
                feasibility::faults(state.nodes().values().chain(machines()), tasks, may_grow);
            if faults.is_empty() {
                return faults;
            }
            let repaired =
                state.nodes().values().map(|node| feasibility::with_all_gpus(view, node));
            feasibility::faults(Vec::from_iter(repaired).iter().chain(machines()), tasks, may_grow)
        };
        let mut faults = unfit(&view);
        if !faults.is_empty() {
            // A pool or a node may just have been added through another control node.
            faults = unfit(&*self.state.view().await?);
        }
        if tasks.iter().any(|(_, task)| !task.locks.is_empty()) {
            faults.extend(feasibility::lock_faults(self.state.view().await?.state.locks(), tasks));
        }
        faults.extend(self.uploads.faults(tasks).await?);
        Ok(faults)
    }

    /// Only a job with limits pays for asking the leader about the nodes.
    async fn warnings(&self, spec: &JobSpec) -> Result<Vec<String>, Refused> {
        let mut warnings = Vec::from_iter(spec.tasks.iter().find_map(shared_output::warning));
        warnings.extend(missing_nodes::warnings(&self.state.applied_view().state, spec));
        warnings.extend(gpu_slices::warning(&self.state.applied_view().state, spec));
        if spec.tasks.iter().any(|task| !task.limits.controllers().is_empty()) {
            warnings.extend(query::limits::warnings(&*self.state.view().await?, spec));
        }
        Ok(warnings)
    }

    pub(crate) async fn submit_with(
        &self,
        mut spec: JobSpec,
        key: &str,
        origin: Origin<'_>,
    ) -> Result<Submitted, Refused> {
        let begun_us = self.is_traced.then(system::now_us);
        let has_many_tasks = spec.tasks.len() >= TASKS_MANY_MIN;
        let mut check = || {
            let faults = spec.faults();
            let expected_files = spec.take_expected_files();
            (faults, expected_files, spec.level(), proto::encode_job(&spec))
        };
        let (mut faults, expected_files, level, mut job) =
            if has_many_tasks { system::blocking::in_place(check) } else { check() };

        let rerun = if let Origin::Rerun(rerun) = &origin { Some(rerun) } else { None };
        let tasks = TasksToRun { spec: &spec, rerun };
        faults.extend(origin.faults(&spec));
        // The nodes also have to suit the limits that the quota will add.
        let bound = self.state.applied_view().state.sharing().with_bound_memory(&spec);
        let limited = bound.as_ref().unwrap_or(&spec);
        if faults.is_empty() {
            faults = self.cluster_faults(TasksToRun { spec: limited, rerun }).await?;
        }
        faults.extend(key_fault(key));
        if !faults.is_empty() {
            return Err(Refused::InvalidJob(faults));
        }

        self.require_period(&spec, key)?;
        let warnings = self.warnings(limited).await?;
        let files = FileService(self.files.clone());
        files.keep_uploads(tasks, "").await?;
        let gone = files.keep_attributes(tasks).await?;

        let has_secrets = secrets::has_unsealed(&spec);
        let keys = has_secrets.then_some(self.secrets);
        let (request, rerun) = match origin {
            Origin::Job | Origin::Terminal => (None, None),
            Origin::Registered(request) => (Some(request), None),
            Origin::Rerun(rerun) => (None, Some(rerun)),
        };
        let payload_hash = if key.is_empty() {
            Vec::new()
        } else if let Some(request) = request {
            payload::hash(request, None, keys)
        } else if rerun.is_some() {
            payload::hash(&payload::of_rerun(&spec, &job), rerun.as_ref(), keys)
        } else {
            payload::hash(&payload::of(&spec, &job), None, keys)
        };

        // The job is completed after it is hashed, so that a repeated request has the same hash even
        // if the quota has changed.
        if self.complete(&mut spec) || has_secrets || !gone.is_empty() {
            drop(job);
            if has_secrets {
                self.secrets.seal(&mut spec)?;
            }
            spec.remove_attributes(|id| gone.contains(id));
            job = proto::encode_job(&spec);
        }
        debug_assert_eq!(proto::decode_job(&job).ok().as_ref(), Some(&spec));

        let submit = record::SubmitJob {
            job,
            idempotency_key: key.to_owned(),
            payload_hash,
            rerun,
            level,
            expected_files: expected_files.iter().map(Into::into).collect(),
            from: self.committer.source(),
            is_awaited: self.is_awaited && spec.graph.parent.is_some(),
            digest: links::findable_digest(self.state, self.history, &spec).await?,
            ..record::SubmitJob::default()
        };
        self.admission.check(&self.state.applied_view(), &spec, &submit)?;

        let traced =
            begun_us.map(|from_us| traces::Submitted::new(from_us, self.span, &spec, &submit));
        let answer = self.commit(&spec, submit, traced.map(Box::new)).await;
        drop(spec);
        if has_many_tasks {
            tokio::task::spawn_blocking(memory::trim);
        }

        match answer? {
            Answer::Submitted { run, already_existed } => {
                Ok(Submitted { run, already_existed, warnings })
            }
            other => Err(unexpected(other)),
        }
    }

    /// Refuses a new run of a registered job that would lack its period.
    fn require_period(&self, spec: &JobSpec, key: &str) -> Result<(), Refused> {
        let Some(source) = &spec.source else { return Ok(()) };
        let view = self.state.applied_view();
        if view.state.run_by_idempotency_key(&spec.owner, key).is_some() {
            return Ok(());
        }
        let job = view.state.jobs().get(&JobId::new(&spec.namespace, &spec.name));
        let Some(version) = job.and_then(|job| job.version(source.version)) else { return Ok(()) };
        version.require_period(spec).map_err(Refused::Invalid)
    }

    /// Adds what depends on the cluster as it is now; returns whether there is any.
    fn complete(&self, spec: &mut JobSpec) -> bool {
        let view = self.state.applied_view();
        let is_lowered = view.state.lower_child_priorities(spec);
        let may_number = spec
            .tasks
            .first()
            .is_some_and(|task| task.array.is_some() && task.process.slurm.is_some());
        may_number && spec.number_elements() || is_lowered
    }

    /// Commits a submit, and again if something that it waits for has ended since that was looked up.
    async fn commit(
        &self,
        spec: &JobSpec,
        submit: record::SubmitJob,
        mut traced: Option<Box<traces::Submitted>>,
    ) -> Result<Answer, Refused> {
        let tasks = (submit.encoded_len() > RECORD_BYTES_MAX).then(|| submit.job.clone());
        let is_element_wise = spec.graph.after.iter().any(model::After::is_element_wise);
        let mut lookups_left = spec.graph.after.len();
        let mut element_lookups_left = if is_element_wise { ELEMENT_LOOKUPS_MAX } else { 0 };
        loop {
            let mut submit = submit.clone();
            if !spec.graph.after.is_empty() {
                let view = self.state.view().await?;
                submit.after = links::ended_runs(&view, self.history, spec).await?;
                if is_element_wise {
                    submit.broken_after = self
                        .history
                        .read(|history| query::broken_after(&view, history, spec))
                        .await?;
                }
            }
            if let Some(tasks) = &tasks {
                submit.staged = Some(self.stage(tasks).await?);
                submit.job = proto::encode_head(spec).into();
            }
            match self.committer.commit_traced(Kind::SubmitJob(submit), traced.take()).await {
                Err(Refused::NotFound(..)) if lookups_left > 0 => lookups_left -= 1,
                Err(Refused::Overloaded { .. }) if element_lookups_left > 0 => {
                    element_lookups_left -= 1
                }
                answer => return answer,
            }
        }
    }

    /// Commits the tasks of a job in parts.
    async fn stage(&self, tasks: &Bytes) -> Result<record::StagedTasks, Refused> {
        let mut staged = record::StagedTasks { id: u64::from_le_bytes(random_bytes()?), parts: 0 };
        for part in tasks.chunks(PART_BYTES_MAX).map(|part| tasks.slice_ref(part)) {
            let stage = record::StageTasks { before: Some(staged), part };
            self.committer.commit_done(Kind::StageTasks(stage)).await?;
            staged.parts += 1;
        }
        Ok(staged)
    }
}

fn key_fault(key: &str) -> Option<Fault> {
    (key.len() > 255).then(|| Fault {
        field: "idempotency_key".to_owned(),
        problem: "must be at most 255 bytes".to_owned(),
    })
}
