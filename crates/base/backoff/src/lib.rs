//! A pause that doubles with each failure, up to a limit.
//!
//! The delays between the attempts of a task are not here: users choose them, and they are part of the replicated
//! state. This crate must never sleep or read a clock, so that the reactors can use it too.

use std::time::Duration;

/// The pauses between tries. A constant has the first and the longest one, and each loop takes a copy of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    failures: u32,
}

impl Backoff {
    /// Pauses from `first` up to `longest`.
    pub const fn new(first: Duration, longest: Duration) -> Backoff {
        Backoff { first, longest, failures: 0 }
    }

    /// The same in milliseconds.
    pub const fn ms(first: u64, longest: u64) -> Backoff {
        Backoff::new(Duration::from_millis(first), Duration::from_millis(longest))
    }

    /// The pause after so many failures in a row, for callers that count them; none after none.
    pub fn after(&self, failures: u32) -> Duration {
        let Some(doublings) = failures.checked_sub(1) else { return Duration::ZERO };
        self.first.saturating_mul(2u32.saturating_pow(doublings)).min(self.longest)
    }

    /// The pause that the next failure would get.
    pub fn peek(&self) -> Duration {
        self.after(self.failures.saturating_add(1))
    }

    /// Counts a failure, and returns the pause after it.
    pub fn failed(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        self.after(self.failures)
    }

    /// Begins again with the first pause.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_longest_and_begin_again() {
        let mut pauses = Backoff::ms(10, 50);
        assert_eq!([(); 5].map(|()| pauses.failed().as_millis()), [10, 20, 40, 50, 50]);
        assert_eq!([0, 2, u32::MAX].map(|count| pauses.after(count).as_millis()), [0, 20, 50]);
        pauses.reset();
        assert_eq!([pauses.peek(), pauses.failed()], [Duration::from_millis(10); 2]);
    }
}
