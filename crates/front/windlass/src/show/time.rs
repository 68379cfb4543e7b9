//! Times and durations for people and programs, always in UTC.

pub(crate) use model::instant::human_utc_ms;
pub(crate) use model::instant::parse_ms as parse_utc_ms;

/// The age in a single unit: `now`, `12s`, `5m`, `3h`, `2d`.
pub(crate) fn ago(now_ms: u64, then_ms: u64) -> String {
    match now_ms.saturating_sub(then_ms) / 1000 {
        0 => "now".to_owned(),
        s @ 1..60 => format!("{s}s"),
        s @ 60..3_600 => format!("{}m", s / 60),
        s @ 3_600..86_400 => format!("{}h", s / 3_600),
        s => format!("{}d", s / 86_400),
    }
}

/// How long it is until then, in a single unit: `now`, `in 12s`.
pub(crate) fn until(now_ms: u64, then_ms: u64) -> String {
    if then_ms > now_ms {
        format!("in {}", ago(then_ms.max(now_ms + 1_000), now_ms))
    } else {
        "now".to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ages_have_one_unit() {
        let ages = [0, 1, 59, 60, 3_599, 7_200, 200_000].map(|s| ago(s * 1000, 0));
        assert_eq!(ages, ["now", "1s", "59s", "1m", "59m", "2h", "2d"]);
    }
}
