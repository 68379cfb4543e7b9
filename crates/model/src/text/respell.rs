//! Finds our spelling of an amount that is written as for another program.
//!
//! It is only suggested, never accepted: `MB` is a million bytes in some programs and more in others.

use super::{exact_duration_ms, parse_milli};

/// `1h30m` for `1.5h`, `1h 30m` or `90 minutes`.
pub(super) fn duration(text: &str) -> Option<String> {
    let (mut rest, mut total_ms) = (text.trim(), 0_u64);
    while !rest.is_empty() {
        let (number, unit);
        (number, unit, rest) = first_amount(rest);
        let unit_ms = match unit.to_ascii_lowercase().as_str() {
            "ms" | "msec" => 1,
            "s" | "sec" | "secs" | "second" | "seconds" => 1_000,
            // A capital `M` may be a month.
            "m" | "min" | "mins" | "minute" | "minutes" if unit != "M" => 60_000,
            "h" | "hr" | "hrs" | "hour" | "hours" => 3_600_000,
            "d" | "day" | "days" => 86_400_000,
            "w" | "week" | "weeks" => 7 * 86_400_000,
            _ => return None,
        };
        total_ms = total_ms.checked_add(parse_milli(number)?.checked_mul(unit_ms)? / 1_000)?;
    }
    (total_ms > 0).then(|| exact_duration_ms(total_ms))
}

/// `500M` for `500MB`, `500 mb` or `500Mi`.
pub(super) fn size(text: &str) -> Option<String> {
    let (number, unit, rest) = first_amount(text.trim());
    let unit = unit.to_ascii_uppercase();
    let letter = unit.trim_end_matches('B').trim_end_matches('I');
    let meant = format!("{number}{letter}");
    let is_known = rest.is_empty() && ["K", "M", "G", "T"].contains(&letter);
    (is_known && super::parse_size(&meant).is_ok()).then_some(meant)
}

/// The number and the unit that a text begins with, and what follows them.
fn first_amount(text: &str) -> (&str, &str, &str) {
    let after = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let number = &text[..text.len() - after.len()];
    let after = after.trim_start();
    let rest = after.trim_start_matches(|c: char| c.is_ascii_alphabetic());
    (number, &after[..after.len() - rest.len()], rest.trim_start())
}

#[cfg(test)]
mod tests {
    use crate::text::{InvalidAmount, parse_duration_ms, parse_size};

    #[track_caller]
    fn check(parsed: Result<u64, InvalidAmount>, meant: Option<&str>) {
        let message = parsed.unwrap_err().to_string();
        let advice = message.split_once("; write `").and_then(|(_, rest)| rest.split('`').next());
        assert_eq!(advice, meant, "{message}");
    }

    #[test]
    fn the_refusal_has_the_spelling_to_use() {
        for (text, meant) in [("2.5h", "2h30m"), ("1h 5m", "1h5m"), ("2 Weeks", "14d")] {
            check(parse_duration_ms(text), Some(meant));
        }
        for (text, meant) in [("300MB", "300M"), ("1.5 gb", "1.5G"), ("4Gi", "4G"), ("2k", "2K")] {
            check(parse_size(text), Some(meant));
        }
    }

    #[test]
    fn nothing_is_suggested_if_the_meaning_is_unclear() {
        for text in ["1M", "1:30", "h", "1h30", "1,5h", ""] {
            check(parse_duration_ms(text), None);
        }
        for text in ["MB", "1,5G", "5 bits", "1G 2M", "99999999999TB"] {
            check(parse_size(text), None);
        }
    }
}
