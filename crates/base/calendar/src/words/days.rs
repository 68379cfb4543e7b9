//! Describes days: `on every day`, `on day 1 of the month`, `Monday to Friday`.

use super::{list, numbers, run, values};
use crate::days::{Days, DaysOfMonth, DaysOfWeek};

const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
/// In the order of an ordinary week.
const WEEKDAYS: [&str; 7] =
    ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];
const NUMBERS: [&str; 5] = ["first", "second", "third", "fourth", "fifth"];

/// The days, to be appended to the times. After a list of times, `on every day` is worth saying.
pub(super) fn describe(days: &Days, after_list: bool) -> String {
    let months = months(days.months);
    let is_every_date = days.of_month == Days::ALL.of_month;
    let is_every_weekday = days.of_week == Days::ALL.of_week;
    let is_every_day = if days.needs_both {
        is_every_date && is_every_weekday
    } else {
        is_every_date || is_every_weekday
    };
    let of_month = || format!(" {}", of_month(&days.of_month, &months));
    let of_week = || of_week(&days.of_week, &months);
    match &months {
        None if is_every_day => if after_list { " on every day" } else { "" }.to_owned(),
        Some(months) if is_every_day && after_list => format!(" on every day in {months}"),
        Some(months) if is_every_day => format!(" in {months}"),
        _ if is_every_date => of_week(),
        _ if is_every_weekday => of_month(),
        // What crontab(5) says about two restricted fields surprises almost everybody.
        _ if days.needs_both => format!("{}, but only{}", of_month(), without_comma(&of_week())),
        _ => {
            let also = of_week();
            format!("{}, and also{} whatever the date", of_month(), without_comma(&also))
        }
    }
}

fn without_comma(text: &str) -> &str {
    text.strip_prefix(',').unwrap_or(text)
}

/// `None` for the whole year.
fn months(months: u16) -> Option<String> {
    let months = u64::from(months) >> 1;
    match run(months) {
        Some((0, 11)) => None,
        Some((first, last)) if last - first > 1 => {
            Some(format!("{} to {}", MONTHS[first as usize], MONTHS[last as usize]))
        }
        _ => Some(list(values(months).map(|month| MONTHS[month as usize].to_owned()).collect())),
    }
}

/// `on day 1 of the month`, `on the last day of February`.
fn of_month(set: &DaysOfMonth, months: &Option<String>) -> String {
    let mut parts = Vec::new();
    if set.days != 0 {
        let plural = if set.days.count_ones() == 1 { "" } else { "s" };
        parts.push(format!("day{plural} {}", numbers(u64::from(set.days))));
    }
    for day in values(u64::from(set.nearest_workday)) {
        parts.push(format!("the workday nearest to day {day}"));
    }
    if set.last {
        parts.push("the last day".to_owned());
    }
    if set.last_workday {
        parts.push("the last workday".to_owned());
    }

    format!("on {} of {}", list(parts), months.as_deref().unwrap_or("the month"))
}

/// ` on Friday`, `, Monday to Friday` or ` on the first Monday of the month`.
fn of_week(set: &DaysOfWeek, months: &Option<String>) -> String {
    let weekdays = |set: u8| {
        // Sunday is bit 0, but comes last.
        let set = u64::from(set >> 1 | (set & 1) << 6);
        values(set).map(|day| WEEKDAYS[day as usize])
    };

    let mut monthly = Vec::new();
    for (days, number) in set.nth.iter().zip(NUMBERS) {
        monthly.extend(weekdays(*days).map(|day| format!("the {number} {day}")));
    }
    monthly.extend(weekdays(set.last).map(|day| format!("the last {day}")));

    let weekly: Vec<&str> = weekdays(set.days).collect();
    if !monthly.is_empty() {
        let parts = weekly.iter().map(|day| format!("every {day}")).chain(monthly);
        let months = months.as_deref().unwrap_or("the month");
        return format!(" on {} of {months}", list(parts.collect()));
    }

    let months = months.as_ref().map(|months| format!(" in {months}")).unwrap_or_default();
    let are_consecutive = WEEKDAYS.windows(weekly.len()).any(|days| days == weekly);
    if are_consecutive && let [first, _, .., last] = weekly[..] {
        return format!(", {first} to {last}{months}");
    }
    format!(" on {}{months}", list(weekly.into_iter().map(str::to_owned).collect()))
}
