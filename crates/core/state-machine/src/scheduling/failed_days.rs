//! Remembers the days whose chained runs have failed: the success of the next day repairs none of them.
//!
//! A run that an alert starts is no tick, so no schedule keeps its result.

use model::{Actor, JobDefinition, JobId, JobSpec, Period, RunId, TaskState};

use crate::jobs::triggers::{Hash, hash};
use crate::run::Run;
use crate::state::State;

/// Notes the end of a job's run. Any success for the same day is a repair.
pub(super) fn run_ended(state: &mut State, id: &JobId, run: RunId, last: &Run) {
    let Some(job) = state.jobs.get(id) else { return };
    let end = last.verdict().state;
    let is_chained = Actor::parse(&last.spec.actor) == Actor::Schedule
        && last.spec.source.as_ref().is_some_and(|source| source.schedule.is_empty());
    let is_failure = is_chained && end.is_failure() && last.canceled.is_none();
    let may_repair = end == TaskState::Succeeded
        && job.health.as_ref().is_some_and(|health| !health.failed_days.is_empty());
    if !is_failure && !may_repair {
        return;
    }

    let Some(day) = day_of(&job.current().definition(), &last.spec) else { return };
    let Some(health) = state.jobs.health_mut(id) else { return };
    health.failed_days.retain(|failed| failed.key != day);
    if is_failure {
        health.note_failed_day(&day, run);
    }
}

/// What stands for the dates of a run, or else for the period that it works on.
fn day_of(definition: &JobDefinition, run: &JobSpec) -> Option<Hash> {
    let dates = definition.dates_from(&run.params());
    if !dates.is_empty() {
        let values = Vec::from_iter(dates.into_iter().map(|(_, value)| value));
        return Some(hash(values.join(" ").as_bytes()));
    }

    let Period { start_ms, end_ms } = run.period();
    (end_ms > 0 && definition.needs_period())
        .then(|| hash(format!("{start_ms} {end_ms}").as_bytes()))
}
