//! Dates and times as a calendar and a clock on the wall show them, without a time zone.
//!
//! Both are ordinary numbers, days and seconds since 1970-01-01 00:00, so that searching for a time is arithmetic.

use std::fmt;

use jiff::{SignedDuration, civil};

const EPOCH: civil::Date = civil::date(1970, 1, 1);

/// Seconds per day.
pub(crate) const DAY: i64 = 86_400;

/// A date of the Gregorian calendar, counted in days since 1970-01-01.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Date(pub(crate) i64);

/// A date and a time of day, counted in seconds since 1970-01-01 00:00 on the same clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LocalTime(pub(crate) i64);

/// What a calendar shows for a date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Day {
    /// 1 to 12.
    pub(crate) month: u32,
    /// 1 to 31.
    pub(crate) day: u32,
    /// The number of days of the month.
    pub(crate) month_length: u32,
    /// 0 is Sunday, 6 Saturday.
    pub(crate) weekday: u32,
}

impl Date {
    /// The date of a year, month and day; `None` if the month does not have this day.
    pub fn new(year: u16, month: u8, day: u8) -> Option<Date> {
        let date = civil::Date::new(year.try_into().ok()?, month as i8, day as i8).ok()?;
        Some(Date(date.duration_since(EPOCH).as_secs() / DAY))
    }

    /// Parses `2026-12-24`.
    pub fn parse(text: &str) -> Option<Date> {
        let mut parts = text.split('-');
        let mut number = |length| {
            let part = parts.next()?;
            let is_number = part.len() == length && part.bytes().all(|byte| byte.is_ascii_digit());
            if is_number { part.parse::<u16>().ok() } else { None }
        };

        let year = number(4)?;
        let month = number(2)?;
        let day = number(2)?;
        if parts.next().is_some() {
            return None;
        }
        Date::new(year, month as u8, day as u8)
    }

    /// The day of the week: `Mon`.
    pub fn weekday(self) -> &'static str {
        ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"][self.day().weekday as usize]
    }

    pub(crate) fn day(self) -> Day {
        let date = self.civil();
        Day {
            month: date.month() as u32,
            day: date.day() as u32,
            month_length: date.days_in_month() as u32,
            weekday: date.weekday().to_sunday_zero_offset() as u32,
        }
    }

    /// The nearest date that `jiff` can represent: it ends with the year 9999.
    fn civil(self) -> civil::Date {
        EPOCH.saturating_add(SignedDuration::from_secs(self.0 * DAY))
    }
}

impl LocalTime {
    /// The seconds since 1970-01-01 00:00 on the same clock.
    pub fn seconds(self) -> i64 {
        self.0
    }

    /// The date, without the time of day.
    pub fn date(self) -> Date {
        Date(self.0.div_euclid(DAY))
    }

    /// Hour, minute and second.
    pub fn time_of_day(self) -> (u8, u8, u8) {
        let second = self.0.rem_euclid(DAY);
        ((second / 3_600) as u8, (second / 60 % 60) as u8, (second % 60) as u8)
    }
}

impl fmt::Display for Date {
    /// `2026-12-24`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.civil())
    }
}

impl fmt::Display for LocalTime {
    /// `2026-12-24T18:30:00`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (hour, minute, second) = self.time_of_day();
        write!(f, "{}T{hour:02}:{minute:02}:{second:02}", self.date())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_numbered_without_gaps() {
        let mut next = Date::new(1969, 1, 1).unwrap();
        for year in 1969..2405 {
            for month in 1..=12 {
                for day in 1..=next.day().month_length {
                    let date = Date::new(year, month as u8, day as u8).unwrap();
                    assert_eq!(date, next);
                    let shown = date.day();
                    assert_eq!(
                        (date.civil().year(), shown.month, shown.day),
                        (year as i16, month, day)
                    );
                    next = Date(next.0 + 1);
                }
            }
        }
        assert_eq!([Date(0), Date::new(2026, 12, 25).unwrap()].map(Date::weekday), ["Thu", "Fri"]);
    }

    #[test]
    fn dates_are_parsed_and_shown() {
        for text in ["1970-01-01", "2024-02-29", "2026-12-24", "9999-12-31"] {
            assert_eq!(Date::parse(text).unwrap().to_string(), text);
        }
        for wrong in
            ["2026-02-29", "2026-13-01", "2026-1-1", "2026-01-00", "24.12.2026", "2026-12-24-1", ""]
        {
            assert_eq!(Date::parse(wrong), None, "{wrong}");
        }
        assert_eq!(LocalTime(951_782_400 + 3_723).to_string(), "2000-02-29T01:02:03");
    }
}
