//! One schedule of a job.

use std::collections::BTreeMap;

use calendar::Zone;
use model::definition::{self, AlertKind, Deadline, Overlap, Timing, Upstream};
use model::{ScheduleSpec, instant};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::alerts::Alerts;
use super::report::Report;
use crate::zone::zone_hint;

/// Stands for a faulty timing, so that the rest of the schedule is still checked.
pub(super) const ANY_TIMING: Timing = Timing::Every(60_000);

/// A schedule, or only the expression of one.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum ScheduleOrCron {
    Cron(String),
    Schedule(Box<Schedule>),
}

/// A schedule. It has exactly one of `cron`, `every` and `at`.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Schedule {
    /// Its name, unique within the job; its position, counted from 1, if omitted.
    #[schema(nullable = false)]
    name: Option<String>,
    /// A cron expression with five fields, or a name such as `@daily`.
    #[schema(nullable = false)]
    cron: Option<String>,
    /// Whether `cron` has six fields, of which the first is for seconds.
    seconds: bool,
    /// An interval, counted from `from`, or else from when the schedule was first applied, in milliseconds.
    #[schema(nullable = false)]
    every_ms: Option<u64>,
    /// A single time such as `2026-12-24T18:00`, in `zone` unless it ends with `Z` or an offset.
    #[schema(nullable = false)]
    at: Option<String>,
    /// The start of the schedule, in `zone`: a day such as `2026-12-01`, or a time.
    #[schema(nullable = false)]
    from: Option<String>,
    /// The end of the schedule, in `zone`: its last day, or a time.
    #[schema(nullable = false)]
    until: Option<String>,
    /// The IANA time zone, such as `Europe/Berlin`.
    zone: String,
    /// What happens to a local time that the clock skips; if omitted, the expression decides.
    #[schema(nullable = false)]
    dst_gap: Option<String>,
    /// What happens to a local time that the clock shows twice; if omitted, the expression decides.
    #[schema(nullable = false)]
    dst_overlap: Option<String>,
    /// Dates such as `2026-12-24` and cron expressions at which it does not run.
    exclude: Vec<String>,
    /// Values for the parameters of the job. They may contain `${schedule.tick}`.
    params: BTreeMap<String, String>,
    /// The time that each tick covers; if omitted, it follows from the job's date parameters.
    #[schema(nullable = false)]
    period: Option<String>,
    /// Jobs, or schedules as `JOB:SCHEDULE`, whose ticks for the same period must have succeeded before a tick
    /// starts. The job's own name stands for its previous tick.
    pub(super) wait_for: Vec<String>,
    /// How long a tick waits for those of `wait_for` before it is missed, in milliseconds; 24 hours if omitted or 0.
    wait_timeout_ms: u64,
    /// What happens to a tick while the run of an earlier one has not ended: `allow`, `skip`, `queue_one`,
    /// `queue_all`, `queue_all(10)` with a limit, `replace` or `terminate`.
    #[schema(examples(
        "allow",
        "skip",
        "queue_one",
        "replace",
        "terminate",
        "queue_all",
        "queue_all(10)"
    ))]
    overlap: String,
    /// What happens to ticks that were missed during an outage.
    catch_up: CatchUp,
    /// The schedule pauses after this many consecutive failed runs; 0 for never.
    pause_after_failures: u32,
    /// The number of consecutive failed runs that raises the alert `failed`.
    alert_after_failures: u32,
    /// When a run of each tick must have succeeded: a time of day in `zone`, or a duration after the tick.
    #[schema(nullable = false, examples("06:00", "2h"))]
    deadline: Option<String>,
    /// The receivers of alerts about this schedule.
    pub(super) on: Alerts,
}

/// What happens to ticks that were missed during an outage.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
struct CatchUp {
    /// Which ticks of an outage run afterwards: none, the latest, or all, one after another.
    policy: String,
    /// The maximum age of a missed tick that still runs, in milliseconds; if omitted, the policy decides.
    window_ms: u64,
    /// With `all`, only this many of the latest ticks run.
    max: u32,
}

impl Default for Schedule {
    fn default() -> Schedule {
        let of_model = Schedule::of(0, &ScheduleSpec::new(ANY_TIMING));
        Schedule { name: None, every_ms: None, ..of_model }
    }
}

impl Default for CatchUp {
    fn default() -> CatchUp {
        CatchUp::from(definition::CatchUp::default())
    }
}

impl From<definition::CatchUp> for CatchUp {
    fn from(catch_up: definition::CatchUp) -> CatchUp {
        let definition::CatchUp { policy, window_ms, max } = catch_up;
        CatchUp { policy: policy.to_string(), window_ms, max }
    }
}

impl From<ScheduleOrCron> for Schedule {
    fn from(schedule: ScheduleOrCron) -> Schedule {
        match schedule {
            ScheduleOrCron::Cron(cron) => Schedule { cron: Some(cron), ..Schedule::default() },
            ScheduleOrCron::Schedule(schedule) => *schedule,
        }
    }
}

impl Schedule {
    /// The form of the schedule at this position of its job.
    pub(super) fn of(at: usize, schedule: &ScheduleSpec) -> Schedule {
        let ScheduleSpec {
            name,
            timing,
            from_ms,
            until_ms,
            zone,
            dst_gap,
            dst_overlap,
            exclude,
            params,
            overlap,
            catch_up,
            pause_after_failures,
            alert_after_failures,
            deadline,
            alerts,
            period,
            wait_for,
            wait_timeout_ms,
        } = schedule.clone();

        let mut form = Schedule {
            name: Some(name).filter(|name| *name != (at + 1).to_string()),
            cron: None,
            seconds: false,
            every_ms: None,
            at: None,
            // A local time could be ambiguous.
            from: from_ms.map(instant::rfc3339_seconds),
            until: until_ms.map(instant::rfc3339_seconds),
            zone,
            dst_gap: dst_gap.map(|gap| gap.to_string()),
            dst_overlap: dst_overlap.map(|overlap| overlap.to_string()),
            exclude,
            params: params.into_iter().collect(),
            period: period.map(|kind| kind.to_string()),
            wait_for: wait_for.iter().map(Upstream::to_string).collect(),
            wait_timeout_ms,
            overlap: overlap.to_string(),
            catch_up: catch_up.into(),
            pause_after_failures,
            alert_after_failures: alert_after_failures.max(1),
            deadline: deadline.map(|deadline| deadline.to_string()),
            on: alerts.as_slice().into(),
        };
        match timing {
            Timing::Cron { expression, seconds } => {
                form.cron = Some(expression);
                form.seconds = seconds;
            }
            Timing::Every(ms) => form.every_ms = Some(ms),
            Timing::At(ms) => form.at = Some(instant::rfc3339_seconds(ms)),
        }
        form
    }

    /// `defaults` has its name, and the deadline and the alerts at the top of the job.
    pub(super) fn into_spec(self, defaults: ScheduleSpec, fields: &mut Fields) -> ScheduleSpec {
        let zone =
            fields.zone(&self.zone).or_else(|| Zone::find(&defaults.zone)).expect("UTC is a zone");
        let timing = self.timing(&zone, fields).unwrap_or(ANY_TIMING);
        let upstream = |(at, name): (usize, &String)| {
            fields.parse(&format!("wait_for[{at}]"), Some(name), str::parse::<Upstream>)
        };
        let wait_for = self.wait_for.iter().enumerate().filter_map(upstream).collect();

        let schedule = ScheduleSpec {
            name: self.name.unwrap_or(defaults.name),
            timing,
            from_ms: fields
                .time("from", self.from.as_ref(), |text| timetable::parse_time(text, &zone)),
            until_ms: fields
                .time("until", self.until.as_ref(), |text| timetable::parse_end(text, &zone)),
            zone: zone.name().to_owned(),
            dst_gap: self.dst_gap.and_then(|name| name.parse().ok()),
            dst_overlap: self.dst_overlap.and_then(|name| name.parse().ok()),
            exclude: self.exclude,
            params: self.params.into_iter().collect(),
            overlap: fields
                .parse("overlap", Some(&self.overlap), Overlap::parse)
                .unwrap_or_default(),
            catch_up: definition::CatchUp {
                policy: self.catch_up.policy.parse().expect("the schema allows only these names"),
                window_ms: self.catch_up.window_ms,
                max: self.catch_up.max,
            },
            pause_after_failures: self.pause_after_failures,
            // The model has 0 for the first failure.
            alert_after_failures: if self.alert_after_failures > 1 {
                self.alert_after_failures
            } else {
                0
            },
            deadline: fields
                .parse("deadline", self.deadline.as_ref(), Deadline::parse)
                .or(defaults.deadline),
            alerts: self.on.to_spec(&fields.path, &defaults.alerts, fields.faults),
            period: self.period.and_then(|name| name.parse().ok()),
            wait_for,
            wait_timeout_ms: self.wait_timeout_ms,
        };

        let has_late_alert = schedule.alerts.iter().any(|alert| alert.on == AlertKind::Late);
        let can_be_late =
            schedule.deadline.is_some() || matches!(schedule.overlap, Overlap::QueueAll(_));
        if has_late_alert && !can_be_late && !fields.is_left_out("deadline") {
            let problem =
                format!("needs a `deadline`, which schedule `{}` does not have", schedule.name);
            fields.faults.add_at_key(&format!("{}on.late", fields.path), &problem, None);
        }
        schedule
    }

    fn timing(&self, zone: &Zone, fields: &mut Fields) -> Option<Timing> {
        let keys = [
            ("cron", self.cron.is_some()),
            ("every_ms", self.every_ms.is_some()),
            ("at", self.at.is_some()),
        ];
        let given =
            Vec::from_iter(keys.iter().filter(|(_, is_given)| *is_given).map(|(key, _)| *key));
        if given.is_empty() && !keys.iter().any(|(key, _)| fields.is_left_out(key)) {
            let path = fields.path.trim_end_matches('.');
            fields.faults.add_at_key(path, "needs one of `cron`, `every` and `at`", None);
        }
        for key in given.iter().skip(1) {
            fields.fault(key, "a schedule has only one of `cron`, `every` and `at`");
        }
        if self.seconds && self.cron.is_none() && !given.is_empty() {
            fields.fault("seconds", "is only for `cron`");
        }

        if let Some(expression) = self.cron.clone() {
            return Some(Timing::Cron { expression, seconds: self.seconds });
        }
        if let Some(ms) = self.every_ms {
            return Some(Timing::Every(ms));
        }
        fields
            .time("at", self.at.as_ref(), |text| timetable::parse_time(text, zone))
            .map(Timing::At)
    }
}

/// Parses the texts of one object, and notes their faults.
pub(super) struct Fields<'a> {
    /// What the paths of its fields begin with.
    pub(super) path: String,
    pub(super) faults: &'a mut dyn Report,
}

impl Fields<'_> {
    /// Parses the text of a field, if it is given.
    pub(super) fn parse<T, E: ToString>(
        &mut self,
        field: &str,
        text: Option<&String>,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Option<T> {
        parse(text?).map_err(|problem| self.fault(field, &problem.to_string())).ok()
    }

    fn time(
        &mut self,
        field: &str,
        text: Option<&String>,
        parse: impl Fn(&str) -> Option<u64>,
    ) -> Option<u64> {
        self.parse(field, text, |text| {
            parse(text).ok_or_else(|| format!("`{text}` is not a time such as `2026-12-24T18:00`"))
        })
    }

    fn zone(&mut self, name: &str) -> Option<Zone> {
        let zone = Zone::find(name);
        if zone.is_none() {
            let problem = format!("`{name}` is not a time zone such as `Europe/Berlin`");
            let hint = zone_hint(name);
            self.faults.add_with_hint(&format!("{}zone", self.path), &problem, hint);
        }
        zone
    }

    pub(super) fn fault(&mut self, field: &str, problem: &str) {
        self.faults.add(&format!("{}{field}", self.path), problem);
    }

    fn is_left_out(&self, field: &str) -> bool {
        self.faults.is_left_out(&format!("{}{field}", self.path))
    }
}
