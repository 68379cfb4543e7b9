//! Decides whether a node's wall clock may set the cluster's time, by comparing the clocks of all
//! voters.
//!
//! The leader stamps the entries of the journal, and deadlines, expiries and schedules follow from
//! these stamps. With three clocks, a wrong one can be identified. With two it cannot, unless one
//! of them was set a moment ago.

use crate::Now;

/// How far a clock may be from the median of the voters' clocks, in milliseconds.
pub const SKEW_MS_MAX: u64 = 5_000;
/// The wall clock counts as set when it has moved at least this much more or less than the
/// monotonic clock. The margin covers the time between reading the two. In milliseconds.
const STEP_MS_MIN: u64 = 1_000;
/// With fewer clocks, a wrong one cannot be identified.
const CLOCKS_MIN: usize = 3;

/// The median of the voters' clocks, each given as its offset from the same reference clock. `None`
/// if there are too few clocks. For an even number, the midpoint of the middle two.
pub fn median_offset_ms(offset_ms: &[i64]) -> Option<i64> {
    if offset_ms.len() < CLOCKS_MIN {
        return None;
    }
    let mut sorted = offset_ms.to_vec();
    sorted.sort_unstable();
    let upper = sorted[sorted.len() / 2];
    let lower = sorted[(sorted.len() - 1) / 2];
    Some(lower.midpoint(upper))
}

/// Whether a clock with this offset from the median is wrong.
pub fn is_wrong(offset_ms: i64) -> bool {
    offset_ms.unsigned_abs() > SKEW_MS_MAX
}

/// Whether the wall clock was set between two readings of both clocks.
pub fn was_set(before: Now, now: Now) -> bool {
    let passed_ms = now.steady_ms.saturating_sub(before.steady_ms);
    before.unix_ms.saturating_add(passed_ms).abs_diff(now.unix_ms) > STEP_MS_MIN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_only_advances_was_not_set() {
        let before = Now { unix_ms: 1_800_000_000_000, steady_ms: 7_000 };
        let after = |unix_ms: i64| Now {
            unix_ms: before.unix_ms.saturating_add_signed(unix_ms),
            steady_ms: before.steady_ms + 5_000,
        };
        assert!(!was_set(before, after(5_000)) && !was_set(before, after(5_900)));
        assert!(was_set(before, after(3_605_000)) && was_set(before, after(-3_595_000)));
    }

    #[test]
    fn one_wrong_clock_does_not_move_the_median() {
        for wrong in [-3_600_000, 3_600_000, i64::MAX] {
            assert_eq!(
                median_offset_ms(&[0, 20, wrong]).map(|ms| (0..=20).contains(&ms)),
                Some(true)
            );
        }
        let from_the_wrong_one = median_offset_ms(&[0, -60_000, -60_010]).unwrap();
        assert!(is_wrong(-from_the_wrong_one));
        assert!(!is_wrong(5_000) && is_wrong(5_001) && is_wrong(-5_001));
    }

    #[test]
    fn two_clocks_have_no_median() {
        assert_eq!(median_offset_ms(&[0, 60_000]), None);
        assert_eq!(median_offset_ms(&[]), None);
        assert_eq!(median_offset_ms(&[0, 10, 20, 30]), Some(15));
    }
}
