//! The wall clock, without jumps that do not last.
//!
//! A tick cannot be taken back. So after a jump, the time goes on as before for some seconds, in
//! which the clock may be corrected, or the other voters may find it wrong.

use super::voters::is_wrong;
use crate::Now;

/// How long a jump has to last, in milliseconds. The voters compare their clocks in that time.
const SETTLE_MS: u64 = 15_000;

#[derive(Debug, Default)]
pub(crate) struct WallClock {
    /// The last reading that was believed.
    believed: Option<Now>,
    /// The first reading after a jump that has not lasted yet.
    jump: Option<Now>,
}

impl WallClock {
    /// The time to go by when the clocks show `now`.
    pub(crate) fn read(&mut self, now: Now) -> Now {
        let Some(believed) = self.believed.filter(|believed| has_jumped(*believed, now)) else {
            return self.believe(now);
        };

        let jump = self.jump.filter(|jump| !has_jumped(*jump, now)).unwrap_or(now);
        if now.steady_ms.saturating_sub(jump.steady_ms) >= SETTLE_MS {
            return self.believe(now);
        }
        self.jump = Some(jump);
        Now { unix_ms: expected_ms(believed, now), ..now }
    }

    /// Whether the last time to go by was the one that the clock showed.
    pub(crate) fn is_settled(&self) -> bool {
        self.jump.is_none()
    }

    /// Goes by this reading at once, because it has been checked in another way.
    pub(crate) fn believe(&mut self, now: Now) -> Now {
        self.believed = Some(now);
        self.jump = None;
        now
    }
}

/// What the wall clock would show now if it had not been set since `before`.
pub(crate) fn expected_ms(before: Now, now: Now) -> u64 {
    before.unix_ms.saturating_add(now.steady_ms.saturating_sub(before.steady_ms))
}

fn has_jumped(before: Now, now: Now) -> bool {
    is_wrong(now.unix_ms.wrapping_sub(expected_ms(before, now)).cast_signed())
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEAR_MS: i64 = 365 * 86_400_000;

    /// Reads a clock that is off by so much at each of these seconds. Returns how far the time is off.
    fn errors_ms(readings: &[(u64, i64)]) -> Vec<i64> {
        let mut clock = WallClock::default();
        let read = |&(second, off_ms): &(u64, i64)| {
            let right_ms = 1_800_000_000_000 + second * 1_000;
            let now =
                Now { unix_ms: right_ms.saturating_add_signed(off_ms), steady_ms: second * 1_000 };
            clock.read(now).unix_ms.cast_signed() - right_ms.cast_signed()
        };
        readings.iter().map(read).collect()
    }

    #[test]
    fn a_jump_that_is_corrected_within_seconds_is_not_seen() {
        for off_ms in [YEAR_MS, -YEAR_MS] {
            assert_eq!(errors_ms(&[(0, 0), (1, off_ms), (7, off_ms), (8, 0), (60, 0)]), [0; 5]);
        }
    }

    #[test]
    fn a_jump_that_lasts_is_followed_and_a_small_one_at_once() {
        assert_eq!(
            errors_ms(&[(0, 0), (1, YEAR_MS), (15, YEAR_MS), (16, YEAR_MS)]),
            [0, 0, 0, YEAR_MS]
        );
        assert_eq!(errors_ms(&[(0, 0), (1, 4_000)]), [0, 4_000]);
    }

    #[test]
    fn a_second_jump_has_to_last_by_itself() {
        assert_eq!(errors_ms(&[(0, 0), (1, YEAR_MS), (10, -YEAR_MS), (20, -YEAR_MS)]), [0; 4]);
    }
}
