//! Validates definitions, including their cron expressions, zones and times.

use calendar::Zone;
use model::job::Fault;
use model::job::limits::FAULTS_MAX;
use model::{JobDefinition, definition, instant};

use crate::timetable::{Timetable, Zones};

/// All faults of a definition; empty if it is valid.
pub fn faults(definition: &JobDefinition, zones: &mut Zones) -> Vec<Fault> {
    let mut faults = definition.faults();
    let schedules = definition.schedules.iter().enumerate();
    for (at, schedule) in schedules.take(definition::limits::SCHEDULES_MAX) {
        let found = Timetable::new(schedule, &definition.job.name, 0, zones).err();
        faults.extend(found.into_iter().flatten().map(|Fault { field, problem }| Fault {
            field: format!("schedule[{at}].{field}"),
            problem,
        }));
    }
    faults.truncate(FAULTS_MAX);
    faults
}

/// Parses `2026-12-24T18:00` as a local time of this zone, in Unix milliseconds. With `Z` or an
/// offset such as `+01:00` the zone does not matter. A blank may stand for the `T`.
pub fn parse_time(text: &str, zone: &Zone) -> Option<u64> {
    let text = text.replacen(' ', "T", 1);
    let offset = text.rfind(['+', '-']).filter(|at| text[..*at].contains('T'));
    let Some((time, offset)) = offset.map(|at| text.split_at(at)) else {
        let ms = instant::parse_ms(&text)?;
        return if text.ends_with('Z') {
            Some(ms)
        } else {
            Some(zone.instant_ms(ms)? + ms % 1_000)
        };
    };

    if text.contains('Z') {
        return None;
    }
    let ahead_ms = instant::parse_ms(&format!("1970-01-01T{}", &offset[1..]))?;
    let ms = instant::parse_ms(time)?;
    if offset.starts_with('+') { ms.checked_sub(ahead_ms) } else { Some(ms + ahead_ms) }
}

/// Like [`parse_time`] for the end of a period: a date stands for its last second, which is not always 24 hours later.
pub fn parse_end(text: &str, zone: &Zone) -> Option<u64> {
    match calendar::Date::parse(text) {
        Some(_) => zone.instant_ms(instant::parse_ms(text)? + 86_400_000)?.checked_sub(1_000),
        None => parse_time(text, zone),
    }
}

#[cfg(test)]
mod tests {
    use model::definition::Timing;
    use model::{JobSpec, ScheduleSpec, TaskSpec};

    use super::*;

    #[test]
    fn times_are_local_unless_they_have_an_offset() {
        let berlin = Zone::find("Europe/Berlin").unwrap();
        let check = |text, expected: Option<&str>| {
            let found = parse_time(text, &berlin).map(instant::rfc3339_seconds);
            assert_eq!(found.as_deref(), expected, "{text}");
        };
        check("2026-12-24 18:00", Some("2026-12-24T17:00:00Z"));
        check("2026-07-01", Some("2026-06-30T22:00:00Z"));
        check("2026-12-24T18:00:05Z", Some("2026-12-24T18:00:05Z"));
        check("2026-12-24T18:00-05:30", Some("2026-12-24T23:30:00Z"));
        // The clock skips the first, and shows the second twice.
        check("2026-03-29T02:30", Some("2026-03-29T01:00:00Z"));
        check("2026-10-25T02:30", Some("2026-10-25T00:30:00Z"));
        for bad in ["24.12.2026", "2026-12-24T18:00+1", "2026-12-24T18:00Z+01:00", ""] {
            check(bad, None);
        }
    }

    #[test]
    fn a_schedule_has_no_tick_outside_of_its_period() {
        let berlin = Zone::find("Europe/Berlin").unwrap();
        let check = |timing, from: &str, until: &str, expected: &[&str]| {
            let (from_ms, until_ms) = (parse_time(from, &berlin), parse_end(until, &berlin));
            let zone = berlin.name().into();
            let spec = ScheduleSpec { zone, from_ms, until_ms, ..ScheduleSpec::new(timing) };
            let timetable = Timetable::new(&spec, "a", 1_234_000, &mut Zones::default()).unwrap();
            let shown =
                |tick: calendar::Tick| instant::rfc3339_seconds(tick.at_ms)[8..16].to_owned();
            assert_eq!(Vec::from_iter(timetable.ticks(0).map(shown)), expected);
            assert_eq!(Vec::from_iter(timetable.past_ticks(1).map(shown)), expected);
            assert_eq!(timetable.calendar().count(0, u64::MAX), expected.len() as u64);
        };
        check(Timing::cron("0 0 * * *"), "2026-03-29", "2026-03-30", &["28T23:00", "29T22:00"]);
        check(
            Timing::Every(25_200_000),
            "2026-12-24T10:15",
            "2026-12-24",
            &["24T09:15", "24T16:15"],
        );
    }

    #[test]
    fn expressions_zones_and_exclusions_are_checked() {
        let tasks = vec![TaskSpec::new(vec!["true".into()])];
        let job = JobSpec { namespace: "default".into(), tasks, ..JobSpec::default() };
        let schedule = ScheduleSpec {
            zone: "Mars/Olympus".into(),
            exclude: vec!["2026-12-24".into(), "24.12.".into()],
            ..ScheduleSpec::new(Timing::cron("5/15 * * * *"))
        };
        let definition = JobDefinition { schedules: vec![schedule], ..JobDefinition::new(job) };
        let found = faults(&definition, &mut Zones::default());
        let fields: Vec<_> = found.iter().map(|fault| fault.field.as_str()).collect();
        assert_eq!(fields, ["schedule[0].cron", "schedule[0].zone", "schedule[0].exclude[1]"]);
        assert!(found[0].problem.contains("5-59/15"), "{found:?}");
    }
}
