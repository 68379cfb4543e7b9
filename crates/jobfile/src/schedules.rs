//! Reads and writes the schedules of a job, with their alerts.

use calendar::Zone;
use model::definition::limits::SCHEDULES_MAX;
use model::definition::{Alert, AlertKind, AlertTarget, CatchUp, Deadline, Overlap, Timing};
use model::{JobId, ScheduleSpec, SecretRef, instant};
use serde_json::{Map, Value, json};

use crate::faults::Faults;
use crate::zone::zone_hint;

/// Stands for a faulty timing, so that the rest of the schedule is still checked.
const ANY_TIMING: Timing = Timing::Every(60_000);

/// Takes the schedules, and what is set for all of them, out of a converted job.
pub(crate) fn read(job: &mut Map<String, Value>, faults: &mut Faults) -> Vec<ScheduleSpec> {
    let [schedules, on, deadline] =
        ["schedule", "on", "deadline"].map(|key| job.remove(key).unwrap_or_default());
    let schedules = items(&schedules);
    for (key, value) in [("on", &on), ("deadline", &deadline)] {
        if schedules.is_empty() && !value.is_null() && !faults.is_left_out("schedule") {
            faults.add_at_key(key, "is for schedules, and the job has no `schedule`", None);
        }
    }
    let mut top = Reader { path: String::new(), faults };
    let defaults = ScheduleSpec {
        deadline: top.parse("deadline", &deadline, Deadline::parse),
        alerts: top.alerts(&on, &[]),
        ..ScheduleSpec::new(ANY_TIMING)
    };
    // With one too many, the model reports the limit.
    let schedules = schedules.iter().take(SCHEDULES_MAX + 1).enumerate();
    let schedule = |(at, value): (usize, &Value)| {
        let value = if value.is_string() { &json!({ "cron": value }) } else { value };
        let defaults = ScheduleSpec { name: (at + 1).to_string(), ..defaults.clone() };
        Reader { path: format!("schedule[{at}]."), faults }.schedule(value, defaults)
    };
    schedules.map(schedule).collect()
}

/// The items of a value that is a list, a single item or missing.
fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        one => std::slice::from_ref(one),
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
            deadline: self
                .parse("deadline", &value["deadline"], Deadline::parse)
                .or(defaults.deadline),
            alerts: self.alerts(&value["on"], &defaults.alerts),
        };
        let waits = schedule.alerts.iter().any(|alert| alert.on == AlertKind::Late);
        if waits && schedule.deadline.is_none() && !self.is_left_out("deadline") {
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
            _ => self.parse("at", &value["at"], |text| {
                let problem = || format!("`{text}` is not a time such as `2026-12-24T18:00`");
                timetable::parse_time(text, zone).map(Timing::At).ok_or_else(problem)
            }),
        }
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

    /// The alerts in the value of `on`, and the defaults for the kinds that it does not name.
    fn alerts(&mut self, on: &Value, defaults: &[Alert]) -> Vec<Alert> {
        let mut alerts = Vec::new();
        for kind in AlertKind::ALL {
            let Some(receivers) = on.get(kind.name()) else {
                alerts.extend(defaults.iter().filter(|alert| alert.on == *kind).cloned());
                continue;
            };
            for (at, receiver) in items(receivers).iter().enumerate() {
                let target = self.target(&format!("on.{kind}[{at}]"), receiver);
                alerts.extend(target.map(|target| Alert { on: *kind, target }));
            }
        }
        alerts
    }

    fn target(&mut self, field: &str, receiver: &Value) -> Option<AlertTarget> {
        let secret = receiver["secret"].as_str().map(SecretRef::new);
        match (receiver["webhook"].as_str(), receiver.get("job")) {
            (Some(url), None) => return Some(AlertTarget::Webhook { url: url.to_owned(), secret }),
            (None, Some(job)) => {
                if secret.is_some() {
                    self.fault(&format!("{field}.secret"), "is only for `webhook`");
                }
                return self
                    .parse(&format!("{field}.job"), job, str::parse::<JobId>)
                    .map(AlertTarget::Job);
            }
            _ if ["webhook", "job"]
                .iter()
                .any(|key| self.is_left_out(&format!("{field}.{key}"))) => {}
            _ => self.fault(field, "needs either `webhook` or `job`"),
        }
        None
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

fn one_or_list(mut items: Vec<Value>) -> Value {
    if items.len() > 1 { items.into() } else { items.pop().unwrap_or_default() }
}

fn write_one(at: usize, schedule: &ScheduleSpec) -> Value {
    let CatchUp { policy, window_ms, max } = schedule.catch_up;
    let receivers = |kind: &AlertKind| {
        let alerts = schedule.alerts.iter().filter(|alert| alert.on == *kind);
        let receivers = one_or_list(alerts.map(|alert| receiver(&alert.target)).collect());
        (!receivers.is_null()).then(|| (kind.name(), receivers))
    };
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
        "deadline": schedule.deadline.map(|deadline| deadline.to_string()),
        "on": AlertKind::ALL.iter().filter_map(receivers).collect::<Value>(),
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

fn receiver(target: &AlertTarget) -> Value {
    match target {
        AlertTarget::Webhook { url, secret } => {
            json!({ "webhook": url, "secret": secret.as_ref().map(|secret| &secret.name) })
        }
        AlertTarget::Job(job) => json!({ "job": job.as_str() }),
    }
}
