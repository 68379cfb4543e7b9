//! Finds what a child takes from the runs above it. These end only after it, so the state has all of them.

use std::sync::Arc;

use model::definition::Inheritance;
use model::{JobId, JobSpec, Moment, Period};

use crate::state::State;

impl State {
    /// What the children of a run with this job inherit.
    pub fn inheritance(&self, job: &Arc<JobSpec>) -> Inheritance {
        let lineage = Vec::from_iter(self.lineage(job));
        let mut sources = lineage.iter().filter_map(|job| job.source.as_deref());
        let of_tick = sources.find(|source| source.tick_ms > 0);
        let tick =
            of_tick.map(|source| Moment { at_ms: source.tick_ms, offset_s: source.offset_s });

        let params = lineage.iter().flat_map(|job| job.params());
        let dates = params.filter(|(_, value)| Inheritance::is_date(value)).collect();

        let registered = lineage.iter().find(|job| job.source.is_some());
        let variables = registered.and_then(|job| self.overrides_in(job)).unwrap_or_default();
        Inheritance { tick, dates, variables }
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

    /// The variables that a run of a registered job has from `apply --env`.
    fn overrides_in(&self, job: &JobSpec) -> Option<Vec<(String, String)>> {
        let registered = self.jobs.get(&JobId::new(&job.namespace, &job.name))?;
        let version = registered.version(job.source.as_ref()?.version);
        let names = &version.unwrap_or_else(|| registered.current()).overridden_variables;
        // The others have them with escapes.
        let plain = job.tasks.iter().find(|task| !task.graph.reads_results())?;
        Some(plain.env.iter().filter(|(name, _)| names.contains(name)).cloned().collect())
    }
}
