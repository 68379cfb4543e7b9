//! Finds what a run passes on to its children and to the jobs that its alerts start.
//!
//! The runs above a child end only after it, so the state has all of them. The cause of an alert may be gone, so the
//! run that it starts keeps what it has received.

use std::sync::Arc;

use model::definition::Inheritance;
use model::job::Handover;
use model::{JobId, JobSpec, Moment, Period};

use crate::jobs::JobVersion;
use crate::state::State;

impl State {
    /// What the children of a run with this job inherit.
    pub fn inheritance(&self, job: &Arc<JobSpec>) -> Inheritance {
        let Handover { moment: tick, params: mut dates } = self.handover(job, self.time_ms);
        dates.retain(|(_, value)| Inheritance::is_date(value));

        let registered = self.lineage(job).find(|job| job.source.is_some());
        let variables = registered.and_then(|job| self.overrides_in(&job)).unwrap_or_default();
        Inheritance { tick, dates, variables }
    }

    /// The day and the parameters that a run with this job passes on.
    pub fn handover(&self, job: &JobSpec, now_ms: u64) -> Handover {
        let parent = job.graph.parent.and_then(|parent| self.run(parent.attempt.element.run));
        let above = Vec::from_iter(parent.iter().flat_map(|parent| self.lineage(&parent.spec)));

        let mut handover = Handover::default();
        for job in above.iter().rev().map(|above| &**above).chain([job]) {
            let params = job.params();
            match job.source.as_deref() {
                Some(source) if source.tick_ms > 0 => {
                    handover.moment =
                        Some(Moment { at_ms: source.tick_ms, offset_s: source.offset_s });
                }
                Some(source) => {
                    handover.moment = source.received.moment.or(handover.moment);
                    handover.add(source.received.params.clone());
                    if params.iter().any(|(_, value)| Inheritance::is_date(value))
                        && let Some(version) = self.version_of(job)
                    {
                        handover.follow_dates(&version.definition(), &params, now_ms);
                    }
                }
                None => {}
            }
            handover.add(params);
        }
        handover
    }

    /// The period of a registered job that a run with this job starts; empty without one.
    pub fn inherited_period(&self, job: &Arc<JobSpec>) -> Period {
        let mut periods = self.lineage(job).map(|job| job.period());
        periods.find(|period| period.end_ms > 0).unwrap_or_default()
    }

    /// The job of a run, and those of the runs above it.
    fn lineage(&self, job: &Arc<JobSpec>) -> impl Iterator<Item = Arc<JobSpec>> {
        std::iter::successors(Some(Arc::clone(job)), move |job| {
            let parent = self.run(job.graph.parent?.attempt.element.run)?;
            Some(Arc::clone(&parent.spec))
        })
    }

    /// The version that a run was made from, or the current one if that is no longer kept.
    fn version_of(&self, job: &JobSpec) -> Option<&JobVersion> {
        let registered = self.jobs.get(&JobId::new(&job.namespace, &job.name))?;
        let version = registered.version(job.source.as_ref()?.version);
        let version: &JobVersion = version.unwrap_or_else(|| registered.current());
        Some(version)
    }

    /// The variables that a run of a registered job has from `apply --env`.
    fn overrides_in(&self, job: &JobSpec) -> Option<Vec<(String, String)>> {
        let names = &self.version_of(job)?.overridden_variables;
        // The others have them with escapes.
        let plain = job.tasks.iter().find(|task| !task.graph.reads_results())?;
        Some(plain.env.iter().filter(|(name, _)| names.contains(name)).cloned().collect())
    }
}
