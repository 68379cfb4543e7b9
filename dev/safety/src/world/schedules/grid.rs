//! The ticks of a schedule, by simple arithmetic. This shares no code with `calendar` or `timetable`.

use model::definition::Timing;

/// The expressions that clients use, each with its period and its first tick in 1970, in seconds.
pub(super) const EXPRESSIONS: [(&str, u64, u64); 7] = [
    ("* * * * * *", 1, 0),
    ("*/2 * * * * *", 2, 0),
    ("1-59/3 * * * * *", 3, 1),
    ("4-59/5 * * * * *", 5, 4),
    ("7,27,47 * * * * *", 20, 7),
    ("30 */10 * * * *", 600, 30),
    ("0 0 3 * * *", 86_400, 10_800),
];

/// Ticks at equal distances, in Unix milliseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Grid {
    pub(super) period_ms: u64,
    offset_ms: u64,
}

impl Grid {
    pub(super) fn new(timing: &Timing, first_applied_ms: u64) -> Grid {
        match timing {
            Timing::Every(period_ms) => {
                let second_ms = first_applied_ms - first_applied_ms % 1_000;
                Grid { period_ms: *period_ms, offset_ms: second_ms % period_ms }
            }
            Timing::Cron { expression, .. } => {
                let known = EXPRESSIONS.iter().find(|(known, ..)| known == expression);
                let (_, period_s, offset_s) = known.expect("clients use no other expression");
                Grid { period_ms: period_s * 1_000, offset_ms: offset_s * 1_000 }
            }
            Timing::At(_) => unreachable!("clients register no single ticks"),
        }
    }

    /// The last tick up to an instant.
    pub(super) fn last(self, until_ms: u64) -> u64 {
        until_ms - (until_ms - self.offset_ms) % self.period_ms
    }

    /// The first tick after an instant.
    pub(super) fn next(self, after_ms: u64) -> u64 {
        self.last(after_ms) + self.period_ms
    }
}
