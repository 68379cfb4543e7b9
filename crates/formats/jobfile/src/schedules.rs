//! Reads and writes the schedules of a job, with their alerts.

use calendar::Zone;
use model::definition::limits::SCHEDULES_MAX;
use model::definition::{Alert, AlertKind, CatchUp, Deadline, Overlap, Timing, Upstream};
use model::{ScheduleSpec, instant};
use serde_json::{Map, Value, json};

use crate::alerts;
use crate::faults::Faults;
use crate::lists::{items, one_or_list};
use crate::zone::zone_hint;

/// Stands for a faulty timing, so that the rest of the schedule is still checked.
const ANY_TIMING: Timing = Timing::Every(60_000);

/// Takes the schedules and what is set for all of them out of a converted job, and the alerts for all runs.
pub(crate) fn read(
    job: &mut Map<String, Value>,
    faults: &mut Faults,
) -> (Vec<ScheduleSpec>, Vec<Alert>) {
    let [schedules, on, deadline] =
        ["schedule", "on", "deadline"].map(|key| job.remove(key).unwrap_or_default());
    let schedules = items(&schedules);
    if schedules.is_empty() && !faults.is_left_out("schedule") {
        refuse_schedule_settings(&on, &deadline, faults);
    }

    let covers_all = schedules.is_empty()
        || on["runs"] == "all"
        || on["runs"].is_null() && crate::triggers::are_in(job);
    let is_of_runs = |alert: &Alert| {
        alert.on == AlertKind::Approval || covers_all && AlertKind::OF_RUNS.contains(&alert.on)
    };
    let (of_runs, of_ticks): (Vec<_>, _) =
        alerts::read("", &on, &[], faults).into_iter().partition(is_of_runs);

    let mut top = Reader { path: String::new(), faults };
    let defaults = ScheduleSpec {
        deadline: top.parse("deadline", &deadline, Deadline::parse),
        alerts: of_ticks,
        ..ScheduleSpec::new(ANY_TIMING)
    };

    // With one too many, the model reports the limit.
    let schedules = schedules.iter().take(SCHEDULES_MAX + 1).enumerate();
    let schedule = |(at, value): (usize, &Value)| {
        let value = if value.is_string() { &json!({ "cron": value }) } else { value };
        let defaults = ScheduleSpec { name: (at + 1).to_string(), ..defaults.clone() };
        let mut reader = Reader { path: format!("schedule[{at}]."), faults };
        if !value["on"]["runs"].is_null() {
            reader.fault("on.runs", "is for the `on` at the top of the job");
        }
        let is_emptied = |alert: &&Alert| value["on"][alert.on.name()] == json!([]);
        if let Some(alert) = of_runs.iter().find(is_emptied) {
            reader.fault(
                &format!("on.{}", alert.on),
                "cannot be empty while the job has `runs: all`",
            );
        }
        reader.schedule(value, defaults)
    };
    (schedules.map(schedule).collect(), of_runs)
}

/// Adds a fault for each setting that needs a schedule, in a job that has none.
fn refuse_schedule_settings(on: &Value, deadline: &Value, faults: &mut Faults) {
    let mut refuse = |key: &str| {
        faults.add_at_key(key, "is for schedules, and the job has no `schedule`", None);
    };

    for key in ["missed", "late", "recovered"] {
        if !on[key].is_null() {
            refuse(&format!("on.{key}"));
        }
    }
    if !deadline.is_null() {
        refuse("deadline");
    }
    if on["runs"] == "ticks" {
        refuse("on.runs");
    }
}

struct Reader<'a, 'b> {
    /// What the paths of its fields begin with.
    path: String,
    faults: &'a mut Faults<'b>,
}

impl Reader<'_, '_> {
    fn schedule(&mut self, value: &Value, defaults: ScheduleSpec) -> ScheduleSpec {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let zone = value["zone"].as_str().and_then(|name| self.zone(name));
        let zone = zone.or_else(|| Zone::find(&defaults.zone)).expect("UTC is a zone");
        let params = value["params"].as_object().into_iter().flatten();

        let schedule = ScheduleSpec {
            name: value.get("name").map_or(defaults.name, text),
            timing: self.timing(value, &zone).unwrap_or(defaults.timing),
            zone: zone.name().to_owned(),
            dst_gap: named(&value["dst_gap"]),
            dst_overlap: named(&value["dst_overlap"]),
            exclude: items(&value["exclude"]).iter().map(text).collect(),
            params: params.map(|(name, value)| (name.clone(), text(value))).collect(),
            overlap: self.parse("overlap", &value["overlap"], Overlap::parse).unwrap_or_default(),
            catch_up: CatchUp {
                policy: named(&value["catch_up"]["policy"]).unwrap_or(defaults.catch_up.policy),
                window_ms: value["catch_up"]["window_ms"].as_u64().unwrap_or_default(),
                max: count(&value["catch_up"]["max"]).unwrap_or(defaults.catch_up.max),
            },
            pause_after_failures: count(&value["pause_after_failures"]).unwrap_or_default(),
            alert_after_failures: count(&value["alert_after_failures"])
                .filter(|count| *count > 1)
                .unwrap_or_default(),
            deadline: self
                .parse("deadline", &value["deadline"], Deadline::parse)
                .or(defaults.deadline),
            alerts: alerts::read(&self.path, &value["on"], &defaults.alerts, self.faults),
            wait_for: self.wait_for(&value["wait_for"]),
            wait_timeout_ms: value["wait_timeout_ms"].as_u64().unwrap_or_default(),
            from_ms: self.time("from", value, |text| timetable::parse_time(text, &zone)),
            until_ms: self.time("until", value, |text| timetable::parse_end(text, &zone)),
        };

        let has_late_alert = schedule.alerts.iter().any(|alert| alert.on == AlertKind::Late);
        if has_late_alert && schedule.deadline.is_none() && !self.is_left_out("deadline") {
            let problem =
                format!("needs a `deadline`, which schedule `{}` does not have", schedule.name);
            self.faults.add_at_key(&format!("{}on.late", self.path), &problem, None);
        }
        schedule
    }

    fn timing(&mut self, value: &Value, zone: &Zone) -> Option<Timing> {
        const KEYS: [&str; 3] = ["cron", "every_ms", "at"];
        let given: Vec<&str> = KEYS.into_iter().filter(|key| value.get(key).is_some()).collect();
        if given.is_empty() && !KEYS.iter().any(|key| self.is_left_out(key)) {
            let path = self.path.trim_end_matches('.');
            self.faults.add_at_key(path, "needs one of `cron`, `every` and `at`", None);
        }
        for key in given.iter().skip(1) {
            self.fault(key, "a schedule has only one of `cron`, `every` and `at`");
        }
        let seconds = value["seconds"] == true;
        if seconds && given.first().is_some_and(|key| *key != "cron") {
            self.fault("seconds", "is only for `cron`");
        }
        match *given.first()? {
            "cron" => {
                Some(Timing::Cron { expression: value["cron"].as_str()?.to_owned(), seconds })
            }
            "every_ms" => value["every_ms"].as_u64().map(Timing::Every),
            _ => self.time("at", value, |text| timetable::parse_time(text, zone)).map(Timing::At),
        }
    }

    fn wait_for(&mut self, list: &Value) -> Vec<Upstream> {
        let upstream = |(at, name): (usize, &Value)| {
            self.parse(&format!("wait_for[{at}]"), name, str::parse::<Upstream>)
        };
        items(list).iter().enumerate().filter_map(upstream).collect()
    }

    fn time(&mut self, key: &str, of: &Value, parse: impl Fn(&str) -> Option<u64>) -> Option<u64> {
        self.parse(key, &of[key], |text| {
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

    /// Parses the text of a field, if it is given.
    fn parse<T, E: ToString>(
        &mut self,
        field: &str,
        value: &Value,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Option<T> {
        parse(value.as_str()?).map_err(|problem| self.fault(field, &problem.to_string())).ok()
    }

    fn fault(&mut self, field: &str, problem: &str) {
        self.faults.add(&format!("{}{field}", self.path), problem);
    }

    fn is_left_out(&self, field: &str) -> bool {
        self.faults.is_left_out(&format!("{}{field}", self.path))
    }
}

fn named<T: std::str::FromStr>(value: &Value) -> Option<T> {
    value.as_str()?.parse().ok()
}

fn count(value: &Value) -> Option<u32> {
    value.as_u64()?.try_into().ok()
}

/// The value of `schedule`, with long spellings and defaults; `null` if there is none.
pub(crate) fn write(schedules: &[ScheduleSpec]) -> Value {
    one_or_list(
        schedules.iter().enumerate().map(|(at, schedule)| write_one(at, schedule)).collect(),
    )
}

fn write_one(at: usize, schedule: &ScheduleSpec) -> Value {
    let CatchUp { policy, window_ms, max } = schedule.catch_up;
    let mut value = json!({
        "name": Some(&schedule.name).filter(|name| **name != (at + 1).to_string()),
        "zone": schedule.zone,
        "dst_gap": schedule.dst_gap.map(|gap| gap.name()),
        "dst_overlap": schedule.dst_overlap.map(|overlap| overlap.name()),
        "exclude": schedule.exclude,
        "params": schedule.params.iter().cloned().collect::<Value>(),
        "overlap": schedule.overlap.to_string(),
        "catch_up": { "policy": policy.name(), "window_ms": window_ms, "max": max },
        "pause_after_failures": schedule.pause_after_failures,
        "alert_after_failures": schedule.alert_after_failures.max(1),
        "deadline": schedule.deadline.map(|deadline| deadline.to_string()),
        "on": alerts::write(&schedule.alerts),
        "wait_for": Vec::from_iter(schedule.wait_for.iter().map(Upstream::to_string)),
        "wait_timeout_ms": schedule.wait_timeout_ms,
        "from": schedule.from_ms.map(instant::rfc3339_seconds),
        "until": schedule.until_ms.map(instant::rfc3339_seconds),
    });
    match &schedule.timing {
        Timing::Cron { expression, seconds } => {
            value["cron"] = json!(expression);
            value["seconds"] = json!(seconds);
        }
        Timing::Every(ms) => value["every_ms"] = json!(ms),
        // A local time could be ambiguous.
        Timing::At(ms) => value["at"] = instant::rfc3339_seconds(*ms).into(),
    }
    value
}
