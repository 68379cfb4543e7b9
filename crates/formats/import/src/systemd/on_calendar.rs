//! Translates the calendar events of systemd.time(7) into cron expressions.
//!
//! systemd needs both the weekday and the day of the month, where cron takes either. So the other
//! weekdays are excluded, unless `MON#1` or `MONL` says the same.

use calendar::{Expression, Zone};
use model::ScheduleSpec;
use model::definition::{DstGap, DstOverlap, Timing};

use crate::context::Context;
use crate::outcome::{Outcome, refusal};

const WEEKDAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

const SHORTHANDS: [(&str, &str); 13] = [
    ("minutely", "*:*"),
    ("hourly", "*:0"),
    ("daily", "0:0"),
    ("weekly", "Mon"),
    ("monthly", "*-1"),
    ("quarterly", "1,4,7,10-1"),
    ("semiannually", "1,7-1"),
    ("semi-annually", "1,7-1"),
    ("biannually", "1,7-1"),
    ("bi-annually", "1,7-1"),
    ("anually", "1-1"),
    ("yearly", "1-1"),
    ("annually", "1-1"),
];

/// An event, split into its parts.
struct Event<'a> {
    /// Monday is 1, and Sunday 7. Empty for all.
    weekdays: Vec<usize>,
    /// Year, month and day.
    date: [&'a str; 3],
    /// Whether the day counts from the end of the month.
    is_from_end: bool,
    /// Hour, minute and second.
    time: [&'a str; 3],
}

pub(super) fn schedule(text: &str, context: &Context<'_>) -> Outcome<ScheduleSpec> {
    let named = text.rsplit_once(' ').filter(|(_, last)| last.starts_with(char::is_alphabetic));
    let (text, zone) = named.unwrap_or((text, &context.zone));
    let zone = Zone::find(zone)
        .ok_or_else(|| refusal(format!("`{zone}` is not a time zone such as `Europe/Berlin`")))?;
    let shorthand = SHORTHANDS.iter().find(|(name, _)| name.eq_ignore_ascii_case(text.trim()));
    let event = Event::parse(shorthand.map_or(text, |(_, long)| long));
    let event = event.ok_or_else(|| {
        refusal(format!("`{text}` is not a calendar event such as `Mon *-*-* 02:30`"))
    })?;
    let schedule = match event.date[0] {
        "*" => event.repeated()?,
        _ => event.once(&zone, context.now_ms)?,
    };
    // For systemd, a time that the clock skips does not come, and no time comes twice.
    let changes_clocks = !zone.name().ends_with("UTC") && event.date[0] == "*";
    Ok(ScheduleSpec {
        zone: zone.name().to_owned(),
        dst_gap: changes_clocks.then_some(DstGap::Skip),
        dst_overlap: changes_clocks.then_some(DstOverlap::First),
        ..schedule
    })
}

impl<'a> Event<'a> {
    fn parse(text: &'a str) -> Option<Event<'a>> {
        let mut words = text.split_ascii_whitespace().peekable();
        let names = words.next_if(|word| word.starts_with(char::is_alphabetic));
        let weekdays = names.map_or(Some(Vec::new()), weekdays)?;
        let date_text = words.next_if(|word| !word.contains(':')).unwrap_or("*-*");
        let date = match date_text.split(['-', '~']).collect::<Vec<_>>()[..] {
            [month, day] => ["*", month, day],
            [year, month, day] => [year, month, day],
            _ => return None,
        };
        let time = match words.next().unwrap_or("0:0").split(':').collect::<Vec<_>>()[..] {
            [hour, minute] => [hour, minute, "0"],
            [hour, minute, second] => [hour, minute, second],
            _ => return None,
        };
        words.next().is_none().then_some(Event {
            weekdays,
            date,
            is_from_end: date_text.contains('~'),
            time,
        })
    }

    fn repeated(&self) -> Outcome<ScheduleSpec> {
        let [hour, minute, second] = self.time;
        let (day, weekday, exclude) = self.days()?;
        let fields =
            [field(minute, 0, 59)?, field(hour, 0, 23)?, day, field(self.date[1], 1, 12)?, weekday];
        let second = field(second, 0, 59)?;
        let seconds = second != "0";
        let expression =
            if seconds { format!("{second} {}", fields.join(" ")) } else { fields.join(" ") };
        Expression::parse(&expression, seconds).map_err(refusal)?;
        Ok(ScheduleSpec { exclude, ..ScheduleSpec::new(Timing::Cron { expression, seconds }) })
    }

    /// The two day fields, and what has to be excluded.
    fn days(&self) -> Outcome<(String, String, Vec<String>)> {
        let any = || "*".to_owned();
        let mut day = field(self.date[2], 1, 31)?;

        // One weekday within one week of the month has a notation of its own.
        if let [weekday] = self.weekdays[..] {
            if self.is_from_end && matches!(day.as_str(), "7-31/1" | "1-7") {
                return Ok((any(), format!("{}L", name(weekday)), Vec::new()));
            }
            let week = ["1-7", "8-14", "15-21", "22-28"].iter().position(|week| *week == day);
            if !self.is_from_end
                && let Some(week) = week
            {
                return Ok((any(), format!("{}#{}", name(weekday), week + 1), Vec::new()));
            }
        }

        if self.is_from_end {
            if day != "1" {
                return Err(refusal(
                    "a schedule can count only the last day or weekday from the end of a month",
                ));
            }
            day = "L".to_owned();
        }

        let list = |wanted: bool| {
            let days = (1..=7).filter(|day| self.weekdays.contains(day) == wanted);
            days.map(name).collect::<Vec<_>>().join(",")
        };
        let excluded = list(false);
        if self.weekdays.is_empty() || excluded.is_empty() {
            Ok((day, any(), Vec::new()))
        } else if day == "*" {
            Ok((day, list(true), Vec::new()))
        } else {
            Ok((day, any(), vec![format!("* * * * {excluded}")]))
        }
    }

    fn once(&self, zone: &Zone, now_ms: u64) -> Outcome<ScheduleSpec> {
        let numbers: Option<Vec<u32>> =
            self.date.iter().chain(&self.time).map(|text| text.parse().ok()).collect();
        let not_single = || {
            refusal(
                "a schedule has no years; write `*`, or a single date and time without a weekday",
            )
        };
        if !self.weekdays.is_empty() || self.is_from_end {
            return Err(not_single());
        }
        let Some(&[year, month, day, hour, minute, second]) = numbers.as_deref() else {
            return Err(not_single());
        };

        let year = if year < 70 { year + 2000 } else { year };
        let text = format!("{year}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}");
        let at_ms = timetable::parse_time(&text, zone).filter(|at_ms| *at_ms > now_ms);
        let at_ms = at_ms.ok_or_else(|| refusal(format!("{text} is not a time in the future")))?;
        Ok(ScheduleSpec::new(Timing::At(at_ms)))
    }
}

fn name(weekday: usize) -> String {
    WEEKDAYS[weekday - 1][..3].to_uppercase()
}

fn weekdays(text: &str) -> Option<Vec<usize>> {
    let number = |name: &str| {
        let is =
            |full: &&str| full.eq_ignore_ascii_case(name) || full[..3].eq_ignore_ascii_case(name);
        WEEKDAYS.iter().position(is).map(|at| at + 1)
    };
    let mut days = Vec::new();
    for item in text.trim_end_matches(',').split(',') {
        let (first, last) = item.split_once("..").or(item.split_once('-')).unwrap_or((item, item));
        let range = number(first)?..=number(last)?;
        days.extend(Some(range).filter(|range| !range.is_empty())?);
    }
    Some(days)
}

/// A part of an event as a field of a cron expression.
fn field(text: &str, lowest: u32, highest: u32) -> Outcome<String> {
    let number = |text: &str| {
        let number = text.parse::<u32>();
        number.map_err(|_| refusal(format!("`{text}` is not a whole number")))
    };
    let item = |item: &str| {
        let (range, step) = match item.split_once('/') {
            Some((range, step)) => (range, format!("/{}", number(step)?)),
            None => (item, String::new()),
        };
        let range = match range.split_once("..") {
            Some((first, last)) => format!("{}-{}", number(first)?, number(last)?),
            None if range == "*" => range.to_owned(),
            None if step.is_empty() => number(range)?.to_string(),
            None if number(range)? == lowest => "*".to_owned(),
            None => format!("{}-{highest}", number(range)?),
        };
        Ok(range + &step)
    };
    Ok(text.split(',').map(item).collect::<Outcome<Vec<_>>>()?.join(","))
}
