//! Time limits, durations, and instants in the caller's zone.

use std::sync::LazyLock;

use calendar::Zone;
use client::StartTime;
use model::instant;

const DAY_MS: u64 = 86_400_000;

/// Parses `M`, `M:S`, `H:M:S`, `D-H`, `D-H:M` or `D-H:M:S` as milliseconds; 0 for no limit.
pub(crate) fn limit(text: &str) -> Result<u64, String> {
    if ["-1", "infinite", "unlimited"].contains(&text.to_ascii_lowercase().as_str()) {
        return Ok(0);
    }
    let seconds = || {
        let (days, rest) =
            text.split_once('-').map_or((None, text), |(days, rest)| (Some(days), rest));
        let number = |text: &str| text.parse::<u32>().ok().map(u64::from);
        let parts: Vec<u64> = rest.split(':').map(number).collect::<Option<_>>()?;
        let units: &[u64] =
            if days.is_some() || parts.len() == 3 { &[3_600, 60, 1] } else { &[60, 1] };
        let rest: u64 =
            parts.iter().zip(units.get(..parts.len())?).map(|(part, unit)| part * unit).sum();
        Some(days.map_or(Some(0), number)? * 86_400 + rest)
    };
    seconds()
        .map(|seconds| seconds * 1_000)
        .ok_or_else(|| "write M, M:S, H:M:S, D-H, D-H:M or D-H:M:S".to_owned())
}

/// As in `sacct`: `00:00:05`, `1-02:03:04`.
pub(crate) fn long(ms: u64) -> String {
    let days = ms / DAY_MS;
    let s = ms % DAY_MS / 1_000;
    let days = if days > 0 { format!("{days}-") } else { String::new() };
    format!("{days}{:02}:{:02}:{:02}", s / 3_600, s / 60 % 60, s % 60)
}

/// As in `squeue`: `0:05`, `2:03:04`, `1-02:03:04`.
pub(crate) fn short(ms: u64) -> String {
    match ms / 1_000 {
        s @ ..3_600 => format!("{}:{:02}", s / 60, s % 60),
        _ => long(ms).trim_start_matches('0').to_owned(),
    }
}

/// `2026-12-27T11:35:22`; `Unknown` for 0.
pub(crate) fn shown(ms: u64, zone: &Zone) -> String {
    match ms {
        0 => "Unknown".to_owned(),
        _ => instant::rfc3339_seconds(local(ms, zone)).trim_end_matches('Z').to_owned(),
    }
}

/// An instant in a field of a listing. Scripts that compute with it ask for Unix seconds by `SLURM_TIME_FORMAT`.
pub(crate) fn reported(ms: u64, zone: &Zone) -> String {
    static IS_UNIX: LazyLock<bool> = LazyLock::new(|| {
        std::env::var_os("SLURM_TIME_FORMAT").is_some_and(|format| format == "%s")
    });
    if *IS_UNIX && ms > 0 { (ms / 1_000).to_string() } else { shown(ms, zone) }
}

/// The line above a long listing: `Sun Dec 27 11:35:22 2026`.
pub(crate) fn date_line(ms: u64, zone: &Zone) -> String {
    let shown = shown(ms, zone);
    let [month, day]: [usize; 2] = [5, 8].map(|at| shown[at..at + 2].parse().unwrap_or(1));
    let weekday = &"ThuFriSatSunMonTueWed"[(local(ms, zone) / DAY_MS % 7) as usize * 3..][..3];
    let month = &"JanFebMarAprMayJunJulAugSepOctNovDec"[(month - 1) * 3..][..3];
    format!("{weekday} {month} {day:02} {} {}\n", &shown[11..], &shown[..4])
}

fn local(ms: u64, zone: &Zone) -> u64 {
    ms.saturating_add_signed(i64::from(zone.offset_s(ms)) * 1_000)
}

/// Parses the value of `--begin`. What counts from `now` is a delay, and does not depend on `now_ms`.
pub(crate) fn begin(text: &str, now_ms: u64, zone: &Zone) -> Result<StartTime, String> {
    let at_ms = instant(text, now_ms, zone, true)?;
    if text.to_ascii_lowercase().starts_with("now") {
        Ok(StartTime::after(at_ms.saturating_sub(now_ms)))
    } else {
        Ok(StartTime::at(at_ms))
    }
}

/// Parses `2026-12-25T11:00`, `16:00`, `now`, `now+1hour`, `today`, `tomorrow`, `midnight` or `noon`.
/// With `is_ahead`, a time of day that has passed is that of tomorrow.
pub(crate) fn instant(text: &str, now_ms: u64, zone: &Zone, is_ahead: bool) -> Result<u64, String> {
    let today = local(now_ms, zone) / DAY_MS * DAY_MS;
    let of_day = |ms: u64| {
        let at = zone.instant_ms(today + ms)?;
        if is_ahead && at < now_ms { zone.instant_ms(today + DAY_MS + ms) } else { Some(at) }
    };
    let span = |text: &str| {
        model::text::parse_duration_ms(text)
            .ok()
            .or_else(|| text.parse::<u64>().ok()?.checked_mul(1_000))
    };
    let parsed = || match text.to_ascii_lowercase().as_str() {
        "now" => Some(now_ms),
        "today" => zone.instant_ms(today),
        "tomorrow" => zone.instant_ms(today + DAY_MS),
        "midnight" => of_day(0),
        "noon" => of_day(DAY_MS / 2),
        later if later.starts_with("now+") => now_ms.checked_add(span(&later[4..])?),
        earlier if earlier.starts_with("now-") => now_ms.checked_sub(span(&earlier[4..])?),
        _ if text.contains('/') || text.bytes().all(|byte| byte.is_ascii_digit()) => {
            zone.instant_ms(instant::parse_ms(&american(text, &shown(now_ms, zone)[..4])?)?)
        }
        _ if text.contains('-') => zone.instant_ms(instant::parse_ms(text)?),
        _ => of_day(instant::parse_ms(&format!("1970-01-01T{text}"))?),
    };
    parsed().ok_or_else(|| {
        format!("`{text}` is not a time such as `2026-12-25T11:00`, `16:00`, `now` or `now+1hour`")
    })
}

/// Turns `MMDD[YY]` and `MM/DD[/YY][-HH:MM]` into the usual form.
fn american(text: &str, this_year: &str) -> Option<String> {
    let (date, time) = text.split_once('-').unwrap_or((text, "00:00"));
    let digits = date.replace('/', "");
    let year = match digits.get(4..)? {
        "" => this_year.to_owned(),
        year => format!("20{year}"),
    };
    Some(format!("{year}-{}-{}T{time}", digits.get(..2)?, digits.get(2..4)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_has_six_forms() {
        for (text, shown) in [
            ("90", "1:30:00"),
            ("1:5", "1:05"),
            ("0:10:0", "10:00"),
            ("2-3", "2-03:00:00"),
            ("2-3:04", "2-03:04:00"),
            ("0-10:04:05", "10:04:05"),
            ("0", "0:00"),
            ("UNLIMITED", "0:00"),
        ] {
            assert_eq!(short(limit(text).unwrap()), shown, "{text}");
        }
        for text in ["", "1h", "1:2:3:4", "1-", "1.5"] {
            assert!(limit(text).is_err(), "{text}");
        }
    }

    #[test]
    fn instants_are_those_of_the_callers_zone() {
        let zone = Zone::find("Europe/Berlin").unwrap();
        let now_ms = instant::parse_ms("2026-12-25T23:30").unwrap();
        let check = |text, is_ahead, expected| {
            assert_eq!(shown(instant(text, now_ms, &zone, is_ahead).unwrap(), &zone), expected)
        };
        check("now+90", true, "2026-12-26T00:31:30");
        check("now-2days", false, "2026-12-24T00:30:00");
        assert_eq!(date_line(now_ms, &zone), "Sat Dec 26 00:30:00 2026\n");
        check("today", false, "2026-12-26T00:00:00");
        check("00:10", false, "2026-12-26T00:10:00");
        check("00:10", true, "2026-12-27T00:10:00");
        check("2026-07-01T11:00", true, "2026-07-01T11:00:00");
    }

    #[test]
    fn begin_from_now_is_a_delay() {
        let parse = |text| begin(text, DAY_MS, &Zone::default()).unwrap();
        assert_eq!(parse("NOW+90"), StartTime::after(90_000));
        assert_eq!(parse("now"), StartTime::default());
        assert_eq!(parse("now-90"), StartTime::default());
        assert_eq!(parse("tomorrow"), StartTime::at(2 * DAY_MS));
    }
}
