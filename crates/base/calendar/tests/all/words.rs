//! The descriptions of expressions.

// The lint also applies to helpers outside of `#[test]` functions.
#![allow(clippy::unwrap_used)]

use calendar::Expression;

fn check(cases: &[(&str, &str)], seconds: bool) {
    for (expression, words) in cases {
        let parsed = Expression::parse(expression, seconds).unwrap();
        assert_eq!(parsed.describe(), *words, "{expression}");
    }
}

#[test]
fn times_are_listed_or_described() {
    let cases = [
        ("30 2 * * *", "at 02:30 on every day"),
        ("0,30 9,17 * * *", "at 09:00, 09:30, 17:00 and 17:30 on every day"),
        ("* * * * *", "every minute"),
        ("*/15 9-17 * * 1-5", "every 15 minutes from 09:00 to 17:59, Monday to Friday"),
        ("* 14 * * *", "every minute from 14:00 to 14:59"),
        ("17 * * * *", "at minute 17 of every hour"),
        ("30 9-17 * * *", "at minute 30 of every hour from 09:00 to 17:59"),
        ("*/7 * * * *", "at minutes 0, 7, 14 … 56 of every hour"),
        ("10-20 */2 * * *", "at minutes 10 to 20 in the hours 0, 2, 4 … 22"),
        ("0 * * * *", "every hour"),
        ("0 */6 * * *", "at 00:00, 06:00, 12:00 and 18:00 on every day"),
        ("0 */2 * * *", "every 2 hours"),
        ("0 9-17 * * *", "every hour from 09:00 to 17:00"),
        (
            "0 1-9,20 * * *",
            "at 01:00, 02:00, 03:00, 04:00, 05:00, 06:00, 07:00, 08:00, 09:00 and 20:00 on every day",
        ),
        ("*/15 14 * * *", "at 14:00, 14:15, 14:30 and 14:45 on every day"),
    ];
    check(&cases, false);
    let cases = [
        ("0 30 2 * * *", "at 02:30 on every day"),
        ("15 30 2 * * *", "at 02:30:15 on every day"),
        ("* * * * * *", "every second"),
        ("*/10 * * * * *", "every 10 seconds"),
        ("5 * * * * *", "at second 5 of every minute"),
        ("*/10 30 * * * *", "every 10 seconds in minute 30 of every hour"),
        ("*/10 * 8 * * *", "every 10 seconds from 08:00 to 08:59"),
    ];
    check(&cases, true);
}

#[test]
fn days_are_described() {
    let cases = [
        ("0 0 1 * *", "at 00:00 on day 1 of the month"),
        ("0 0 1,15 * *", "at 00:00 on days 1 and 15 of the month"),
        ("0 0 1 1 *", "at 00:00 on day 1 of January"),
        ("0 0 L 2 *", "at 00:00 on the last day of February"),
        (
            "0 0 LW,15W * *",
            "at 00:00 on the workday nearest to day 15 and the last workday of the month",
        ),
        ("0 0 * 6-8 *", "at 00:00 on every day in June to August"),
        ("* * * 1,7 *", "every minute in January and July"),
        ("0 0 * * 0", "at 00:00 on Sunday"),
        ("0 0 * 1 MON-WED", "at 00:00, Monday to Wednesday in January"),
        ("0 0 * * FRI-SUN", "at 00:00, Friday to Sunday"),
        ("0 0 * * 1,3,5", "at 00:00 on Monday, Wednesday and Friday"),
        ("0 0 * * 1#1,5L", "at 00:00 on the first Monday and the last Friday of the month"),
        ("0 0 * 11 THU#4", "at 00:00 on the fourth Thursday of November"),
    ];
    check(&cases, false);
}

#[test]
fn the_rule_for_both_day_fields_is_said() {
    let cases = [
        ("0 0 13 * 5", "at 00:00 on day 13 of the month, and also on Friday whatever the date"),
        (
            "0 0 1 * 1-5",
            "at 00:00 on day 1 of the month, and also Monday to Friday whatever the date",
        ),
        ("0 8 */2 * 1", "at 08:00 on days 1, 3, 5 … 31 of the month, but only on Monday"),
        // Every day of the week is enough, so the day of the month does not matter.
        ("0 0 1 * 0-6", "at 00:00 on every day"),
    ];
    check(&cases, false);
}
