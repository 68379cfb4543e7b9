//! Submitting a job: it is validated, admitted, and committed with its secrets sealed.

mod admission;
mod feasibility;
mod payload;

pub(crate) use admission::Admission;
use machine::Answer;
use model::job::Fault;
use model::{JobSpec, Refused, RunId};
use proto::record::command::Kind;
use proto::record::{self};

use super::uploads::Uploads;
use crate::cluster::commit::{Committer, unexpected};
use crate::cluster::read::StateReader;
use crate::secrets;
use crate::secrets::Secrets;
use crate::traces::{self, SpanRef};

/// The answer to a submit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Submitted {
    /// The run.
    pub run: RunId,
    /// The idempotency key was used before, and this is the run that it created.
    pub already_existed: bool,
}

/// What a submitted job was made from.
pub(crate) enum Origin<'a> {
    /// Nothing: the caller has sent it.
    Job,
    /// A registered job, by this encoded request.
    Registered(&'a [u8]),
    /// A run that has ended.
    Rerun(record::Rerun),
}

/// Submits jobs.
#[derive(Clone, Copy)]
pub struct Submissions<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
    pub(crate) uploads: Uploads<'a>,
    pub(crate) admission: Admission<'a>,
    pub(crate) secrets: &'a Secrets,
    pub(crate) is_traced: bool,
    pub(crate) span: Option<SpanRef>,
}

impl Submissions<'_> {
    /// Submits a job and returns once it is committed. Repeating the same key with the same job
    /// returns the same run.
    pub async fn submit(&self, spec: JobSpec, key: &str) -> Result<Submitted, Refused> {
        self.submit_with(spec, key, Origin::Job).await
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

    /// What keeps a valid job from running in this cluster.
    pub(crate) async fn cluster_faults(&self, spec: &JobSpec) -> Result<Vec<Fault>, Refused> {
        let view = self.state.applied_view();
        let mut faults = feasibility::faults(view.state.nodes().values(), spec);
        if spec.tasks.iter().any(|task| !task.locks.is_empty()) {
            faults.extend(feasibility::lock_faults(self.state.view().await?.state.locks(), spec));
        }
        faults.extend(self.uploads.faults(spec).await?);
        Ok(faults)
    }

    pub(crate) async fn submit_with(
        &self,
        mut spec: JobSpec,
        key: &str,
        origin: Origin<'_>,
    ) -> Result<Submitted, Refused> {
        let begun_us = self.is_traced.then(traces::now_us);
        let mut faults = spec.faults();
        if faults.is_empty() {
            faults = self.cluster_faults(&spec).await?;
        }
        if key.len() > 255 {
            let problem = "must be at most 255 bytes".to_owned();
            faults.push(Fault { field: "idempotency_key".to_owned(), problem });
        }
        if !faults.is_empty() {
            return Err(Refused::InvalidJob(faults));
        }
        self.committer.require_level(spec.level()).await?;
        let mut job = proto::encode_job(&spec);
        let has_secrets = secrets::has_unsealed(&spec);
        let (payload, rerun) = match origin {
            Origin::Job => (&job[..], None),
            Origin::Registered(request) => (request, None),
            Origin::Rerun(rerun) => (&job[..], Some(rerun)),
        };
        let payload_hash = match key {
            "" => Vec::new(),
            _ => payload::hash(payload, rerun.as_ref(), has_secrets.then_some(self.secrets)),
        };
        if has_secrets {
            self.secrets.seal(&mut spec)?;
            job = proto::encode_job(&spec);
        }
        let idempotency_key = key.to_owned();
        let submit = record::SubmitJob {
            job,
            idempotency_key,
            payload_hash,
            rerun,
            from: self.committer.source(),
        };
        self.admission.check(&self.state.applied_view(), &spec, &submit)?;
        let traced = begun_us
            .map(|from_us| Box::new(traces::Submitted::new(from_us, self.span, spec, &submit)));
        match self.committer.commit_traced(Kind::SubmitJob(submit), traced).await? {
            Answer::Submitted { run, already_existed } => Ok(Submitted { run, already_existed }),
            other => Err(unexpected(other)),
        }
    }
}
