//! What `last` and names mean to somebody who is narrowed.

use history::{History, RunFilter};
use model::{Missing, Observer, Refused, RunId, RunSelector};

use crate::{NamedRuns, View, list, listed_run, resolve};

/// The runs that are looked at in one step.
const PAGE: usize = 100;

/// The run that `wanted` means to the observer. `last` is their own latest run.
pub fn latest_of(
    view: &View,
    history: &History,
    observer: &Observer,
    wanted: &RunSelector,
) -> Result<RunId, Refused> {
    if let RunSelector::Name(name) = wanted {
        return match NamedRuns::of_name(view, history, observer, name).latest() {
            Some(run) => Ok(run),
            None => Ok(resolve(view, history, name)?.run),
        };
    }

    let filter = RunFilter { owner: Some(observer.owner.clone()), ..RunFilter::default() };
    let mut before = Some(RunId(u64::MAX));
    while let Some(page) =
        before.map(|before| list::runs(view, history, &filter, true, before, PAGE))
    {
        if let Some(run) = page.runs.into_iter().find_map(|run| listed_run(observer, run)) {
            return Ok(RunId(run.run));
        }
        before = page.next;
    }
    Err(Refused::not_found(Missing::Run, format!("`{}` has no run yet", observer.owner)))
}
