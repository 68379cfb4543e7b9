//! Remembers the keys of a watch whose runs have failed: the success of another key repairs none of them.

use std::sync::Arc;

use model::{Actor, JobId, RunId, TaskState};

use crate::jobs::triggers::hash;
use crate::run::Run;
use crate::state::State;

/// Notes the end of a job's run. Any success with the key as its parameter is a repair.
pub(super) fn run_ended(state: &mut State, id: &JobId, run: RunId, last: &Run) {
    let Some(triggers) = state.triggers.get(id) else { return };
    let end = last.verdict().state;
    let is_failure = end.is_failure()
        && last.canceled.is_none()
        && Actor::parse(&last.spec.actor) == Actor::Watch;
    let may_repair = end == TaskState::Succeeded && !triggers.failed_keys.is_empty();
    if !is_failure && !may_repair {
        return;
    }

    let Some(job) = state.jobs.get(id) else { return };
    let Some(watch) = job.current().definition().watch else { return };
    let params = last.spec.params();
    let param = params.iter().find(|(name, _)| name.eq_ignore_ascii_case(&watch.param));
    let Some(key) = param.map(|(_, value)| hash(value.as_bytes())) else { return };

    let Some(triggers) = state.triggers.get_mut(id).map(Arc::make_mut) else { return };
    triggers.failed_keys.retain(|failed| failed.key != key);
    if is_failure {
        triggers.note_failed_key(key, run);
    }
}

/// What a recovery has to add about the keys that have not recovered; empty if there are none.
pub(super) fn remark(state: &State, id: &JobId) -> String {
    let failed = state.triggers.get(id).into_iter().flat_map(|triggers| &triggers.failed_keys);
    let runs = Vec::from_iter(failed.map(|failed| failed.run.to_string()));
    if runs.is_empty() {
        return String::new();
    }
    format!(", but the failed runs of other keys still need a rerun: {}", runs.join(", "))
}
