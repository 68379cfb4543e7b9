//! Tests of which ticks are due.

use model::ScheduleSpec;
use model::definition::{CatchUp, Deadline, Timing};
use model::instant::{parse_ms, rfc3339_seconds};
use proptest::prelude::*;

use super::*;
use crate::Zones;

const LEADING: Leadership = Leadership { since_ms: 0, is_sole_voter: false };

fn ms(time: &str) -> u64 {
    parse_ms(&format!("2026-{time}")).unwrap()
}

fn timetable(expression: &str, change: impl FnOnce(&mut ScheduleSpec)) -> Timetable {
    let seconds = expression.split(' ').count() == 6;
    let mut spec = ScheduleSpec::new(Timing::Cron { expression: expression.into(), seconds });
    change(&mut spec);
    Timetable::new(&spec, "job", 0, &mut Zones::default()).unwrap()
}

fn after(time: &str) -> Progress {
    Progress { until_ms: ms(time), ..Progress::default() }
}

fn shown(due: &Due) -> Vec<String> {
    let show = |due: &DueTick| {
        let what = due.outcome.map_or(due.trigger.name(), TickOutcome::name);
        let count = if due.count > 1 { format!(" x{}", due.count) } else { String::new() };
        format!("{} {what}{count}", &rfc3339_seconds(due.tick.at_ms)[5..19])
    };
    due.ticks.iter().map(show).collect()
}

/// Follows the schedule from tick to tick, as a leader does that is never late.
fn followed(timetable: &Timetable, from: &str, to: &str) -> Vec<String> {
    let (mut progress, mut now_ms, mut all) = (after(from), ms(from), Vec::new());
    while now_ms <= ms(to) {
        let due = timetable.due(progress, LEADING, now_ms);
        all.extend(shown(&due));
        progress.until_ms = due.until_ms;
        progress.local_s = due.local_s;
        now_ms = due.next_ms.unwrap();
    }
    all
}

#[test]
fn the_policy_decides_what_is_caught_up() {
    let check = |policy, window_ms, max, expected: &[&str]| {
        let hourly =
            timetable("0 * * * *", |spec| spec.catch_up = CatchUp { policy, window_ms, max });
        let due = hourly.due(after("06-01T00:00"), LEADING, ms("06-03T00:20"));
        assert_eq!(shown(&due), expected);
        assert_eq!((due.until_ms, due.next_ms), (ms("06-03T00:00"), Some(ms("06-03T01:00"))));
    };
    check(CatchUpPolicy::Skip, 0, 9, &["06-01T01:00:00 missed(window) x48"]);
    check(
        CatchUpPolicy::Latest,
        0,
        9,
        &["06-01T01:00:00 missed(window) x47", "06-03T00:00:00 catch_up"],
    );
    check(CatchUpPolicy::Latest, 600_000, 9, &["06-01T01:00:00 missed(window) x48"]);
    let all = [
        "06-01T01:00:00 missed(window) x24",
        "06-02T01:00:00 missed(max) x22",
        "06-02T23:00:00 catch_up",
        "06-03T00:00:00 catch_up",
    ];
    check(CatchUpPolicy::All, 0, 2, &all);
}

#[test]
fn the_default_window_is_at_most_a_day() {
    let weekly = timetable("0 0 * * MON", |_| ());
    let due = |now| shown(&weekly.due(after("05-31T00:00"), LEADING, ms(now)));
    assert_eq!(due("06-02T00:00"), ["06-01T00:00:00 catch_up"]);
    assert_eq!(due("06-02T00:01"), ["06-01T00:00:00 missed(window)"]);
}

#[test]
fn all_ticks_of_an_election_run_but_not_those_of_a_restart() {
    let each_second = timetable("* * * * * *", |spec| spec.catch_up.policy = CatchUpPolicy::Latest);
    let due = |is_sole_voter| {
        let leadership = Leadership { since_ms: ms("06-01T00:00:02.500"), is_sole_voter };
        shown(&each_second.due(after("06-01T00:00"), leadership, ms("06-01T00:00:03")))
    };
    assert_eq!(
        due(false),
        ["06-01T00:00:01 failover", "06-01T00:00:02 failover", "06-01T00:00:03 schedule"]
    );
    assert_eq!(due(true), ["06-01T00:00:01 missed(window) x2", "06-01T00:00:03 catch_up"]);
}

#[test]
fn days_of_23_and_25_hours_have_one_run_each() {
    let nightly = timetable("30 2 * * *", |spec| spec.zone = "Europe/Berlin".into());
    let spring = ["03-28T01:30:00 schedule", "03-29T01:00:00 schedule", "03-30T00:30:00 schedule"];
    assert_eq!(followed(&nightly, "03-28T00:00", "03-30T12:00"), spring);
    let autumn =
        ["10-25T00:30:00 schedule", "10-25T01:30:00 suppressed(dst)", "10-26T01:30:00 schedule"];
    assert_eq!(followed(&nightly, "10-24T12:00", "10-26T12:00"), autumn);
}

#[test]
fn a_local_time_does_not_run_again_with_other_zone_data() {
    let in_zone = |zone: &str| timetable("30 2 * * *", |spec| spec.zone = zone.into());
    let first = in_zone("Etc/GMT-2").due(after("06-01T00:00"), LEADING, ms("06-01T00:30"));
    let progress =
        Progress { until_ms: first.until_ms, local_s: first.local_s, ..Progress::default() };
    let second = in_zone("Etc/GMT-1").due(progress, LEADING, ms("06-01T01:30"));
    assert_eq!(
        [shown(&first), shown(&second)],
        [["06-01T00:30:00 schedule"], ["06-01T01:30:00 suppressed(dst)"]]
    );
}

#[test]
fn excluded_ticks_are_recorded_and_never_caught_up() {
    let daily = timetable("0 6 * * *", |spec| spec.exclude = vec!["2026-12-24".into()]);
    let days =
        ["12-23T06:00:00 schedule", "12-24T06:00:00 skipped(excluded)", "12-25T06:00:00 schedule"];
    assert_eq!(followed(&daily, "12-23T00:00", "12-25T12:00"), days);
    let due = daily.due(after("12-23T06:00"), LEADING, ms("12-24T07:00"));
    assert_eq!(shown(&due), ["12-24T06:00:00 skipped(excluded)"]);
}

#[test]
fn ticks_before_a_restore_do_not_run() {
    let progress = Progress { unknown_until_ms: ms("06-01T03:10"), ..after("06-01T00:00") };
    let due = timetable("0 * * * *", |_| ()).due(progress, LEADING, ms("06-01T03:11"));
    assert_eq!(shown(&due), ["06-01T01:00:00 unknown(restore) x3"]);
}

#[test]
fn a_deadline_is_the_next_such_time_of_day() {
    let check = |tick, expected| {
        let by_six = timetable("@daily", |spec| {
            spec.zone = "Europe/Berlin".into();
            spec.deadline = Some(Deadline::TimeOfDay(360));
        });
        assert_eq!(by_six.deadline_ms(ms(tick)), Some(ms(expected)), "{tick}");
    };
    check("06-01T00:30", "06-01T04:00");
    check("06-01T04:00", "06-02T04:00");
    check("10-24T21:00", "10-25T05:00");
}

#[test]
fn missed_ticks_have_one_deadline_that_has_passed_and_those_to_come() {
    let deadlines = |expression, deadline, now| {
        let timetable = timetable(expression, |spec| {
            spec.deadline = deadline;
            spec.catch_up.policy = CatchUpPolicy::Skip;
            spec.exclude = vec!["2026-06-02".into()];
        });
        let due = timetable.due(after("06-01T00:00"), LEADING, ms(now));
        let all = due.ticks.iter().flat_map(|ticks| timetable.missed_deadlines(ticks, ms(now)));
        let show = |ms| rfc3339_seconds(ms)[5..16].to_owned();
        Vec::from_iter(all.map(|(by_ms, tick_ms)| format!("{} by {}", show(tick_ms), show(by_ms))))
    };
    let (by_six, in_two_hours) = (Some(Deadline::TimeOfDay(360)), Some(Deadline::After(7_200_000)));
    let first = "06-01T02:30 by 06-01T06:00";
    assert_eq!(deadlines("30 2 * * *", by_six, "06-01T04:00"), [first]);
    assert_eq!(deadlines("30 2 * * *", by_six, "06-02T09:00"), [first], "the second is excluded");
    assert_eq!(
        deadlines("30 2 * * *", by_six, "06-20T04:00"),
        ["06-19T02:30 by 06-19T06:00", "06-20T02:30 by 06-20T06:00"]
    );
    assert_eq!(deadlines("0 * * * *", by_six, "06-01T05:30"), ["06-01T01:00 by 06-01T06:00"]);
    assert_eq!(
        deadlines("0 * * * *", in_two_hours, "06-20T04:10"),
        ["06-20T02:00 by 06-20T04:00", "06-20T03:00 by 06-20T05:00", "06-20T04:00 by 06-20T06:00"]
    );
    assert_eq!(deadlines("* * * * * *", in_two_hours, "12-01T00:00").len(), 101);
    assert!(deadlines("0 * * * *", None, "06-20T04:10").is_empty());
}

proptest! {
    /// However late the leader is, the entries follow each other without a gap.
    #[test]
    fn each_tick_is_in_exactly_one_entry(
        expression in prop::sample::select(&["*/20 * * * *", "30 2 * * *", "7 1-3 * * *", "0 12 * * MON"][..]),
        policy in prop::sample::select(&CatchUpPolicy::ALL),
        max in 1..5_u32,
        steps in prop::collection::vec(prop_oneof![0..40_000_u64, 0..400_000_000_u64], 1..12),
    ) {
        let timetable = timetable(expression, |spec| {
            spec.zone = "Europe/Berlin".into();
            spec.exclude = vec!["2026-10-26".into(), "* 3 * * *".into()];
            spec.catch_up = CatchUp { policy, window_ms: 0, max };
        });
        let plain = timetable.without_exclusions();
        let all = Calendar { dst_gap: Some(DstGap::RunAfter), dst_overlap: Some(DstOverlap::Both), ..plain };
        let mut progress = after("10-22T00:00");
        let (mut now_ms, mut expected) = (progress.until_ms, all.next(progress.until_ms).unwrap());
        for step in steps {
            now_ms += step;
            let due = timetable.due(progress, LEADING, now_ms);
            for entry in &due.ticks {
                prop_assert_eq!(entry.tick.at_ms, expected.at_ms);
                let runs = timetable.ticks(expected.at_ms - 1).next().unwrap().at_ms == expected.at_ms;
                prop_assert!(entry.outcome.is_some() || (runs && entry.count == 1));
                (1..entry.count).for_each(|_| expected = all.next(expected.at_ms).unwrap());
                prop_assert_eq!(entry.last_ms, expected.at_ms);
                expected = all.next(expected.at_ms).unwrap();
            }
            prop_assert!(expected.at_ms > now_ms && due.next_ms == Some(expected.at_ms));
            prop_assert!(due.ticks.iter().filter(|entry| entry.outcome.is_none()).count() <= max as usize);
            progress.until_ms = due.until_ms;
            progress.local_s = due.local_s;
        }
    }
}
