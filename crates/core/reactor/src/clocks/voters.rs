//! Decides whose wall clock may set the cluster's time, by comparing the clocks of the voters.
//!
//! The leader stamps the entries of the journal, and deadlines, expiries and schedules follow from
//! its clock. Voters that see the same clocks choose the same one, so one of them can always lead.

use std::cmp::Reverse;

use crate::Now;

/// How far a clock may be from the one that counts, in milliseconds.
pub const SKEW_MS_MAX: u64 = 5_000;
/// The wall clock counts as set when it has moved at least this much more or less than the
/// monotonic clock. The margin covers the time between reading the two. In milliseconds.
const STEP_MS_MIN: u64 = 1_000;

/// The wall clock of a voter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VoterClock {
    /// What it shows, Unix milliseconds. All clocks are read at the same moment.
    pub unix_ms: u64,
    /// Whether its kernel says that a time service keeps it right.
    pub is_synchronized: bool,
    /// What earlier comparisons say about it.
    pub standing: Standing,
}

/// What is known about a clock from the last time that there was a majority. The best is last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// The majority disagreed with it, or it has jumped since.
    Suspect,
    /// Its node has not seen a majority since it started.
    #[default]
    Unknown,
    /// It belonged to the majority.
    Confirmed,
}

/// The time that counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reference {
    /// Unix milliseconds.
    pub unix_ms: u64,
    /// Whether at least two clocks, and most of those that can be right, agree on it.
    pub is_majority: bool,
}

/// The time that counts among these clocks; `None` if all of them are before `clock_ms_min`, and so
/// certainly wrong. `last_stamp_ms` is the time of the last batch.
pub fn reference(
    clocks: &[VoterClock],
    last_stamp_ms: u64,
    clock_ms_min: u64,
) -> Option<Reference> {
    let mut clocks: Vec<VoterClock> =
        clocks.iter().copied().filter(|clock| clock.unix_ms >= clock_ms_min).collect();
    clocks.sort_by_key(|clock| clock.unix_ms);
    if let Some(unix_ms) = majority_ms(&clocks) {
        return Some(Reference { unix_ms, is_majority: true });
    }

    // A clock that is behind does less harm than one that is ahead: it deletes nothing, and starts
    // nothing early. But if it is before the last stamp, either it or that stamp is wrong.
    let rank = |clock: &&VoterClock| {
        let is_plausible = clock.unix_ms.saturating_add(SKEW_MS_MAX) >= last_stamp_ms;
        let distance_ms = clock.unix_ms.abs_diff(last_stamp_ms);
        (clock.is_synchronized, clock.standing, is_plausible, Reverse(distance_ms))
    };
    let best = clocks.iter().max_by_key(rank)?;
    Some(Reference { unix_ms: best.unix_ms, is_majority: false })
}

/// The median of sorted clocks, if most of them agree with it. For an even number it is the
/// midpoint of the middle two.
fn majority_ms(clocks: &[VoterClock]) -> Option<u64> {
    if clocks.len() < 2 {
        return None;
    }
    let lower = clocks[(clocks.len() - 1) / 2];
    let upper = clocks[clocks.len() / 2];
    let median_ms = lower.unix_ms.midpoint(upper.unix_ms);
    let agreeing = clocks.iter().filter(|clock| clock.unix_ms.abs_diff(median_ms) <= SKEW_MS_MAX);
    (agreeing.count() * 2 > clocks.len()).then_some(median_ms)
}

/// Whether a clock with this offset from the one that counts is wrong.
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

    const RIGHT_MS: u64 = 1_800_000_000_000;
    const HOUR_MS: i64 = 3_600_000;

    fn off(off_ms: i64) -> VoterClock {
        VoterClock { unix_ms: RIGHT_MS.saturating_add_signed(off_ms), ..VoterClock::default() }
    }

    /// How far the time that counts is off, and whether a majority has it. The last stamp is a minute old.
    fn counts(clocks: &[VoterClock]) -> Option<(i64, bool)> {
        let found = reference(clocks, RIGHT_MS - 60_000, 1_700_000_000_000)?;
        Some((found.unix_ms.cast_signed() - RIGHT_MS.cast_signed(), found.is_majority))
    }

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
    fn the_majority_counts_even_against_a_synchronized_clock() {
        for wrong_ms in [-HOUR_MS, HOUR_MS, i64::MAX] {
            let wrong = VoterClock { is_synchronized: true, ..off(wrong_ms) };
            assert_eq!(counts(&[off(0), wrong, off(0)]), Some((0, true)));
        }
        assert_eq!(counts(&[off(0), off(10), off(20), off(30)]), Some((15, true)));
        assert!(!is_wrong(5_000) && is_wrong(5_001) && is_wrong(-5_001));
    }

    #[test]
    fn clocks_that_are_certainly_wrong_are_no_majority() {
        let unset = VoterClock { unix_ms: 20_000, ..VoterClock::default() };
        assert_eq!(counts(&[unset, unset, off(0)]), Some((0, false)));
        assert_eq!(counts(&[unset, unset]), None);
    }

    #[test]
    fn without_a_majority_a_synchronized_clock_counts() {
        let synchronized = VoterClock { is_synchronized: true, ..off(9 * HOUR_MS) };
        assert_eq!(counts(&[off(0), synchronized]), Some((9 * HOUR_MS, false)));
    }

    #[test]
    fn then_one_that_the_last_majority_has_confirmed() {
        let confirmed = VoterClock { standing: Standing::Confirmed, ..off(-HOUR_MS) };
        assert_eq!(counts(&[off(0), confirmed]), Some((-HOUR_MS, false)));
        let suspect = VoterClock { standing: Standing::Suspect, ..off(0) };
        assert_eq!(counts(&[suspect, off(HOUR_MS)]), Some((HOUR_MS, false)));
    }

    #[test]
    fn then_the_earliest_that_is_not_before_the_last_stamp() {
        assert_eq!(counts(&[off(9 * HOUR_MS), off(0)]), Some((0, false)));
        assert_eq!(counts(&[off(9 * HOUR_MS), off(-HOUR_MS), off(0)]), Some((0, false)));
        assert_eq!(counts(&[off(-9 * HOUR_MS), off(-HOUR_MS)]), Some((-HOUR_MS, false)));
    }
}
