//! The times at which the ticks of a schedule have had their turn.
//!
//! ```text
//!  applied         the clock jumps                     a year later
//!     |====spent====|  . . . . . missed . . . . . . .  |==spent==|
//! ```
//!
//! A tick that was only recorded as missed is not spent, and runs if the clock goes back and reaches
//! it again. A spent one never runs again, whatever the clock does.

use proto::record::TickRange;

/// The most ranges of a schedule. Beyond that, a gap between two counts as spent.
const RANGES_MAX: usize = 8;
/// So many of the latest gaps are kept, however short they are.
const LATEST_GAPS: usize = 4;

/// Ranges of time, in order and apart from each other. An empty one marks an instant before which
/// nothing is caught up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Spent(pub(super) Vec<TickRange>);

impl Spent {
    /// The end of the range that contains an instant, if one does.
    pub(crate) fn end_of(&self, at_ms: u64) -> Option<u64> {
        let range =
            self.0.iter().find(|range| range.after_ms < at_ms && at_ms <= range.until_ms)?;
        Some(range.until_ms)
    }

    /// The instant after which a schedule goes on when the clock has gone back to `now_ms`: the end
    /// of the latest range that has begun by then. `None` if none has.
    pub(crate) fn progress_at(&self, now_ms: u64) -> Option<u64> {
        Some(self.0.iter().rfind(|range| range.after_ms <= now_ms)?.until_ms)
    }

    /// Adds the instants after `after_ms` and up to `until_ms`.
    pub(crate) fn insert(&mut self, after_ms: u64, until_ms: u64) {
        let mut new = TickRange { after_ms, until_ms };
        self.0.retain(|old| {
            let is_apart = old.until_ms < after_ms || until_ms < old.after_ms;
            if !is_apart {
                new.after_ms = new.after_ms.min(old.after_ms);
                new.until_ms = new.until_ms.max(old.until_ms);
            }
            is_apart
        });
        let position = self.0.partition_point(|old| old.after_ms < new.after_ms);
        self.0.insert(position, new);
        self.limit();
    }

    /// Removes a part from the middle or the end of a range.
    pub(crate) fn remove(&mut self, part: TickRange) {
        let contains =
            |old: &TickRange| old.after_ms <= part.after_ms && part.until_ms <= old.until_ms;
        let Some(position) = self.0.iter().position(contains) else { return };
        if part.after_ms >= part.until_ms {
            return;
        }

        let rest = TickRange { after_ms: part.until_ms, until_ms: self.0[position].until_ms };
        self.0[position].until_ms = part.after_ms;
        if rest.after_ms < rest.until_ms {
            self.0.insert(position + 1, rest);
        }
        self.limit();
    }

    /// Closes the shortest of the older gaps if there are too many ranges.
    fn limit(&mut self) {
        if self.0.len() <= RANGES_MAX {
            return;
        }
        let gap_before = |position: &usize| {
            self.0[*position].after_ms.saturating_sub(self.0[position - 1].until_ms)
        };
        let Some(position) = (1..self.0.len() - LATEST_GAPS).min_by_key(gap_before) else { return };
        self.0[position - 1].until_ms = self.0.remove(position).until_ms;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spent(ranges: &[(u64, u64)]) -> Spent {
        let mut spent = Spent(Vec::new());
        for (after_ms, until_ms) in ranges {
            spent.insert(*after_ms, *until_ms);
        }
        spent
    }

    #[test]
    fn ranges_that_touch_are_joined() {
        assert_eq!(spent(&[(0, 10), (30, 40), (10, 20), (20, 30)]), spent(&[(0, 40)]));
    }

    #[test]
    fn a_schedule_goes_on_after_the_last_range_that_has_begun() {
        let spent = spent(&[(5, 10), (30, 40)]);
        assert_eq!(
            [4, 7, 20, 35].map(|now_ms| spent.progress_at(now_ms)),
            [None, Some(10), Some(10), Some(40)]
        );
        assert_eq!(
            [30, 31, 40, 41].map(|at_ms| spent.end_of(at_ms)),
            [None, Some(40), Some(40), None]
        );
    }

    #[test]
    fn a_removed_part_leaves_a_gap() {
        let mut all = spent(&[(0, 40)]);
        all.remove(TickRange { after_ms: 10, until_ms: 30 });
        assert_eq!(all, spent(&[(0, 10), (30, 40)]));
    }

    #[test]
    fn many_short_gaps_neither_free_a_tick_nor_close_a_long_gap() {
        let mut all = spent(&[(0, 10)]);
        let starts = (0..100).map(|outage| 1_000_000 + outage * 20);
        starts.clone().for_each(|after_ms| all.insert(after_ms, after_ms + 10));
        assert_eq!(all.0.len(), RANGES_MAX);
        assert!(starts.into_iter().all(|after_ms| all.end_of(after_ms + 1).is_some()));
        assert_eq!(all.end_of(500_000), None);
    }
}
