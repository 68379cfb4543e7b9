//! The days on which an expression runs: the fields for day of month, month and day of week.

use crate::chooser::Choose;
use crate::civil::{Date, Day};
use crate::item::Item;
use crate::syntax::{Field, SyntaxError, Word};

/// The days of a year. In all sets, bit N stands for the value N.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Days {
    pub(crate) months: u16,
    pub(crate) of_month: DaysOfMonth,
    pub(crate) of_week: DaysOfWeek,
    /// Whether a day must meet both day fields, because one of them begins with `*`. Otherwise one is enough.
    /// This is the rule of crontab(5).
    pub(crate) needs_both: bool,
}

/// The field for the day of month.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DaysOfMonth {
    pub(crate) days: u32,
    /// `L`.
    pub(crate) last: bool,
    /// `LW`.
    pub(crate) last_workday: bool,
    /// `15W`: the days whose nearest workday is meant.
    pub(crate) nearest_workday: u32,
}

/// The field for the day of week. Sunday is 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DaysOfWeek {
    pub(crate) days: u8,
    /// `5L`: the last of its kind in the month.
    pub(crate) last: u8,
    /// `5#1`: the first to fifth of its kind in the month.
    pub(crate) nth: [u8; 5],
}

impl Days {
    /// Every day.
    pub(crate) const ALL: Days = Days {
        months: 0x1ffe,
        of_month: DaysOfMonth {
            days: u32::MAX - 1,
            last: false,
            last_workday: false,
            nearest_workday: 0,
        },
        of_week: DaysOfWeek { days: 0x7f, last: 0, nth: [0; 5] },
        needs_both: true,
    };

    pub(crate) fn contains(&self, day: &Day) -> bool {
        if self.months & 1 << day.month == 0 {
            return false;
        }
        let length = day.month_length;
        let of_month = self.of_month.contains(day, length);
        let of_week = self.of_week.contains(day, length);
        if self.needs_both { of_month && of_week } else { of_month || of_week }
    }

    /// Whether there is any such day. Within 28 years, years with and without a leap day begin on each day of the week.
    pub(crate) fn exist(&self) -> bool {
        let first = Date::new(2001, 1, 1).expect("every January has a first").0;
        (first..first + 28 * 366).any(|date| self.contains(&Date(date).day()))
    }
}

impl DaysOfMonth {
    fn contains(&self, day: &Day, length: u32) -> bool {
        self.days & 1 << day.day != 0
            || self.last && day.day == length
            || self.last_workday && day.day == nearest_workday(length, day, length)
            || self.nearest_workday != 0
                && (1..=length).any(|wanted| {
                    self.nearest_workday & 1 << wanted != 0
                        && day.day == nearest_workday(wanted, day, length)
                })
    }

    /// The set and its text without `H`.
    pub(crate) fn parse(
        field: Word<'_>,
        choose: Choose<'_>,
    ) -> Result<(DaysOfMonth, String), SyntaxError> {
        let mut set = DaysOfMonth::default();
        let mut texts = Vec::new();
        if field.text == "?" {
            return Ok((Days::ALL.of_month, "?".to_owned()));
        }
        for item in field.items() {
            let mut text = item.text.to_owned();
            let before_workday = item.text.strip_suffix(['W', 'w']);
            if item.text.eq_ignore_ascii_case("L") {
                set.last = true;
            } else if item.text.eq_ignore_ascii_case("LW") {
                set.last_workday = true;
            } else if let Some(day) = before_workday.and_then(|day| Field::DayOfMonth.value(day)) {
                set.nearest_workday |= 1 << day;
            } else {
                let parsed = Item::parse(item, Field::DayOfMonth, choose)?;
                set.days |= parsed.values as u32;
                text = parsed.text;
            }
            texts.push(text);
        }
        Ok((set, texts.join(",")))
    }
}

/// The day from Monday to Friday that is nearest to `wanted`, in the same month as `day`.
fn nearest_workday(wanted: u32, day: &Day, length: u32) -> u32 {
    match (day.weekday + 35 + wanted - day.day) % 7 {
        6 if wanted == 1 => 3,
        6 => wanted - 1,
        0 if wanted == length => wanted - 2,
        0 => wanted + 1,
        _ => wanted,
    }
}

impl DaysOfWeek {
    fn contains(&self, day: &Day, length: u32) -> bool {
        let nth = self.nth[(day.day as usize - 1) / 7];
        let last = if day.day + 7 > length { self.last } else { 0 };
        (self.days | nth | last) & 1 << day.weekday != 0
    }

    /// Parses the day-of-week field. Also returns its text, with each `H` replaced by the chosen value.
    pub(crate) fn parse(
        field: Word<'_>,
        choose: Choose<'_>,
    ) -> Result<(DaysOfWeek, String), SyntaxError> {
        if field.text == "?" {
            return Ok((Days::ALL.of_week, "?".to_owned()));
        }

        let day_bit = |text| Field::DayOfWeek.value(text).map(|day| 1_u8 << (day % 7));
        let mut set = DaysOfWeek::default();
        let mut texts = Vec::new();
        for item in field.items() {
            if item.text.eq_ignore_ascii_case("L") {
                let advice = "write `5L` for the last Friday";
                return Err(item.error(Field::DayOfWeek, "`L` needs a day", advice));
            }

            let mut text = item.text.to_owned();
            if let Some((day, number)) = item.text.split_once('#') {
                let number = number.parse::<usize>().ok().filter(|number| (1..=5).contains(number));
                let (Some(day), Some(number)) = (day_bit(day), number) else {
                    let problem = format!("`{}` is not a specific day of the month", item.text);
                    let advice = "write `5#1` for the first Friday";
                    return Err(item.error(Field::DayOfWeek, problem, advice));
                };
                set.nth[number - 1] |= day;
            } else if let Some(day) = item.text.strip_suffix(['L', 'l']).and_then(day_bit) {
                set.last |= day;
            } else {
                let parsed = Item::parse(item, Field::DayOfWeek, choose)?;
                set.days |= parsed.values as u8;
                text = parsed.text;
            }
            texts.push(text);
        }

        Ok((set, texts.join(",")))
    }
}
