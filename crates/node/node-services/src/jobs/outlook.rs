//! What becomes of the schedules of a job when a definition is applied.

use model::{JobDefinition, ScheduleSpec};
use proto::api;
use proto::record::PostponedTick;
use query::View;
use query::jobs::FoundJob;
use state_machine::{Schedule, Succession};
use timetable::{Timetable, Zones};

/// A warning if the URL of a webhook changes, or if its former one stops working.
fn url_warning(view: &View, before: &FoundJob, definition: &JobDefinition) -> Option<String> {
    if before.definition.webhook.is_none() || definition.webhook.is_none() {
        return None;
    }

    let id = definition.id();
    let former = definition.former_id();
    let mut changes = Vec::new();
    if before.id != id {
        changes.push(format!(
            "its webhook moves to `/hooks/{id}`; change its senders, since `/hooks/{0}` works only while `renamed_from` stays and no job is named `{0}`",
            before.id
        ));
    }
    if let Some(ending) = before.definition.former_id()
        && former.as_ref() != Some(&ending)
        && ending != id
        && view.state.job_of_webhook(&ending) == before.id
    {
        changes.push(format!("`/hooks/{ending}` no longer reaches it"));
    }
    (!changes.is_empty()).then(|| format!("`{id}`: {}", changes.join("; ")))
}

/// The next tick, the pauses that go on, and warnings of pauses that end.
/// `omitted` are the ticks whose day has had one. `view` is from before the definition is applied.
pub(super) fn outlook(
    view: &View,
    definition: &JobDefinition,
    omitted: &[&PostponedTick],
    now_ms: u64,
    zones: &mut Zones,
) -> api::AppliedJob {
    let id = definition.id();
    let before = FoundJob::before(view, definition);
    let (specs, states) = before.as_ref().map_or((&[][..], &[][..]), |before| {
        (&before.definition.schedules[..], &before.job.schedules[..])
    });
    let succession = Succession::new(specs, &definition.schedules, view.state.level());
    let label = |all: &[ScheduleSpec], at: usize| match all.len() {
        1 => id.to_string(),
        _ => format!("{id}:{}", all[at].name),
    };

    let mut applied = api::AppliedJob::default();
    if let Some(former) = view.state.jobs().renamed_by(definition) {
        applied.warnings.push(format!(
            "`{id}` replaces `{former}`, and keeps the states of its ticks; the earlier runs and `windlass schedule history {former}` keep the old name"
        ));
    }
    applied
        .warnings
        .extend(before.as_ref().and_then(|before| url_warning(view, before, definition)));
    let of_job = before.as_ref().and_then(|before| before.job.pause_for_new(view.state.level()));
    let mut next = Vec::new();
    for (position, spec) in definition.schedules.iter().enumerate() {
        let own = succession.pause_source(position).and_then(|at| pause(&states[at]));
        if let Some(because) = own.or(of_job) {
            let id = label(&definition.schedules, position);
            applied.paused.push(api::PausedSchedule { id, because: Some(because.clone().into()) });
            continue;
        }
        let known = succession.predecessor(position).map(|at| states[at].first_applied_ms);
        let timetable = Timetable::new(spec, id.name(), known.unwrap_or(now_ms), zones);
        let omitted = omitted.iter().find(|tick| tick.schedule == spec.name);
        if omitted.is_some() {
            let id = label(&definition.schedules, position);
            applied.warnings.push(format!(
                "`{id}` has already had today's tick, so it does not run again at the new time"
            ));
        }
        if let Ok(timetable) = timetable
            && let Some(tick) = timetable.calendar().next(omitted.map_or(now_ms, |tick| tick.at_ms))
        {
            next.push(tick.at_ms);
        }
    }

    for (at, state) in states.iter().enumerate() {
        if succession.successor(at).is_none() && pause(state).is_some() && of_job.is_none() {
            applied.warnings.push(format!(
                "the paused schedule `{}` is not in the new version, so its pause ends",
                label(specs, at)
            ));
        }
    }
    api::AppliedJob { next_ms: next.into_iter().min().unwrap_or(0), ..applied }
}

/// Why a schedule is paused, unless applying its job resumes it.
fn pause(schedule: &Schedule) -> Option<&model::Cause> {
    schedule.paused.as_ref().filter(|pause| !pause.is_for_token()).map(|pause| &pause.because)
}
