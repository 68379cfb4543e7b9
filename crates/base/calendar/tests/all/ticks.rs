//! Schedules around changes of the clock, with exclusions, at intervals and for a single time.

// The lint also applies to helpers outside of `#[test]` functions.
#![allow(clippy::unwrap_used)]

use calendar::{Calendar, ClockChange, DstGap, DstOverlap, Every, Expression, Schedule, Zone};
use jiff::Timestamp;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

fn ms(instant: &str) -> u64 {
    instant.parse::<Timestamp>().unwrap().as_millisecond() as u64
}

fn cron(expression: &str, zone: &str) -> Calendar {
    let expression = Expression::parse(expression, false).unwrap();
    Calendar { zone: Zone::find(zone).unwrap(), ..Calendar::new(Schedule::Expression(expression)) }
}

/// The next three ticks, with a mark for those that a change of the clock affects.
fn next(calendar: &Calendar, from: &str) -> String {
    let ticks = std::iter::successors(calendar.next(ms(from)), |tick| calendar.next(tick.at_ms));
    let ticks = ticks.take(3).map(|tick| {
        let mark = match tick.clock_change {
            Some(ClockChange::Moved { from }) => format!("(for {from})"),
            Some(ClockChange::First) => "(first)".to_owned(),
            Some(ClockChange::Second) => "(second)".to_owned(),
            None => String::new(),
        };
        format!("{tick}{mark}")
    });
    ticks.collect::<Vec<_>>().join(" ")
}

/// In Berlin, 02:00 to 03:00 is missing on 2026-03-29 and comes twice on 2026-10-25.
#[test]
fn a_fixed_time_runs_once_where_the_clock_is_changed() {
    let daily = cron("30 2 * * *", "Europe/Berlin");
    assert_eq!(
        next(&daily, "2026-03-28T12:00:00Z"),
        "2026-03-29T03:00:00+02:00(for 2026-03-29T02:30:00) 2026-03-30T02:30:00+02:00 2026-03-31T02:30:00+02:00"
    );
    assert_eq!(
        next(&daily, "2026-10-24T12:00:00Z"),
        "2026-10-25T02:30:00+02:00(first) 2026-10-26T02:30:00+01:00 2026-10-27T02:30:00+01:00"
    );
}

#[test]
fn an_interval_of_minutes_or_hours_follows_real_time() {
    let hourly = cron("0 * * * *", "Europe/Berlin");
    assert_eq!(
        next(&hourly, "2026-03-29T00:00:00Z"),
        "2026-03-29T03:00:00+02:00 2026-03-29T04:00:00+02:00 2026-03-29T05:00:00+02:00"
    );
    assert_eq!(
        next(&hourly, "2026-10-24T23:00:00Z"),
        "2026-10-25T02:00:00+02:00(first) 2026-10-25T02:00:00+01:00(second) 2026-10-25T03:00:00+01:00"
    );
}

/// On Samoa there was no 30 December 2011.
#[test]
fn a_missing_day_is_made_up_for() {
    assert_eq!(
        next(&cron("0 12 * * FRI", "Pacific/Apia"), "2011-12-24T00:00:00Z"),
        "2011-12-31T00:00:00+14:00(for 2011-12-30T12:00:00) 2012-01-06T12:00:00+14:00 2012-01-13T12:00:00+14:00"
    );
}

#[test]
fn the_rules_for_changed_clocks_can_be_set() {
    let mut daily = cron("30 2 * * *", "Europe/Berlin");
    daily.dst_gap = Some(DstGap::Skip);
    assert!(next(&daily, "2026-03-28T12:00:00Z").starts_with("2026-03-30T02:30:00+02:00 "));
    daily.dst_overlap = Some(DstOverlap::Last);
    assert!(
        next(&daily, "2026-10-24T12:00:00Z")
            .starts_with("2026-10-25T02:30:00+01:00(second) 2026-10-26")
    );
    daily.dst_overlap = Some(DstOverlap::Both);
    assert!(
        next(&daily, "2026-10-25T00:30:00Z")
            .starts_with("2026-10-25T02:30:00+01:00(second) 2026-10-26")
    );
    let mut hourly = cron("0 * * * *", "Europe/Berlin");
    hourly.dst_overlap = Some(DstOverlap::First);
    assert!(next(&hourly, "2026-10-25T00:00:00Z").starts_with("2026-10-25T03:00:00+01:00 "));
}

#[test]
fn dates_and_times_can_be_excluded() {
    let mut hourly = cron("0 9-17 * * *", "Europe/Berlin");
    for exclusion in ["2026-12-24", "* 12-13 * * *", "* * 25-26 12 *"] {
        hourly.exclusions.add(exclusion).unwrap();
    }
    assert_eq!(
        next(&hourly, "2026-12-23T15:30:00Z"),
        "2026-12-23T17:00:00+01:00 2026-12-27T09:00:00+01:00 2026-12-27T10:00:00+01:00"
    );
    // Seven hours on each of 28 days.
    assert_eq!(hourly.count(ms("2026-11-30T23:00:00Z"), ms("2026-12-31T23:00:00Z")), 7 * 28);
    for wrong in ["2026-02-30", "H * * * *", "noon"] {
        assert!(hourly.exclusions.add(wrong).is_err(), "{wrong}");
    }
    assert!((0..100).any(|_| hourly.exclusions.add("0 0 * * *").is_err()));
}

#[test]
fn a_schedule_that_never_runs_again_has_no_tick() {
    let mut daily = cron("0 0 * * *", "Europe/Berlin");
    daily.exclusions.add("* 0-11 * * *").unwrap();
    daily.exclusions.add("0 * * * *").unwrap();
    assert_eq!(daily.next(0), None);
    let mut every = Calendar { schedule: Schedule::Every(Every::new(HOUR_MS, 0)), ..daily };
    assert_eq!(every.next(0), None);
    every.exclusions = Default::default();
    assert_eq!(every.next(u64::MAX), None);
    assert_eq!(cron("* * * * *", "UTC").next(u64::MAX), None);
    assert_eq!(cron("* * * * *", "Asia/Tokyo").next(ms("9999-12-30T21:59:59Z")), None);
}

#[test]
fn an_interval_counts_from_its_start() {
    let mut every = Calendar::new(Schedule::Every(Every::new(90_000, 5_500)));
    let next = |every: &Calendar, after| every.next(after).map(|tick| tick.at_ms);
    assert_eq!(
        [0, 5_500, 95_499, 95_500].map(|after| next(&every, after)),
        [95_500, 95_500, 95_500, 185_500].map(Some)
    );
    assert_eq!((every.count(0, 95_499), every.count(0, 95_500), every.count(95_500, 0)), (0, 1, 0));
    assert_eq!(every.count(0, 1_000 * DAY_MS), 960_000 - 1);
    every.exclusions.add("1970-01-01").unwrap();
    assert_eq!(next(&every, 0), Some(DAY_MS + 5_500));
    assert_eq!(every.count(0, 2 * DAY_MS), 960);
}

#[test]
fn a_single_time_comes_once() {
    let mut once = Calendar::new(Schedule::At(DAY_MS));
    assert_eq!(once.next(DAY_MS - 1).unwrap().to_string(), "1970-01-02T00:00:00+00:00");
    assert_eq!((once.next(DAY_MS), once.count(0, DAY_MS), once.count(0, DAY_MS - 1)), (None, 1, 0));
    once.exclusions.add("1970-01-02").unwrap();
    assert_eq!(once.next(0), None);
}

/// After a weekend without a leader, or after a year.
#[test]
fn missed_ticks_are_counted_without_visiting_them() {
    let minutes = cron("* * * * *", "Europe/Berlin");
    let friday = ms("2026-03-27T17:00:00Z");
    assert_eq!(minutes.count(friday, friday + 60 * HOUR_MS), 60 * 60);
    let seconds = Expression::parse("* * * * * *", true).unwrap();
    let seconds = Calendar { schedule: Schedule::Expression(seconds), ..minutes };
    assert_eq!(seconds.count(friday, friday + 50 * 365 * DAY_MS), 50 * 365 * 86_400);
}
