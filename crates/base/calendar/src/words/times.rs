//! Describes times of day: `at 02:30`, `every 15 minutes from 09:00 to 17:59`.

use super::{list, numbers, run, values};
use crate::pattern::{Pattern, below};

/// So many times are listed; more are described.
const LISTED_MAX: u32 = 6;

/// The times of day, and whether they are listed one by one.
pub(super) fn describe(pattern: &Pattern) -> (String, bool) {
    let Pattern { seconds, minutes, hours, .. } = *pattern;
    let hours = u64::from(hours);
    let count = seconds.count_ones() * minutes.count_ones() * hours.count_ones();
    if count <= LISTED_MAX {
        return (listed(seconds, minutes, hours), true);
    }
    if seconds != 1 {
        let limit = match minutes {
            _ if minutes == below(60) && is_regular(seconds, 60) => String::new(),
            _ if minutes == below(60) => " of every minute".to_owned(),
            _ => format!(" in {}", named(minutes, "minute")),
        };
        let in_hours = in_hours(hours, minutes != below(60));
        return (format!("{}{limit}{in_hours}", repeated(seconds, 60, "second")), false);
    }
    if minutes != 1 {
        let in_hours = in_hours(hours, !is_regular(minutes, 60));
        return (format!("{}{in_hours}", repeated(minutes, 60, "minute")), false);
    }
    match run(hours) {
        _ if is_regular(hours, 24) => (repeated(hours, 24, "hour"), false),
        Some((first, last)) => (format!("every hour from {first:02}:00 to {last:02}:00"), false),
        None => (listed(seconds, minutes, hours), true),
    }
}

fn listed(seconds: u64, minutes: u64, hours: u64) -> String {
    let times = values(hours).flat_map(|hour| {
        values(minutes).flat_map(move |minute| {
            values(seconds).map(move |second| match seconds {
                1 => format!("{hour:02}:{minute:02}"),
                _ => format!("{hour:02}:{minute:02}:{second:02}"),
            })
        })
    });
    format!("at {}", list(times.collect()))
}

/// Whether the same interval lies between all values, also from the last one to the first of the next cycle.
fn is_regular(set: u64, cycle: u32) -> bool {
    let count = set.count_ones();
    count > 1
        && cycle.is_multiple_of(count)
        && values(set).eq((0..cycle).step_by((cycle / count) as usize))
}

/// `every minute`, `every 15 minutes` or `at minute 17`.
fn repeated(set: u64, cycle: u32, unit: &str) -> String {
    match cycle / set.count_ones() {
        _ if !is_regular(set, cycle) => format!("at {}", named(set, unit)),
        1 => format!("every {unit}"),
        interval => format!("every {interval} {unit}s"),
    }
}

/// `minute 17`, `minutes 5 and 20`.
fn named(set: u64, unit: &str) -> String {
    let plural = if set.count_ones() == 1 { "" } else { "s" };
    format!("{unit}{plural} {}", numbers(set))
}

/// The hours to which minutes are limited. `of_each` says that certain minutes of each hour are meant.
fn in_hours(hours: u64, of_each: bool) -> String {
    let each = if of_each { " of every hour" } else { "" };
    match run(hours) {
        Some((0, 23)) => each.to_owned(),
        Some((first, last)) if first == last => format!(" from {first:02}:00 to {last:02}:59"),
        Some((first, last)) => format!("{each} from {first:02}:00 to {last:02}:59"),
        None => format!(" in the {}", named(hours, "hour")),
    }
}
