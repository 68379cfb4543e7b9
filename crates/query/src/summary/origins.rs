//! What has started a run. Lists do not say it, since it is part of the run's job.

use history::History;
use model::RunId;

use crate::resolve::job;
use crate::view::View;

/// What has started a run, if that was no client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    /// The run whose task has submitted it.
    pub parent: Option<RunId>,
    /// The name of the schedule within its job.
    pub schedule: Option<String>,
}

/// `None` if there is no such run.
pub fn origin(view: &View, history: &History, run: RunId) -> Option<Origin> {
    let live = view.state.run(run).map(|run| run.spec.clone());
    let spec = live.or_else(|| job(history, run).ok())?;
    let schedule = spec.source.as_ref().map(|source| source.schedule.clone());
    Some(Origin {
        parent: spec.graph.parent.map(|parent| parent.attempt.element.run),
        schedule: schedule.filter(|name| !name.is_empty()),
    })
}
