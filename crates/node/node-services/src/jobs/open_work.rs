//! Keeps `apply` from dropping a job or a schedule with open work.
//!
//! A file is easily deleted and brought back, but only the ledger outlasts a removal: a stale day would be out of
//! sight, and a tick that waited would never run. `job rm` names its job, so it is never refused here.
//! A job or a schedule that a person has paused would return active. So a paused schedule is dropped only while the
//! whole job is paused and keeps another, whose pause it would get on its return.

use model::{Hinted, JobDefinition, JobId, Refused, TickResult, instant};
use query::View;
use query::jobs::FoundJob;
use state_machine::{Schedule, Succession};

/// Something that a removal would forget.
struct OpenWork {
    /// The job or the schedule that has it.
    label: String,
    what: String,
    how_to_settle: String,
}

/// Refuses to prune a job with open work. `waiter` is a job that stays, and has waited for it until now.
pub(super) fn check_prune(
    view: &View,
    found: &FoundJob,
    waiter: Option<&JobId>,
) -> Result<(), Refused> {
    let open = waiter
        .and_then(|waiter| awaited_failure(found, waiter))
        .or_else(|| (0..found.job.schedules.len()).find_map(|at| paused_schedule(found, at, false)))
        .or_else(|| paused_triggers(view, found))
        .or_else(|| (0..found.job.schedules.len()).find_map(|at| open_ticks(found, at, false)))
        .or_else(|| watched_keys(view, found));
    let Some(open) = open else { return Ok(()) };

    let id = &found.id;
    Err(open.refusal(&format!("apply without `--prune`, and then use `windlass job rm {id}`")))
}

/// Refuses a version that lacks a schedule with open work. The keys of a watch outlast every edit.
pub(super) fn check_edit(view: &View, definition: &JobDefinition) -> Result<(), Refused> {
    let before = FoundJob::before(view, definition);
    let Some(found) = before.filter(|found| *found.job.owner == *definition.job.owner) else {
        return Ok(());
    };
    let earlier = &found.definition.schedules;
    let succession = Succession::new(earlier, &definition.schedules, view.state.level());
    let mut dropped = (0..earlier.len()).filter(|at| succession.successor(*at).is_none());
    let has_others = !definition.schedules.is_empty();
    let open = dropped.find_map(|at| {
        paused_schedule(&found, at, has_others).or_else(|| open_ticks(&found, at, has_others))
    });
    let Some(open) = open else { return Ok(()) };

    Err(open.refusal(&format!("remove the whole job first, with `windlass job rm {}`", found.id)))
}

impl OpenWork {
    fn refusal(self, how_to_forget: &str) -> Refused {
        let OpenWork { label, what, how_to_settle } = self;
        Refused::Conflict(Hinted::new(
            format!("`{label}` would be removed, but {what}"),
            format!("{how_to_settle}; to forget that, {how_to_forget}"),
        ))
    }
}

fn is_paused_by_person(schedule: &Schedule) -> bool {
    schedule.paused.as_ref().is_some_and(|pause| !pause.is_automatic())
}

/// The pause of a schedule, unless the job `has_others` that keep it.
fn paused_schedule(found: &FoundJob, position: usize, has_others: bool) -> Option<OpenWork> {
    let schedules = &found.job.schedules;
    let is_kept = has_others && schedules.iter().all(|one| is_paused_by_person(one));
    if is_kept || !is_paused_by_person(&schedules[position]) {
        return None;
    }

    let label = found.label(position);
    let mut how_to_settle =
        format!("keep it, or end the pause with `windlass schedule resume {label}`");
    if has_others {
        how_to_settle = format!("{how_to_settle}, or {}", how_to_retire(found));
    }
    let what = "it is paused, and would be active if it came back".to_owned();
    Some(OpenWork { label, what, how_to_settle })
}

/// How one of several schedules is dropped without running again.
fn how_to_retire(found: &FoundJob) -> String {
    format!(
        "pause the whole job with `windlass schedule pause {}`, apply, and resume the other schedules",
        found.id
    )
}

fn paused_triggers(view: &View, found: &FoundJob) -> Option<OpenWork> {
    let id = &found.id;
    let has_triggers = found.definition.watch.is_some() || found.definition.webhook.is_some();
    if !has_triggers || view.state.triggers().get(id)?.paused.is_none() {
        return None;
    }
    Some(OpenWork {
        label: id.to_string(),
        what: "its triggers are paused, and would be active if it came back".to_owned(),
        how_to_settle: format!("keep it, or end the pause with `windlass trigger resume {id}`"),
    })
}

/// A tick of a schedule that has yet to run, or to run again.
/// If the job `has_others`, a pause of the job gives up those that wait.
fn open_ticks(found: &FoundJob, position: usize, has_others: bool) -> Option<OpenWork> {
    let schedule = &found.job.schedules[position];
    let label = found.label(position);
    let open = |at_ms: u64, state: &str, how_to_settle: String| OpenWork {
        label: label.clone(),
        what: format!("its tick of {} {state}", instant::rfc3339_seconds(at_ms)),
        how_to_settle,
    };

    if let Some(pending) = schedule.backfill.front() {
        let how =
            format!("let it end, or cancel it with `windlass schedule backfill {label} --cancel`");
        return Some(open(pending.tick.at_ms, "is queued in a backfill", how));
    }

    if !is_paused_by_person(schedule)
        && let Some(pending) = schedule.queued().next()
    {
        let how = if has_others {
            format!("let the waiting ticks run, or give them up: {}", how_to_retire(found))
        } else {
            "let the waiting ticks run".to_owned()
        };
        return Some(open(pending.tick.at_ms, "is waiting", how));
    }

    let states = schedule.tick_states();
    let ended = states.results.iter().find(|span| span.result == TickResult::Stale);
    let live = states.runs.iter().find(|live| live.is_stale && !live.is_superseded);
    let at_ms = ended.map(|span| span.first_ms).or(live.map(|live| live.tick_ms))?;
    let how = format!(
        "backfill or mark the stale ticks first, which `windlass schedule ticks {label}` lists"
    );
    Some(open(at_ms, "is stale", how))
}

/// After a rename, `waiter` waits for a job without a past, and would run over the failed tick of the old one.
fn awaited_failure(found: &FoundJob, waiter: &JobId) -> Option<OpenWork> {
    let failed = found.job.schedules.iter().filter_map(|schedule| {
        let states = schedule.tick_states();
        let spans = schedule.failed_ticks();
        spans.iter().rev().map(|span| span.last_ms).find(|at_ms| !states.is_manual(*at_ms))
    });
    let tick = instant::rfc3339_seconds(failed.max()?);

    let id = &found.id;
    Some(OpenWork {
        label: id.to_string(),
        what: format!("its tick of {tick} has failed, and the job `{waiter}` has waited for it"),
        how_to_settle: format!(
            "if it has a new name, add `renamed_from: {}` to that job; otherwise repair or mark the failed ticks first, which `windlass schedule ticks {id}` lists",
            id.name()
        ),
    })
}

/// A watch that returns would run its keys again, or with `skip_existing` skip those that have come meanwhile.
fn watched_keys(view: &View, found: &FoundJob) -> Option<OpenWork> {
    let id = &found.id;
    let watch = found.definition.watch.as_ref()?;
    let triggers = view.state.triggers().get(id)?;
    let has_skipped = watch.skip_existing && triggers.watch.has_succeeded;
    if triggers.keys.is_empty() && !has_skipped {
        return None;
    }
    Some(OpenWork {
        label: id.to_string(),
        what: "its watch is active, and would forget which keys have had their run".to_owned(),
        how_to_settle: "bring the file back".to_owned(),
    })
}
