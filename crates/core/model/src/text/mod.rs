//! Parses and formats amounts: durations, sizes and CPUs.

/// The text is not a valid amount.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not {expected}")]
pub struct InvalidAmount {
    /// The text.
    pub text: String,
    /// What was expected, with an example.
    pub expected: &'static str,
}

/// Of a longer message, only this many bytes at the start and at the end are kept.
const ABRIDGED_BYTES: usize = 1_000;

const DURATION: &str = "a duration such as `90s`, `1h30m` or `250ms`";
const DURATION_WITH_UNIT: &str =
    "a duration with a unit: write `s`, `m`, `h`, `d` or `ms` after the number, as in `90s`";
const SIZE: &str = "a size such as `512MiB`, `4GiB` or `1000` (bytes)";
const CPUS: &str = "a number of CPUs such as `2` or `0.5` (three decimals at most)";

/// Parses a duration into milliseconds: `90s`, `1h30m`, `1.5h`, `2 hours`. A number without a unit is
/// refused, except for 0, because other programs interpret it as seconds, minutes or milliseconds.
pub fn parse_duration_ms(text: &str) -> Result<u64, InvalidAmount> {
    if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
        let unit = InvalidAmount { text: text.to_owned(), expected: DURATION_WITH_UNIT };
        return if text.bytes().all(|byte| byte == b'0') { Ok(0) } else { Err(unit) };
    }
    sum_ms(text).ok_or_else(|| InvalidAmount { text: text.to_owned(), expected: DURATION })
}

fn sum_ms(text: &str) -> Option<u64> {
    let mut rest = text;
    let mut total_ms = 0_u64;
    loop {
        let (number, unit);
        (number, unit, rest) = first_amount(rest);
        let unit_ms: u128 = match unit.to_ascii_lowercase().as_str() {
            "ms" | "msec" | "millisecond" | "milliseconds" => 1,
            "s" | "sec" | "secs" | "second" | "seconds" => 1_000,
            // A capital `M` may be a month.
            "m" | "min" | "mins" | "minute" | "minutes" if unit != "M" => 60_000,
            "h" | "hr" | "hrs" | "hour" | "hours" => 3_600_000,
            "d" | "day" | "days" => 86_400_000,
            "w" | "week" | "weeks" => 7 * 86_400_000,
            _ => return None,
        };
        let us = parse_thousandths(number)?.checked_mul(unit_ms)?;
        // Rounded down, `0.5ms` would mean no limit.
        let ms = us.is_multiple_of(1_000).then_some(us / 1_000)?;
        total_ms = total_ms.checked_add(ms.try_into().ok()?)?;
        if rest.is_empty() {
            return Some(total_ms);
        }
    }
}

/// Parses a size into bytes: `512MiB`, `4G`, `500MB`, `1.5 gb`, `1000`. Every unit is a power of 1024,
/// as for Docker and Slurm, so that four tasks of `4G` fit a node of `16GB`.
pub fn parse_size(text: &str) -> Result<u64, InvalidAmount> {
    let fault = || InvalidAmount { text: text.to_owned(), expected: SIZE };
    let (number, unit, "") = first_amount(text) else { return Err(fault()) };
    let unit = unit.to_ascii_uppercase();
    let shift = match unit.strip_suffix('B').unwrap_or(&unit) {
        "" => 0,
        "K" | "KI" => 10,
        "M" | "MI" => 20,
        "G" | "GI" => 30,
        "T" | "TI" => 40,
        _ => return Err(fault()),
    };
    let milli = parse_milli(number).ok_or_else(fault)?;
    let bytes = (u128::from(milli) << shift) / 1000;
    u64::try_from(bytes).map_err(|_| fault())
}

/// The number and the unit that a text begins with, and what follows them.
fn first_amount(text: &str) -> (&str, &str, &str) {
    let after = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let number = &text[..text.len() - after.len()];
    let after = after.trim_start();
    let rest = after.trim_start_matches(|c: char| c.is_ascii_alphabetic());
    (number, &after[..after.len() - rest.len()], rest.trim_start())
}

/// Parses a number of CPUs into thousandths: `2`, `0.5`, `.5`.
pub fn parse_cpus(text: &str) -> Result<u64, InvalidAmount> {
    let zero = if text.starts_with('.') && text.len() > 1 { "0" } else { "" };
    parse_milli(&format!("{zero}{text}"))
        .ok_or_else(|| InvalidAmount { text: text.to_owned(), expected: CPUS })
}

fn parse_milli(text: &str) -> Option<u64> {
    parse_thousandths(text)?.try_into().ok()
}

fn parse_thousandths(text: &str) -> Option<u128> {
    let (whole, part) = text.split_once('.').unwrap_or((text, ""));
    let is_digits = |s: &str| s.bytes().all(|b| b.is_ascii_digit());
    if whole.is_empty() || !is_digits(whole) || !is_digits(part) || part.len() > 3 {
        return None;
    }
    let whole: u128 = whole.parse().ok()?;
    let part: u128 = format!("{part:0<3}").parse().ok()?;
    whole.checked_mul(1000)?.checked_add(part)
}

const SIGNALS: [(&str, u8); 15] = [
    ("HUP", 1),
    ("INT", 2),
    ("QUIT", 3),
    ("ILL", 4),
    ("TRAP", 5),
    ("ABRT", 6),
    ("BUS", 7),
    ("FPE", 8),
    ("KILL", 9),
    ("USR1", 10),
    ("SEGV", 11),
    ("USR2", 12),
    ("PIPE", 13),
    ("ALRM", 14),
    ("TERM", 15),
];

/// Parses the name of a Linux signal: `SIGUSR1` or `USR1`.
pub fn parse_signal(text: &str) -> Option<u8> {
    let name = text.strip_prefix("SIG").unwrap_or(text);
    SIGNALS.iter().find(|(known, _)| *known == name).map(|(_, number)| *number)
}

/// A message without its middle, if it quotes so much that nobody would read it.
pub fn abridged(text: &str) -> String {
    if text.len() <= 2 * ABRIDGED_BYTES {
        return text.to_owned();
    }
    let start = &text[..text.floor_char_boundary(ABRIDGED_BYTES)];
    format!("{start}…{}", &text[text.ceil_char_boundary(text.len() - ABRIDGED_BYTES)..])
}

/// Formats a size with a suitable unit: `512 MiB`.
pub fn size(bytes: u64) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
    let mut unit = 0;
    let mut value = bytes as f64;
    while value >= 1024.0 && unit + 1 < units.len() {
        value /= 1024.0;
        unit += 1;
    }
    let precision = usize::from(unit > 0 && value < 10.0 && value.fract() > 0.05);
    format!("{value:.precision$} {}", units[unit])
}

/// Formats a size in the largest unit that is exact, so that it can be read again: `512MiB`.
pub fn exact_size(bytes: u64) -> String {
    let mut units = [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)].into_iter();
    let exact = units.find(|(_, shift)| bytes > 0 && bytes.trailing_zeros() >= *shift);
    exact.map_or(bytes.to_string(), |(unit, shift)| format!("{}{unit}", bytes >> shift))
}

/// Formats thousandths of CPUs: `0.5`.
pub fn cpus(milli: u64) -> String {
    let text = format!("{}.{:03}", milli / 1000, milli % 1000);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// When a task is expected to start: `within 5m 00s` if timeouts say so, otherwise `in about 5m 00s`.
pub fn expected_start(wait_ms: u64, is_certain: bool) -> String {
    match (wait_ms, is_certain) {
        (..1_000, _) => "as soon as what it waits for has ended".to_owned(),
        (_, true) => format!("within {}", duration_ms(wait_ms)),
        (_, false) => format!("in about {}", duration_ms(wait_ms)),
    }
}

/// Formats a duration with at most two units: `1h 30m`, `2.4s`, `12ms`.
pub fn duration_ms(ms: u64) -> String {
    match ms {
        0..1_000 => format!("{ms}ms"),
        1_000..60_000 => format!("{}.{}s", ms / 1000, ms % 1000 / 100),
        60_000..3_600_000 => format!("{}m {}s", ms / 60_000, ms % 60_000 / 1000),
        3_600_000..86_400_000 => format!("{}h {}m", ms / 3_600_000, ms % 3_600_000 / 60_000),
        _ => format!("{}d {}h", ms / 86_400_000, ms % 86_400_000 / 3_600_000),
    }
}

/// Formats a duration so that [`parse_duration_ms`] reads the same: `1h30m`.
pub fn exact_duration_ms(ms: u64) -> String {
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];
    let mut text = String::new();
    let mut rest = ms;
    for (unit, unit_ms) in units {
        if rest >= unit_ms {
            text.push_str(&format!("{}{unit}", rest / unit_ms));
            rest %= unit_ms;
        }
    }
    if text.is_empty() { "0s".to_owned() } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed() {
        let read = |text| parse_duration_ms(text).ok();
        assert_eq!(read("90s"), Some(90_000));
        assert_eq!(read("1h30m"), Some(5_400_000));
        assert_eq!(read("250ms"), Some(250));
        assert_eq!(read("0"), Some(0));
        assert!(parse_duration_ms("5").unwrap_err().to_string().contains("write `s`"));
        for bad in ["5", "", "s", "1x", "-1s", "1h30", "99999999999999999999d"] {
            assert_eq!(read(bad), None, "{bad}");
        }
    }

    #[test]
    fn sizes_and_cpus_are_parsed() {
        assert_eq!(parse_size("512MiB"), Ok(512 << 20));
        assert_eq!(parse_size("1.5G"), Ok(3 << 29));
        assert_eq!(parse_size("1000"), Ok(1000));
        assert!(parse_size("12MB5").is_err() && parse_size("").is_err());
        assert_eq!(parse_cpus("0.5"), Ok(500));
        assert_eq!(parse_cpus(".3"), Ok(300));
        assert!(parse_cpus(".").is_err());
        assert_eq!(parse_cpus("64"), Ok(64_000));
        assert!(parse_cpus("0.0005").is_err() && parse_cpus("-1").is_err());
    }

    #[test]
    fn amounts_may_be_written_as_for_other_programs() {
        for (text, same) in
            [("1.5h", "90m"), ("2 hours", "2h"), ("1h 5 min", "65m"), ("2 Weeks", "14d")]
        {
            assert_eq!(parse_duration_ms(text).unwrap(), parse_duration_ms(same).unwrap());
        }
        for (text, bytes) in
            [("500MB", 500 << 20), ("1.5 gb", 3 << 29), ("4Gi", 4 << 30), ("2k", 2048)]
        {
            assert_eq!(parse_size(text), Ok(bytes), "{text}");
        }
    }

    #[test]
    fn an_amount_whose_meaning_is_unclear_is_refused() {
        for text in ["1M", "1:30", "1,5h", "0.5ms", "1 month", "1 2h", "1.2.3s"] {
            assert!(parse_duration_ms(text).is_err(), "{text}");
        }
        for text in ["MB", "1,5G", "5 bits", "1G 2M", "1iB", "99999999999TB"] {
            assert!(parse_size(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_long_message_loses_its_middle() {
        let kept = "ä".repeat(499);
        assert_eq!(abridged(&format!("`{}`", "ä".repeat(9_000))), format!("`{kept}…{kept}`"));
    }

    #[test]
    fn amounts_are_formatted_briefly() {
        assert_eq!(size(512 << 20), "512 MiB");
        assert_eq!(size(3 << 29), "1.5 GiB");
        assert_eq!(cpus(500), "0.5");
        assert_eq!(cpus(64_000), "64");
        assert_eq!(duration_ms(2_480), "2.4s");
        assert_eq!(duration_ms(5_400_000), "1h 30m");
    }
}
