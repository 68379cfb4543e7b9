//! The range of a backfill, as people write it.

use std::ops::RangeInclusive;

use calendar::Zone;

use crate::{parse_end, parse_time};

/// The instants from `from` to `to`, in Unix milliseconds. Each is a time in the zone, a date with its whole day,
/// or how long ago. A missing one leaves that end open.
pub fn parse_range(
    from: Option<&str>,
    to: Option<&str>,
    zone: &Zone,
    now_ms: u64,
) -> Result<RangeInclusive<u64>, String> {
    let read = |text: &str, parse: fn(&str, &Zone) -> Option<u64>| {
        let ago = || Some(now_ms.saturating_sub(model::text::parse_duration_ms(text).ok()?).max(1));
        parse(text, zone).or_else(ago).ok_or_else(|| {
            format!("`{text}` is not a time: give how long ago (`2h`, `30d`) or when (`2026-11-20`, `2026-11-20T16:50`)")
        })
    };
    Ok(from.map_or(Ok(0), |from| read(from, parse_time))?
        ..=to.map_or(Ok(u64::MAX), |to| read(to, parse_end))?)
}

#[cfg(test)]
mod tests {
    use model::instant::rfc3339_seconds;

    use super::*;

    #[test]
    fn dates_are_whole_days_in_the_zone() {
        let zone = Zone::find("Europe/Berlin").unwrap();
        let range = parse_range(Some("2026-10-25"), Some("2026-10-25"), &zone, 0).unwrap();
        let ends = [*range.start(), *range.end()].map(rfc3339_seconds);
        assert_eq!(ends, ["2026-10-24T22:00:00Z", "2026-10-25T22:59:59Z"]);
        assert_eq!(parse_range(Some("2s"), None, &zone, 5_000), Ok(3_000..=u64::MAX));
        assert!(
            parse_range(None, Some("soon"), &zone, 0).unwrap_err().contains("`soon` is not a time")
        );
    }
}
