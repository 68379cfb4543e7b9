//! What has started a run, and which runs repeat it. Lists say neither.

use std::collections::BTreeMap;

use history::History;
use model::{Observer, RunId, Sight};
use proto::api::RunSummary;

use crate::resolve::job;
use crate::runs::{ended_summary, live_summary};
use crate::sight_of;
use crate::view::View;

/// The latest runs among which reruns are looked for.
const RUNS_MAX: u64 = 500_000;
const RERUNS_MAX: usize = 100;

/// What has started a run, if that was no client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    /// The run whose task has submitted it.
    pub parent: Option<RunId>,
    /// The name of the schedule within its job.
    pub schedule: Option<String>,
}

/// `None` if there is no such run for the observer.
pub fn origin(view: &View, history: &History, observer: &Observer, run: RunId) -> Option<Origin> {
    let live = view.state.run(run).map(|run| run.spec.clone());
    let spec = live
        .or_else(|| job(history, run).ok())
        .filter(|spec| sight_of(observer, spec) > Sight::Nothing)?;
    let schedule = spec.source.as_ref().map(|source| source.schedule.clone());
    Some(Origin {
        parent: spec.graph.parent.map(|parent| parent.attempt.element.run),
        schedule: schedule.filter(|name| !name.is_empty()),
    })
}

/// The runs that repeat this one directly, the earliest first.
pub fn reruns(view: &View, history: &History, of: RunId) -> Vec<RunSummary> {
    let later = view.state.last_run().0.saturating_sub(of.0).min(RUNS_MAX) as usize;
    let active = view
        .state
        .runs()
        .before(RunId::MAX)
        .take(later)
        .filter(|(_, run)| run.rerun_of == Some(of));
    let mut found: BTreeMap<_, _> =
        active.take(RERUNS_MAX).map(|(id, run)| (id, live_summary(view, id, &run))).collect();
    // History may have runs that are newer than the state. Whoever waits for changes asks again.
    history.visit_runs(later, |head| {
        if head.profile.rerun_of == of.0 && found.len() < RERUNS_MAX {
            found.insert(head.run, ended_summary(head));
        }
    });
    found.into_values().collect()
}
