//! Keeps a repeat of a tick from making it look done with the wrong data.

use history::History;
use model::{Hinted, JobId, JobSpec, Moment, Refused, RunId, TickResult, TickState, instant};
use state_machine::Schedule;

use super::{Tick, Ticks, moment};
use crate::jobs::FoundJob;
use crate::view::View;

/// Refuses to rerun a run whose tick is gone, or would be built on a stale one.
pub fn check_rerun(
    view: &View,
    history: &History,
    run: RunId,
    job: &JobSpec,
) -> Result<(), Refused> {
    let Some(source) = job.source.as_deref().filter(|source| source.tick_ms > 0) else {
        return Ok(());
    };
    let refuse = |why: String, label: &str, flags: &str| {
        let hint = format!("`windlass schedule backfill {label} {flags}` runs what is needed");
        Err(Refused::Conflict(Hinted::new(why, hint)))
    };

    let id = JobId::new(&job.namespace, &job.name);
    let jobs = view.state.jobs();
    if jobs.get(&id).is_none()
        && let Some(new) = jobs.new_name_of(&id, &job.owner)
    {
        let time = instant::rfc3339_local(source.tick_ms, source.offset_s);
        let why = format!("`{id}` was renamed, so a rerun would not count for the tick of `{new}`");
        return refuse(why, new.as_str(), &format!("--from {time} --to {time}"));
    }

    let Some((found, position)) = schedule_of(view, job) else { return Ok(()) };
    let ticks = Ticks::new(view, history, &found, position)?;
    if run.0 <= ticks.states.restated_after_run {
        let label = found.label(position);
        let why = format!("run {run} is from before an edit that changed the periods of `{label}`");
        return refuse(why, &label, "--period DAY");
    }

    if ticks.states.is_manual(source.tick_ms) {
        return Ok(());
    }
    let tick = moment(&ticks.timetable, source.tick_ms);
    let mut awaited = ticks.wait_if_queued(tick).into_iter().flat_map(|wait| wait.awaited);
    match awaited.find(|one| one.state == TickState::Stale) {
        None => Ok(()),
        Some(stale) => {
            let why = format!("its tick is built on one of `{}` that is stale", stale.schedule);
            refuse(why, &stale_origin(view, &found, position), "--unfinished --downstream")
        }
    }
}

/// Whether a run is of a tick that has succeeded, and other ticks wait for its job. Repeating it makes those stale.
pub fn is_built_on(view: &View, history: &History, job: &JobSpec) -> bool {
    let Some((found, position)) = schedule_of(view, job) else { return false };
    let at_ms = job.source.as_ref().map_or(0, |source| source.tick_ms);
    if at_ms == 0 || view.state.jobs().waiting_for(&found.id).next().is_none() {
        return false;
    }
    let Ok(ticks) = Ticks::new(view, history, &found, position) else { return false };
    let has_succeeded = |tick: &Tick| tick.state == TickState::Succeeded;
    !ticks.states.is_manual(at_ms) && ticks.list(at_ms..=at_ms, 1).iter().any(has_succeeded)
}

/// Whether the job of a rerun has been given another date than that of its tick.
pub fn is_for_another_day(view: &View, history: &History, old: &JobSpec, new: &JobSpec) -> bool {
    let differs = || {
        let (found, position) = schedule_of(view, new)?;
        let ticks = Ticks::new(view, history, &found, position).ok()?;
        let kept = found.definition.params_in(old);
        let mut given = found.definition.params_in(new);
        given.retain(|param| !kept.contains(param));
        ticks.other_date(moment(&ticks.timetable, new.source.as_ref()?.tick_ms), &given)
    };
    differs().is_some()
}

/// The label of the schedule at which one backfill repairs the stale ticks of this one: the last upstream, among the
/// same owner's jobs, that has stale ticks too.
pub fn stale_origin(view: &View, found: &FoundJob, position: usize) -> String {
    let has_stale = |schedule: &Schedule| {
        schedule.tick_states().results.iter().any(|span| span.result == TickResult::Stale)
    };
    let stale_upstream = |(of, position): &(FoundJob, usize)| {
        let spec = &of.definition.schedules[*position];
        let mut awaited = spec.wait_for.iter().filter(|one| !one.is_own(&of.id, &spec.name));
        awaited.find_map(|upstream| {
            let job =
                view.state.jobs().get(&upstream.job).filter(|job| job.owner == of.job.owner)?;
            let is_stale = |one: &Schedule| upstream.includes(&one.name) && has_stale(one);
            let position = job.schedules.iter().position(|one| is_stale(one))?;
            Some((FoundJob::current(&upstream.job, job), position))
        })
    };

    // `apply` refuses cycles.
    let mut origin = (found.clone(), position);
    while let Some(upstream) = stale_upstream(&origin) {
        origin = upstream;
    }
    origin.0.label(origin.1)
}

/// The registered job and the position of the schedule that a run is of.
fn schedule_of(view: &View, job: &JobSpec) -> Option<(FoundJob, usize)> {
    let id = JobId::new(&job.namespace, &job.name);
    let registered = view.state.jobs().get(&id).filter(|one| *one.owner == *job.owner)?;
    let position = registered.position(&job.source.as_ref()?.schedule)?;
    Some((FoundJob::current(&id, registered), position))
}

impl Ticks<'_> {
    /// A parameter among these that gives a tick another date than that of its period, with the tick's own value.
    pub(super) fn other_date(
        &self,
        tick: Moment,
        given: &[(String, String)],
    ) -> Option<(String, String)> {
        let definition = &self.found.definition;
        let spec = &definition.schedules[self.position];
        if given.is_empty() || !definition.has_periods(spec) {
            return None;
        }

        let changed = definition.params_in(&self.instance(tick, given)?);
        let mut usual = definition.params_in(&self.instance(tick, &[])?).into_iter();
        let is_date = |name: &str| definition.day_params(spec).any(|(date, _)| date == name);
        usual.find(|param| is_date(&param.0) && !changed.contains(param))
    }
}
