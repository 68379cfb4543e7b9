//! Formats and parses points in time, always in UTC.

use jiff::SignedDuration;
use jiff::civil::{self, DateTime};

/// Unix time begins here. A `jiff::Timestamp` would not do, since it ends a day before the year 9999 does.
const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);

/// The moment that a run is for: a tick of a schedule, or the time of a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moment {
    /// Unix milliseconds.
    pub at_ms: u64,
    /// How far the zone of the schedule is ahead of UTC then, in seconds.
    pub offset_s: i32,
}

/// `2026-11-20T16:50:03.123456Z`.
pub fn rfc3339_us(us: u64) -> String {
    rfc3339_with_fraction(us / 1_000_000, us % 1_000_000, 6)
}

/// `2026-11-20T16:50:03.123Z`.
pub fn rfc3339_ms(ms: u64) -> String {
    rfc3339_with_fraction(ms / 1000, ms % 1000, 3)
}

/// Lists have several instants in each row, and `format!` would be a large part of their cost.
fn rfc3339_with_fraction(seconds: u64, fraction: u64, fraction_digits: u32) -> String {
    let (date, time) = civil(seconds);
    let parts = [
        (date.year() as u32, 4, '-'),
        (date.month() as u32, 2, '-'),
        (date.day() as u32, 2, 'T'),
        (time.hour() as u32, 2, ':'),
        (time.minute() as u32, 2, ':'),
        (time.second() as u32, 2, '.'),
        (fraction as u32, fraction_digits, 'Z'),
    ];

    let mut text = String::with_capacity("2026-11-20T16:50:03.123456Z".len());
    for (number, digits, separator) in parts {
        let mut unit = 10u32.pow(digits - 1);
        while unit > 0 {
            text.push(char::from(b'0' + (number / unit % 10) as u8));
            unit /= 10;
        }
        text.push(separator);
    }
    text
}

/// `2026-11-20T16:50:03Z`, for instants that are whole seconds, such as ticks.
pub fn rfc3339_seconds(ms: u64) -> String {
    let (date, time) = civil(ms / 1000);
    format!("{date}T{time}Z")
}

/// `2026-11-20T17:50:03+01:00`, on a clock that is this many seconds ahead of UTC.
pub fn rfc3339_local(ms: u64, offset_s: i32) -> String {
    let (date, time) = civil((ms / 1000).saturating_add_signed(offset_s.into()));
    let sign = if offset_s < 0 { '-' } else { '+' };
    let minutes = offset_s.unsigned_abs() / 60;
    format!("{date}T{time}{sign}{:02}:{:02}", minutes / 60, minutes % 60)
}

/// `2026-11-20 16:50:03 UTC`.
pub fn human_utc_ms(ms: u64) -> String {
    let (date, time) = civil(ms / 1000);
    format!("{date} {time} UTC")
}

/// Parses `2026-11-20`, `2026-11-20T16:50`, `2026-11-20T16:50:03Z` or `2026-11-20T16:50:03.123456Z`
/// as Unix milliseconds in UTC.
pub fn parse_ms(text: &str) -> Option<u64> {
    let (date, time) = text.split_once('T').unwrap_or((text, "00:00"));
    let number = |text: &str, range: std::ops::RangeInclusive<u64>| {
        let digits = text.len() >= 2 && text.bytes().all(|byte| byte.is_ascii_digit());
        text.parse().ok().filter(|number| digits && range.contains(number))
    };

    let mut date = date.split('-');
    let year = number(date.next()?, 1970..=9999)?;
    let month = number(date.next()?, 1..=12)?;
    let day = number(date.next()?, 1..=31)?;

    let mut time = time.strip_suffix('Z').unwrap_or(time).split(':');
    let hour = number(time.next()?, 0..=23)?;
    let minute = number(time.next()?, 0..=59)?;
    let (second, fraction) = match time.next() {
        None => ("00", ""),
        Some(seconds) => seconds.split_once('.').unwrap_or((seconds, "000")),
    };
    let second = number(second, 0..=59)?;
    let ms = match fraction {
        "" => 0,
        digits if digits.len() <= 9 && digits.bytes().all(|byte| byte.is_ascii_digit()) => {
            format!("{digits:0<3}")[..3].parse().ok()?
        }
        _ => return None,
    };

    if date.next().is_some() || time.next().is_some() {
        return None;
    }
    let date = civil::Date::new(year as i16, month as i8, day as i8).ok()?;
    let time = date.at(hour as i8, minute as i8, second as i8, 0);
    Some(time.duration_since(EPOCH).as_secs().unsigned_abs() * 1000 + ms)
}

/// The date and time of day of a Unix time in seconds. RFC 3339 ends with the year 9999, so later times
/// give its last second.
fn civil(seconds: u64) -> (civil::Date, civil::Time) {
    let at = EPOCH.saturating_add(SignedDuration::from_secs(seconds as i64));
    (at.date(), civil::time(at.hour(), at.minute(), at.second(), 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instants_are_formatted_in_utc() {
        assert_eq!(rfc3339_us(0), "1970-01-01T00:00:00.000000Z");
        assert_eq!(rfc3339_ms(951_782_400_007), "2000-02-29T00:00:00.007Z");
        assert_eq!(human_utc_ms(1_795_193_403_000), "2026-11-20 16:50:03 UTC");
        assert_eq!(human_utc_ms(4_107_542_399_000), "2100-02-28 23:59:59 UTC");
        assert_eq!(rfc3339_seconds(253_402_300_799_000), "9999-12-31T23:59:59Z");
        assert_eq!(rfc3339_seconds(u64::MAX), "9999-12-31T23:59:59Z");
    }

    #[test]
    fn instants_are_parsed_in_utc() {
        for ms in [0, 86_400_000, 951_782_400_000, 1_795_193_403_000, 4_107_542_399_000] {
            let text = rfc3339_ms(ms).replace(".000Z", "");
            assert_eq!(parse_ms(&text), Some(ms), "{text}");
        }
        assert_eq!(parse_ms("2000-02-29"), Some(951_782_400_000));
        assert_eq!(parse_ms("2000-02-29T00:00Z"), Some(951_782_400_000));
        assert_eq!(parse_ms("2000-02-29T00:00:00.0075Z"), Some(951_782_400_007));
        for bad in [
            "2000-01-01T00:00:00.x",
            "2026-02-29",
            "2026-11-31",
            "2026-1-1",
            "2026-01-01T24:00",
            "1969-12-31",
            "x",
        ] {
            assert_eq!(parse_ms(bad), None, "{bad}");
        }
    }
}
