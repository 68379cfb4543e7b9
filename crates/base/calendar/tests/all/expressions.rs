//! Which days and times an expression names, what `H` chooses, and what is refused.

// The lint also applies to helpers outside of `#[test]` functions.
#![allow(clippy::unwrap_used)]

use calendar::{Calendar, Expression, Field, Schedule};
use jiff::Timestamp;
use proptest::prelude::*;

/// The next ticks in UTC after an instant, without the year and the seconds if they are zero.
fn next(expression: &str, seconds: bool, from: &str, count: usize) -> String {
    let expression = Expression::parse(expression, seconds).unwrap();
    let calendar = Calendar::new(Schedule::Expression(expression));
    let from: Timestamp = from.parse().unwrap();
    let first = calendar.next(from.as_millisecond() as u64);
    let ticks = std::iter::successors(first, |tick| calendar.next(tick.at_ms)).take(count);
    ticks.map(|tick| tick.local.to_string().replace(":00", "")).collect::<Vec<_>>().join(" ")
}

#[test]
fn ticks_are_strictly_after_an_instant() {
    let check = |from, wanted| assert_eq!(next("0 12 * * *", false, from, 1), wanted, "{from}");
    check("2026-01-01T11:59:59.999Z", "2026-01-01T12");
    check("2026-01-01T12:00:00Z", "2026-01-02T12");
    check("2026-01-01T12:00:00.001Z", "2026-01-02T12");
    let minutes = next("* * * * *", false, "2026-12-31T23:59:00.5Z", 2);
    assert_eq!(minutes, "2027-01-01T00 2027-01-01T00:01");
}

#[test]
fn days_of_the_month_are_found() {
    let check = |expression: &str, wanted| {
        let expression = format!("0 0 {expression}");
        assert_eq!(next(&expression, false, "2026-01-01T00:00:00Z", 4), wanted, "{expression}");
    };
    // Months without a 31st are left out.
    check("31 * *", "2026-01-31T00 2026-03-31T00 2026-05-31T00 2026-07-31T00");
    check("L * *", "2026-01-31T00 2026-02-28T00 2026-03-31T00 2026-04-30T00");
    check("29 2 *", "2028-02-29T00 2032-02-29T00 2036-02-29T00 2040-02-29T00");
    // 31 January 2026 and 28 February are Saturdays, 31 May is a Sunday.
    check("LW * *", "2026-01-30T00 2026-02-27T00 2026-03-31T00 2026-04-30T00");
    check("31W * *", "2026-01-30T00 2026-03-31T00 2026-05-29T00 2026-07-31T00");
    // 1 February is a Sunday, 1 August a Saturday. The workday stays within the month.
    check("1W 2,8 *", "2026-02-02T00 2026-08-03T00 2027-02-01T00 2027-08-02T00");
    check("1-20/9 * ?", "2026-01-10T00 2026-01-19T00 2026-02-01T00 2026-02-10T00");
}

#[test]
fn days_of_the_week_are_found() {
    let check = |expression: &str, wanted| {
        let expression = format!("0 0 {expression}");
        assert_eq!(next(&expression, false, "2026-01-01T00:00:00Z", 3), wanted, "{expression}");
    };
    for sunday in ["0", "7", "sun", "SUN-SUN", "*/7"] {
        check(&format!("* * {sunday}"), "2026-01-04T00 2026-01-11T00 2026-01-18T00");
    }
    check("* * FRI-SUN", "2026-01-02T00 2026-01-03T00 2026-01-04T00");
    check("? * 5L", "2026-01-30T00 2026-02-27T00 2026-03-27T00");
    check("* * MON#1,7#3", "2026-01-05T00 2026-01-18T00 2026-02-02T00");
    check("* 2 MON#5", "2044-02-29T00 2072-02-29T00 2112-02-29T00");
}

/// crontab(5): one is enough, unless one of them begins with `*`.
#[test]
fn both_day_fields_are_combined_as_by_cron() {
    let check = |expression: &str, wanted| {
        assert_eq!(next(expression, false, "2026-01-01T00:00:00Z", 3), wanted, "{expression}");
    };
    check("0 0 13 * 5", "2026-01-02T00 2026-01-09T00 2026-01-13T00");
    check("0 0 */2 * 5", "2026-01-09T00 2026-01-23T00 2026-02-13T00");
    check("0 0 31 2 5", "2026-02-06T00 2026-02-13T00 2026-02-20T00");
}

#[test]
fn seconds_are_read_if_asked_for() {
    let ticks = next("*/30 59 23 * * *", true, "2026-01-01T00:00:00Z", 3);
    assert_eq!(ticks, "2026-01-01T23:59 2026-01-01T23:59:30 2026-01-02T23:59");
    assert_eq!(next("@daily", true, "2026-01-01T00:00:00Z", 1), "2026-01-02T00");
    for (expression, seconds) in [("* * * * * *", false), ("* * * * *", true)] {
        assert!(Expression::parse(expression, seconds).is_err(), "{expression}");
    }
}

/// If this test fails, the times of existing schedules would change: correct the code, not the expressions.
#[test]
fn a_choice_depends_on_the_name_alone() {
    let check = |expression: &str, wanted: &str| {
        let parsed = Expression::parse(expression, false).unwrap();
        assert!(parsed.has_choice() && parsed.to_string() == expression);
        let resolved = parsed.resolve("nightly");
        assert!(!resolved.has_choice());
        assert_eq!(resolved.to_string(), wanted, "{expression}");
        assert_eq!(resolved, Expression::parse(wanted, false).unwrap());
    };
    check("H H * * *", "58 11 * * *");
    check("~ ~ ? * *", "58 11 ? * *");
    check("H(0-7) 2 H H h", "6 2 22 7 5");
    check("0~7 2 * * THU,H", "6 2 * * THU,5");
    check("H/15 H(9-17)/4 H/10 * *", "13-59/15 12-17/4 4-28/10 * *");
    let certain = Expression::parse("0 0 ? * THU", false).unwrap();
    assert!(!certain.has_choice() && certain.resolve("nightly") == certain);
}

#[test]
fn errors_say_what_to_write() {
    let check = |expression: &str, part: &str, wanted: &str| {
        let error = Expression::parse(expression, false).unwrap_err();
        assert_eq!(error.to_string(), wanted, "{expression}");
        assert_eq!(&expression[error.span], part, "{expression}");
    };
    check("60 * * * *", "60", "minute: `60` is not a number from 0 to 59");
    check("0 5/15 * * *", "5/15", "hour: `5/15` has a step but no range; write `5-23/15`");
    check("/5 * * * *", "/5", "minute: `/5` has a step but no range; write `*/5`");
    check("*/90 * * * *", "90", "minute: `/90` is not a step from 1 to 60");
    check("0  22-6 * * *", "22-6", "hour: `22-6` ends before it begins; write `22-23,0-6`");
    check("0 0 * * SAT-1", "SAT-1", "day of week: `SAT-1` ends before it begins; write `6,0-1`");
    check("1,,2 * * * *", "", "minute: an item of the list is empty; leave out the comma");
    check(
        "0 0 * * Monday",
        "Monday",
        "day of week: `Monday` is not a number from 0 to 7 or a name from SUN to SAT; write `Mon`",
    );
    check(
        "0 0 30 2 *",
        "30",
        "day of month: there is no day `30` in these months; write `L` for the last day of a month",
    );
    check(
        "0 0 31 H *",
        "31",
        "day of month: there is no day `31` in these months; write `L` for the last day of a month",
    );
    check(
        "0 0 H(1-31) * *",
        "H(1-31)",
        "day of month: `H(1-31)` could choose a day that some months do not have; choose from 1 to 28",
    );
    check("0 0 * * L", "L", "day of week: `L` needs a day; write `5L` for the last Friday");
    check(
        "0 0 * *",
        "0 0 * *",
        "the expression has 4 fields instead of 5; write minute, hour, day of month, month and day of week: `30 2 * * *`",
    );
    let error = Expression::parse("0 0 ? * ?x", false).unwrap_err();
    assert_eq!(error.field, Some(Field::DayOfWeek));
}

#[test]
fn malformed_expressions_are_refused() {
    for expression in [
        "",
        " ",
        "@",
        "@Daily",
        "@daily 5",
        "@reboot",
        "* * * * * # every minute",
        "** * * * *",
        "*5 * * * *",
        "+5 * * * *",
        "-5 * * * *",
        "5- * * * *",
        "1-2-3 * * * *",
        "*/-5 * * * *",
        "*/0 * * * *",
        "0-10/ * * * *",
        "? * * * *",
        "0 0 ?,1 * *",
        "0 0 * ? *",
        "0 L * * *",
        "0 0 W * *",
        "0 0 32W * *",
        "0 0 1-5W * *",
        "0 0 * * 3W",
        "0 0 * * #2",
        "0 0 * * 5#0",
        "0 0 * * 5#6",
        "0 0 5#2 * *",
        "0 0 * MON *",
        "0 0 * * JAN",
        "H() * * * *",
        "H(5) * * * *",
        "H(9-5) * * * *",
        "H5 * * * *",
        "0 0 LW * */7",
        "é * * * *",
        "0 0 * * éé",
        "99999999999999999999 * * * *",
        "0 24 * * *",
        "0 0 0 * *",
        "0 0 * 0 *",
        "0 0 * * 8",
    ] {
        assert!(Expression::parse(expression, false).is_err(), "{expression}");
    }
    assert!(Expression::parse(&format!("{}1 * * * *", "1,".repeat(1_000)), false).is_err());
}

/// A field that is valid in many cases.
fn field() -> impl Strategy<Value = String> {
    let items = [
        "*", "*", "*", "1", "7", "28", "30", "31", "1-5", "*/2", "*/7", "H", "H/3", "H(2-6)", "~",
        "?", "L", "LW", "31W", "5L", "1#5", "FRI-SUN", "FEB",
    ];
    let item = prop_oneof![
        9 => prop::sample::select(items.to_vec()).prop_map(str::to_owned),
        1 => "[0-9*/,#LWHh~()?-]{1,3}",
    ];
    prop::collection::vec(item, 1..3).prop_map(|items| items.join(","))
}

proptest! {
    #[test]
    fn whatever_is_accepted_can_be_used(fields in prop::collection::vec(field(), 5), name: String) {
        let text = fields.join(" ");
        if let Ok(expression) = Expression::parse(&text, false) {
            prop_assert_eq!(&expression.to_string(), &text);
            let resolved = expression.resolve(&name);
            prop_assert_eq!(Expression::parse(&resolved.to_string(), false).unwrap(), resolved.clone());
            prop_assert!(!resolved.describe().is_empty());
            let calendar = Calendar::new(Schedule::Expression(resolved));
            prop_assert!(calendar.next(0).is_some(), "{}", text);
        }
    }
}
