//! Suggests a time zone for a name that is none.
//!
//! A name that is spelled alike may be hours away: `Etc/GMT+2` is two hours behind UTC, and `IST` is
//! not `EST`. So offsets and abbreviations are never compared by their spelling.

use calendar::Zone;
use document::closest;

const BY_CITY: &str = "a city, such as `Europe/Berlin`, follows daylight saving time";
/// `CEST` is an abbreviation; longer words may be mistyped cities.
const ABBREVIATION_BYTES_MAX: usize = 4;

/// What to write instead of `text`, which is not the name of a zone.
pub fn zone_hint(text: &str) -> Option<String> {
    if !text.contains(|c: char| c.is_ascii_digit()) {
        return similar(text).map(|name| format!("did you mean `{name}`?"));
    }
    let (is_ahead, hours) = offset(text)?;
    let (side, sign) = if is_ahead { ("ahead of", '-') } else { ("behind", '+') };
    let zone = Zone::find(&format!("Etc/GMT{sign}{hours}"))?;
    Some(format!(
        "for {hours} h {side} UTC write `{}`, with the opposite sign; {BY_CITY}",
        zone.name()
    ))
}

/// Whether `GMT+2`, `UTC-05:00` or `+0100` is ahead of UTC, and by how many whole hours.
fn offset(text: &str) -> Option<(bool, u8)> {
    let (name, offset) = text.split_at(text.find(['+', '-'])?);
    if !["", "gmt", "utc"].iter().any(|known| name.trim().eq_ignore_ascii_case(known)) {
        return None;
    }

    let digits = offset[1..].trim();
    let hours = digits.strip_suffix("00").filter(|hours| !hours.is_empty()).unwrap_or(digits);
    Some((offset.starts_with('+'), hours.trim_end_matches(':').parse().ok()?))
}

/// `berlin` is not similar to `Europe/Berlin` as a whole, so a name without a region is compared with
/// the cities.
fn similar(text: &str) -> Option<&'static str> {
    let wanted = text.to_lowercase().replace(' ', "_");
    let comparable = |name: &str| match name.rsplit_once('/') {
        Some((_, city)) if !wanted.contains('/') => city.to_lowercase(),
        _ => name.to_lowercase(),
    };

    let known: Vec<String> = Zone::names().map(comparable).collect();
    let meant = closest(&wanted, &known)?;
    if wanted.len() <= ABBREVIATION_BYTES_MAX && meant != wanted {
        return None;
    }
    Zone::names().find(|name| comparable(name) == meant)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_gets_the_zone_that_has_it() {
        for (text, hours) in [("GMT+3", 3), ("utc-5", -5), ("UTC +10:00", 10), ("-0800", -8)] {
            let hint = zone_hint(text).unwrap();
            let zone = Zone::find(hint.split('`').nth(1).unwrap()).unwrap();
            assert_eq!(zone.offset_s(0), hours * 3_600, "{text}: {hint}");
        }
    }

    #[test]
    fn nothing_is_suggested_that_may_be_hours_away() {
        for text in ["GMT+5:30", "UTC+20", "Etc/UTC+2", "GMT2", "IST", "BST", "EDT"] {
            assert_eq!(zone_hint(text), None, "{text}");
        }
        assert_eq!(zone_hint("oslo").unwrap(), "did you mean `Europe/Oslo`?");
    }
}
