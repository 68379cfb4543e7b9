//! Searches and counts the times that an expression names on a clock that is never changed.

use std::ops::Range;

use crate::civil::{DAY, Date, Day};
use crate::exclusions::Exclusions;
use crate::pattern::{Pattern, below};

/// The local times at which a schedule is to run. All times are seconds since 1970-01-01 00:00 on the local clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocalTimes<'a> {
    pub(crate) pattern: &'a Pattern,
    pub(crate) exclusions: &'a Exclusions,
}

impl LocalTimes<'_> {
    /// The first time within the range.
    pub(crate) fn first(&self, range: &Range<i64>) -> Option<i64> {
        let mut from = range.start;
        while from < range.end {
            let date = Date(from.div_euclid(DAY));
            let second = from.rem_euclid(DAY) as u32;
            let found = self.day(date).and_then(|day| self.first_on(&day, second));
            if let Some(second) = found {
                return Some(date.0 * DAY + i64::from(second)).filter(|time| *time < range.end);
            }
            from = (date.0 + 1) * DAY;
        }
        None
    }

    /// The number of times within the range. It takes some nanoseconds per day, however many times there are.
    pub(crate) fn count(&self, range: &Range<i64>) -> u64 {
        let mut count = 0;
        let mut from = range.start;
        while from < range.end {
            let date = Date(from.div_euclid(DAY));
            let until = range.end.min((date.0 + 1) * DAY);
            if let Some(day) = self.day(date) {
                let before = |time: i64| self.count_before(&day, (time - date.0 * DAY) as u32);
                count += before(until) - before(from);
            }
            from = until;
        }
        count
    }

    /// The day, if the schedule runs on it.
    fn day(&self, date: Date) -> Option<Day> {
        let day = date.day();
        let runs = self.pattern.days.contains(&day) && !self.exclusions.has_date(date);
        runs.then_some(day)
    }

    /// The minutes of an hour that contain times, as a set.
    fn minutes(&self, day: &Day, hour: u32) -> u64 {
        if self.pattern.hours & 1 << hour == 0 {
            return 0;
        }
        self.pattern.minutes & !self.exclusions.minutes(day, hour)
    }

    /// The first second of a day, not before `from`.
    fn first_on(&self, day: &Day, from: u32) -> Option<u32> {
        let from_hour = from / 3_600;
        let from_minute = from / 60 % 60;
        let from_second = from % 60;
        (from_hour..24).find_map(|hour| {
            let mut minutes = self.minutes(day, hour);
            let mut seconds = self.pattern.seconds;
            if hour == from_hour {
                minutes &= !below(from_minute);
                let left = seconds & !below(from_second);
                match left {
                    // This minute is over.
                    0 => minutes &= !(1 << from_minute),
                    _ if minutes & 1 << from_minute != 0 => seconds = left,
                    _ => {}
                }
            }
            let found = hour * 3_600 + minutes.trailing_zeros() * 60 + seconds.trailing_zeros();
            (minutes != 0).then_some(found)
        })
    }

    /// The number of times on a day before this second, which may be the end of the day.
    fn count_before(&self, day: &Day, end: u32) -> u64 {
        let end_hour = end / 3_600;
        let end_minute = end / 60 % 60;
        let end_second = end % 60;
        let count = |set: u64| u64::from(set.count_ones());
        let whole_hours = (0..end_hour).map(|hour| count(self.minutes(day, hour))).sum::<u64>();
        let last_hour = if end_hour < 24 { self.minutes(day, end_hour) } else { 0 };
        let whole_minutes = whole_hours + count(last_hour & below(end_minute));
        let last_minute = last_hour >> end_minute & 1;
        whole_minutes * count(self.pattern.seconds)
            + last_minute * count(self.pattern.seconds & below(end_second))
    }
}
