//! What `last` and names mean to somebody who is narrowed.

use history::{History, RunFilter};
use model::{Missing, Observer, Refused, RunId, RunSelector};

use crate::{View, list, listed_run, resolve};

/// The runs that are looked at in one step.
const PAGE: usize = 100;

/// The observer's latest run that `wanted` means. If they have none of a name, it is the latest of anybody.
pub fn latest_of(
    view: &View,
    history: &History,
    observer: &Observer,
    wanted: &RunSelector,
) -> Result<RunId, Refused> {
    let name = if let RunSelector::Name(name) = wanted { Some(name.clone()) } else { None };
    let filter = RunFilter { name, owner: Some(observer.owner.clone()), ..RunFilter::default() };
    let mut before = Some(RunId(u64::MAX));
    while let Some(page) =
        before.map(|before| list::runs(view, history, &filter, true, before, PAGE))
    {
        if let Some(run) = page.runs.into_iter().find_map(|run| listed_run(observer, run)) {
            return Ok(RunId(run.run));
        }
        before = page.next;
    }
    match filter.name {
        Some(name) => Ok(resolve(view, history, &name)?.run),
        None => {
            Err(Refused::not_found(Missing::Run, format!("`{}` has no run yet", observer.owner)))
        }
    }
}
