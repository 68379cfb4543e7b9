//! What has started a run. Lists do not say that.

use history::History;
use model::{Observer, RunId, Sight};

use crate::resolve::job;
use crate::sight_of;
use crate::view::View;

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
