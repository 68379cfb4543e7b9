//! Keeps a repeat of a tick from making it look done with the wrong data.

use std::sync::Arc;

use history::History;
use model::{Hinted, JobId, JobSpec, Moment, Refused, RunId, TickResult, TickState, instant};
use state_machine::Schedule;

use super::downstream::all_waiters;
use super::{Tick, Ticks, moment};
use crate::jobs::FoundJob;
use crate::resolve::{Resolved, resolve};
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
        let label = schedule_in(view, &new, job)
            .map_or_else(|| new.to_string(), |(found, position)| found.label(position));
        return refuse(why, &label, &format!("--from {time} --to {time}"));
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

/// Refuses to rerun a run below a tick that has succeeded, if another job waits for its schedule. Only the end of the
/// tick's own run makes the ticks stale that have built on it.
pub fn check_rerun_of_child(
    view: &View,
    history: &History,
    child: &Resolved,
) -> Result<(), Refused> {
    let Some((run, job)) = tick_above(view, history, child) else { return Ok(()) };
    let id = view.state.jobs().current_id(&JobId::new(&job.namespace, &job.name), &job.owner);
    let Some((found, position)) = schedule_in(view, &id, &job) else { return Ok(()) };
    if all_waiters(view, &(id.clone(), position)).keys().all(|(waiter, _)| *waiter == id) {
        return Ok(());
    }

    let ticks = Ticks::new(view, history, &found, position)?;
    let at_ms = job.source.as_ref().map_or(0, |source| source.tick_ms);
    // A tick of `schedule run` matters to others only if it covers a period.
    let has_periods = found.definition.has_periods(&found.definition.schedules[position]);
    let is_used = has_periods || !ticks.states.is_manual(at_ms);
    let is_open = |tick: &Tick| tick.state != TickState::Succeeded;
    if !is_used || ticks.list(at_ms..=at_ms, 1).iter().any(is_open) {
        return Ok(());
    }

    Err(Refused::Conflict(Hinted::new(
        format!(
            "run {} is a part of a tick of `{}`, and the jobs that wait for it would not learn of this rerun",
            child.run,
            found.label(position)
        ),
        format!("`windlass rerun {run}` repeats the tick with its children"),
    )))
}

/// The run of the tick that a run descends from, as far as history still knows.
fn tick_above(view: &View, history: &History, run: &Resolved) -> Option<(RunId, Arc<JobSpec>)> {
    let find = |run: RunId| resolve(view, history, &run.to_string()).ok();
    let mut below = run.clone();
    // Each step leads to an older run.
    loop {
        // A rerun has no parent, but does the work of the run that it repeats.
        if let Some(first) = crate::older_runs(view, history, &below).last() {
            below = find(*first)?;
        }
        let parent = find(below.spec.graph.parent?.attempt.element.run)?;
        if parent.spec.source.as_ref().is_some_and(|source| source.tick_ms > 0) {
            return Some((parent.run, parent.spec));
        }
        below = parent;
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
    schedule_in(view, &JobId::new(&job.namespace, &job.name), job)
}

/// The same, if its job is registered as `id`.
fn schedule_in(view: &View, id: &JobId, job: &JobSpec) -> Option<(FoundJob, usize)> {
    let registered = view.state.jobs().get(id).filter(|one| *one.owner == *job.owner)?;
    let position = registered.position(&job.source.as_ref()?.schedule)?;
    Some((FoundJob::current(id, registered), position))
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

#[cfg(test)]
mod tests {
    use model::definition::Timing;
    use model::{JobDefinition, ScheduleSpec, TaskSpec, Trigger};
    use proto::record::{DueTick, RunSchedule, command::Kind};

    use super::*;
    use crate::tests::World;
    use crate::ticks::Wanted;

    const DAY_MS: u64 = 86_400_000;
    const TICK_MS: u64 = 20_000 * DAY_MS + 37_404_000;

    /// A job with two daily schedules.
    fn definition(name: &str, renamed_from: &str) -> JobDefinition {
        let schedule = |name: &str, expression: &str| ScheduleSpec {
            name: name.into(),
            zone: "UTC".into(),
            ..ScheduleSpec::new(Timing::Cron { expression: expression.into(), seconds: false })
        };
        let job = JobSpec {
            namespace: "default".into(),
            owner: "ann".into(),
            name: name.into(),
            tasks: vec![TaskSpec::new(vec!["true".into()])],
            ..JobSpec::default()
        };
        JobDefinition {
            schedules: vec![schedule("early", "0 1 * * *"), schedule("late", "0 23 * * *")],
            renamed_from: renamed_from.into(),
            ..JobDefinition::new(job)
        }
    }

    #[test]
    fn the_hint_after_a_rename_repeats_a_tick_of_schedule_run() {
        for exit_code in [4, 0] {
            let mut world = World::new();
            world.time_ms = TICK_MS;
            world.register_as("", &definition("old", ""));
            let trigger = Trigger::Manual.to_string();
            world.apply(Kind::RunSchedule(RunSchedule {
                job: "old".into(),
                schedule: "early".into(),
                owner: "ann".into(),
                tick: Some(DueTick { at_ms: TICK_MS, trigger, ..Default::default() }),
                ..Default::default()
            }));
            let job = world.view().state.run(RunId(1)).unwrap().spec.clone();
            world.place(1, 0, 0);
            world.end(1, 0, exit_code);
            world.register_as("", &definition("new", "old"));

            let view = world.view();
            let refusal = check_rerun(&view, &world.history, RunId(1), &job).unwrap_err();
            let time = instant::rfc3339_local(TICK_MS, 0);
            let command = format!("schedule backfill new:early --from {time} --to {time}");
            assert!(format!("{refusal:?}").contains(&command), "{refusal:?}");

            let found = FoundJob::find(&view, &JobId::new("default", "new"), None).unwrap();
            let ticks = Ticks::new(&view, &world.history, &found, 0).unwrap();
            let select = |from_ms: u64, to_ms: u64| {
                let selection =
                    ticks.select(from_ms..=to_ms, Wanted::default(), &[], TICK_MS + DAY_MS);
                Vec::from_iter(selection.unwrap().ticks.iter().map(|tick| tick.at_ms))
            };
            assert_eq!(select(TICK_MS, TICK_MS), [TICK_MS]);
            assert!(!select(TICK_MS, TICK_MS + DAY_MS).contains(&TICK_MS));
        }
    }
}
