//! Goes through the attempts of many runs in one pass.

use std::sync::Arc;

use history::{AttemptFact, History, Lookup, RunFilter, RunHead, Selection};
use model::{JobSpec, RunId};

use crate::view::View;

/// A run, whether it has ended or not.
pub(super) struct SubmittedRun {
    pub(super) id: RunId,
    pub(super) spec: Arc<JobSpec>,
    pub(super) submitted_ms: u64,
}

/// The lowest run that was submitted at `since_ms` or later.
pub(super) fn first_run(view: &View, history: &History, since_ms: u64) -> RunId {
    let is_recent =
        |id: &RunId| view.state.run(*id).is_some_and(|run| run.submitted_ms >= since_ms);
    let active = view.state.runs().ids().find(is_recent).unwrap_or(RunId::MAX);

    let filter = RunFilter { since_ms: Some(since_ms), ..RunFilter::default() };
    let ended = history.runs(&filter).flatten().filter(|head| head.submitted_ms >= since_ms);
    ended.map(|head| head.run).fold(active, RunId::min)
}

/// Passes the ended attempts of these runs to `visit`. The job of an ended run
/// has only the fields of [`proto::JobRequests`]. Returns the number of records that cannot be read.
pub(super) fn visit_selected(
    view: &View,
    history: &History,
    runs: &Selection,
    mut visit: impl FnMut(RunId, &JobSpec, &mut dyn Iterator<Item = AttemptFact>),
) -> u64 {
    let mut damaged = 0;
    let mut unknown = 0;
    let mut requests = proto::JobRequests::default();
    let mut jobs = history.jobs_of(runs).peekable();
    let attempts = history.attempts_of(runs).inspect(|one| damaged += u64::from(one.is_none()));
    let mut attempts = attempts.flatten().peekable();
    while let Some(id) = attempts.peek().map(|attempt| attempt.run) {
        // Both are ordered by run, but a run may have no attempt.
        while jobs.next_if(|(run, _)| *run < id).is_some() {}
        let job = match view.state.run(id) {
            Some(active) => Some(active.spec.clone()),
            None => jobs.next_if(|(run, _)| *run == id).and_then(|(_, job)| requests.decode(&job)),
        };

        let mut own = std::iter::from_fn(|| attempts.next_if(|attempt| attempt.run == id));
        match job {
            Some(job) => visit(id, &job, &mut own),
            None => unknown += 1,
        }
        own.for_each(drop);
    }
    drop(attempts);
    damaged + unknown
}

/// Passes each run from `first` on to `visit`, with its ended attempts that have had room, until that
/// returns false. Returns the number of records that cannot be read.
pub(super) fn visit(
    view: &View,
    history: &History,
    first: RunId,
    mut visit: impl FnMut(&SubmittedRun, &mut dyn Iterator<Item = AttemptFact>) -> bool,
) -> u64 {
    let mut damaged = 0;
    let mut unknown = 0;
    let mut last_job = None;
    let readable =
        history.attempts_from(first).inspect(|one| damaged += u64::from(one.is_none())).flatten();
    let mut attempts = readable
        .filter(|one| one.outcome.started_us > 0 || one.occupancy.is_since_placement)
        .peekable();
    while let Some(id) = attempts.peek().map(|attempt| attempt.run) {
        let mut own = std::iter::from_fn(|| attempts.next_if(|attempt| attempt.run == id));
        match find(view, history, id, &mut last_job) {
            Some(run) if !visit(&run, &mut own) => break,
            Some(_) => {}
            // History may have attempts of a run that is newer than the view.
            None => unknown += u64::from(id <= view.state.last_run()),
        }
        own.for_each(drop);
    }
    drop(attempts);
    damaged + unknown
}

/// A job as it is stored, and decoded. The next run often has the same.
type LastJob = Option<(Arc<[u8]>, Arc<JobSpec>)>;

fn find(view: &View, history: &History, id: RunId, last: &mut LastJob) -> Option<SubmittedRun> {
    if let Some(run) = view.state.run(id) {
        return Some(SubmittedRun { id, spec: run.spec.clone(), submitted_ms: run.submitted_ms });
    }
    let Lookup::Found(RunHead { submitted_ms, .. }) = history.head(id) else { return None };
    let Lookup::Found(bytes) = history.job(id) else { return None };
    if last.as_ref().is_none_or(|(known, _)| *known != bytes) {
        *last = Some((bytes.clone(), Arc::new(proto::decode_job(&bytes).ok()?)));
    }
    Some(SubmittedRun { id, spec: last.as_ref()?.1.clone(), submitted_ms })
}
