//! Lists active and finished runs together, one page at a time.

use std::collections::BTreeMap;

use history::{History, RunAttributes, RunFilter};
use model::{JobSpec, RunId};
use proto::api::RunSummary;

use crate::runs::{ended_summary, live_summary};
use crate::status::RunPage;
use crate::view::View;

/// Maximum number of active runs examined per page.
const SCANNED_MAX: usize = 5_000;

/// Up to `limit` runs before `before` that match the filter, latest first. Finished runs are
/// included with `all`.
pub fn runs(
    view: &View,
    history: &History,
    filter: &RunFilter,
    all: bool,
    before: RunId,
    limit: usize,
) -> RunPage {
    let mut found = BTreeMap::new();
    let live_to = live(view, filter, before, limit, &mut found);

    let mut page = RunPage::default();
    let mut ended_to = None;
    if all {
        let ended = history.list(filter, before, limit);
        ended_to = ended.next;
        page.damaged = ended.damaged;
        // History is newer than the state: if it contains the run, the run has ended.
        found.extend(ended.heads.into_iter().map(|head| (head.run, ended_summary(&head))));
    }

    // If one of the searches stopped early, runs before that point belong to the next page.
    let stop = live_to.max(ended_to);
    let mut whole = found.into_iter().rev().filter(|(run, _)| stop.is_none_or(|stop| *run >= stop));
    page.runs.extend(whole.by_ref().take(limit).map(|(_, run)| run));
    page.next = match whole.next() {
        Some(_) => page.runs.last().map(|run| RunId(run.run)),
        None => stop,
    };

    crate::occasion::add_to(view, history, &mut page.runs);
    page
}

/// Finds active runs. Returns where the search stopped, if it did not reach the end.
fn live(
    view: &View,
    filter: &RunFilter,
    before: RunId,
    limit: usize,
    found: &mut BTreeMap<RunId, RunSummary>,
) -> Option<RunId> {
    let mut latest = None;
    for (scanned, (run, state)) in view.state.runs().before(before).enumerate() {
        if found.len() >= limit || scanned >= SCANNED_MAX {
            return latest;
        }
        latest = Some(run);
        let summary = live_summary(view, run, &state);
        if filter.matches(&attributes(&summary, &state.spec)) {
            found.insert(run, summary);
        }
    }
    None
}

fn attributes<'a>(run: &RunSummary, job: &'a JobSpec) -> RunAttributes<'a> {
    RunAttributes {
        state: run.state.parse().expect("a summary has the name of a state"),
        name: &job.name,
        owner: &job.owner,
        namespace: &job.namespace,
        labels: &job.labels,
        submitted_ms: run.submitted_ms,
        ended: None,
    }
}
