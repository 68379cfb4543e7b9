//! Warns about a job that an alert starts, and that would work on another day than the alert's tick.
//!
//! The dates of such a job follow the time of the alert, in UTC.

use model::definition::{Alert, AlertKind, AlertTarget, CatchUpPolicy, ParamType};
use model::{JobDefinition, JobId, Moment, ScheduleSpec};
use query::View;
use timetable::{Timetable, Zones};

use super::JobToApply;

const DAY_MS: u64 = 86_400_000;
/// How long a run is assumed to take.
const RUN_MS: u64 = 3_600_000;
/// The ticks that are examined: for a daily job, those of both summer and winter.
const TICKS_MAX: usize = 400;

/// The warnings for the alerts of a job, and for the alerts that start it if its date is new.
/// `view` is from before the request.
pub(super) fn warnings(
    view: &View,
    request: &[JobToApply],
    definition: &JobDefinition,
    now_ms: u64,
) -> Vec<String> {
    let jobs = view.state.jobs();
    let sent = |id: &JobId| request.iter().map(|job| &job.definition).find(|job| job.id() == *id);
    let used_its_date =
        |id: &JobId| jobs.get(id).map(|job| uses_its_date(&job.current().definition()));
    let is_dated =
        |id: &JobId| sent(id).map(uses_its_date).or_else(|| used_its_date(id)) == Some(true);
    let mut warnings = of_alerts(definition, is_dated, now_ms);

    let id = definition.id();
    let has_date = definition.params.iter().any(|param| param.kind == ParamType::Date);
    if has_date && used_its_date(&id) == Some(false) && uses_its_date(definition) {
        for (other_id, other) in jobs.iter().filter(|(_, job)| *job.owner == *definition.job.owner)
        {
            let found = of_alerts(&other.current().definition(), |target| *target == id, now_ms);
            if !found.is_empty() && sent(other_id).is_none() {
                warnings.extend(found);
            }
        }
    }

    warnings.sort();
    warnings.dedup();
    warnings
}

/// The warnings for those alerts of a job that start a job for which `is_dated` holds.
fn of_alerts(
    definition: &JobDefinition,
    is_dated: impl Fn(&JobId) -> bool,
    now_ms: u64,
) -> Vec<String> {
    let mut warnings = Vec::new();
    for schedule in &definition.schedules {
        for alert in definition.alerts_of(schedule) {
            if let AlertTarget::Job(target) = &alert.target
                && is_dated(target)
                && may_come_on_another_day(definition, schedule, alert, now_ms)
            {
                warnings.push(warning(&definition.id(), target, alert.on));
            }
        }
    }
    warnings
}

fn warning(job: &JobId, target: &JobId, kind: AlertKind) -> String {
    let remedy = if kind == AlertKind::Succeeded {
        format!("give `{target}` a schedule with `wait_for: [{job}]` instead")
    } else {
        "`$ALERT_TICK` has the tick, and a schedule with `wait_for` follows its success".to_owned()
    };
    format!(
        "when an alert of `{job}` starts `{target}`, its date is counted from that moment in UTC, and can differ from the tick's; {remedy}"
    )
}

/// Whether the runs of a job differ from day to day, through a date parameter or `${schedule.tick}`.
fn uses_its_date(definition: &JobDefinition) -> bool {
    let on_day =
        |day: u64| definition.instantiate(&[], Moment { at_ms: day * DAY_MS, offset_s: 0 }).ok();
    on_day(10) != on_day(11)
}

/// Whether an alert can be expected on another day in UTC than the local day of its tick.
fn may_come_on_another_day(
    definition: &JobDefinition,
    schedule: &ScheduleSpec,
    alert: &Alert,
    now_ms: u64,
) -> bool {
    let covers_backfills = definition.job.alerts.contains(alert);
    let may_be_late =
        schedule.catch_up.policy == CatchUpPolicy::All || !schedule.wait_for.is_empty();
    if covers_backfills || may_be_late {
        return true;
    }

    let timetable = Timetable::new(schedule, &definition.job.name, now_ms, &mut Zones::default());
    let Ok(timetable) = timetable else { return false };
    timetable.ticks(now_ms).take(TICKS_MAX).any(|tick| {
        let local_day = tick.at_ms.saturating_add_signed(i64::from(tick.offset_s) * 1_000) / DAY_MS;
        [tick.at_ms, tick.at_ms + RUN_MS - 1].iter().any(|ms| ms / DAY_MS != local_day)
    })
}
