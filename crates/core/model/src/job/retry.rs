//! When failed attempts are retried.
//!
//! The state machine decides this from the specification and the outcome alone. The jitter is
//! derived from a hash, so that every control node computes the same time.

use crate::ids::Attempt;
use crate::outcome::{Ending, Outcome, StopCause};

/// How often and when a failed element is retried.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retries {
    /// The maximum number of retries.
    pub attempts: u32,
    /// The delay before the first retry, in milliseconds.
    pub base_ms: u64,
    /// The factor by which the delay grows with each retry, in thousandths.
    pub factor_milli: u32,
    /// The maximum delay, in milliseconds.
    pub max_ms: u64,
    /// The jitter: how much shorter or longer a delay may be, in percent.
    pub jitter_percent: u32,
    /// The failures to retry. If empty, all failures are retried except commands that could not be
    /// started.
    pub on: Conditions,
    /// Failures that are not retried even if `on` includes them.
    pub not_on: Conditions,
}

impl Default for Retries {
    fn default() -> Retries {
        Retries {
            attempts: 0,
            base_ms: 10_000,
            factor_milli: 2_000,
            max_ms: 300_000,
            jitter_percent: 25,
            on: Conditions::default(),
            not_on: Conditions::default(),
        }
    }
}

/// A set of failures.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Conditions {
    /// Exit codes.
    pub codes: Vec<u8>,
    /// Signals.
    pub signals: Vec<u8>,
    /// Classes of failures.
    pub reasons: Vec<FailureClass>,
}

/// A class of failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailureClass {
    /// Any exit code that does not count as success.
    Exit,
    /// Any signal.
    Signal,
    /// A timeout while starting or running.
    Timeout,
    /// The command does not exist or is not executable, or the node refused it permanently.
    Start,
}

impl FailureClass {
    /// All classes.
    pub const ALL: [FailureClass; 4] =
        [FailureClass::Exit, FailureClass::Signal, FailureClass::Timeout, FailureClass::Start];

    /// The name used in job files and on the command line.
    pub fn name(self) -> &'static str {
        match self {
            FailureClass::Exit => "exit",
            FailureClass::Signal => "signal",
            FailureClass::Timeout => "timeout",
            FailureClass::Start => "start",
        }
    }
}

impl Conditions {
    /// Whether the set is empty.
    pub fn is_empty(&self) -> bool {
        self.codes.is_empty() && self.signals.is_empty() && self.reasons.is_empty()
    }

    /// Whether the set includes this outcome.
    pub fn includes(&self, outcome: &Outcome) -> bool {
        let class = |reason| self.reasons.contains(&reason);
        if outcome.stopped == Some(StopCause::Timeout) {
            return class(FailureClass::Timeout);
        }
        let named = |numbers: &[u8], number: i32| {
            u8::try_from(number).is_ok_and(|number| numbers.contains(&number))
        };
        match &outcome.ending {
            Ending::Exited { code } => class(FailureClass::Exit) || named(&self.codes, *code),
            Ending::Signaled { signal } => {
                class(FailureClass::Signal) || named(&self.signals, *signal)
            }
            Ending::NotStarted(_) => class(FailureClass::Start),
            Ending::Gone => false,
        }
    }

    /// Parses `1,75,SIGKILL,timeout`: exit codes, signal names and classes of failures.
    pub fn parse(text: &str) -> Result<Conditions, crate::text::InvalidAmount> {
        let fault = |word: &str| crate::text::InvalidAmount {
            text: word.to_owned(),
            expected: "an exit code (`75`), a signal (`SIGKILL`), `exit`, `signal`, `timeout` or `start`",
        };
        let mut found = Conditions::default();
        for word in text.split(',').map(str::trim) {
            if let Ok(code) = word.parse() {
                found.codes.push(code);
            } else if let Some(reason) = FailureClass::ALL.into_iter().find(|r| r.name() == word) {
                found.reasons.push(reason);
            } else if let Some(signal) = crate::text::parse_signal(word) {
                found.signals.push(signal);
            } else {
                return Err(fault(word));
            }
        }
        Ok(found)
    }
}

impl Retries {
    /// Whether a failure with this outcome should be retried, regardless of how many retries are
    /// left.
    pub fn applies_to(&self, outcome: &Outcome) -> bool {
        let started = !matches!(outcome.ending, Ending::NotStarted(_))
            || outcome.stopped == Some(StopCause::Timeout);
        let wanted = if self.on.is_empty() { started } else { self.on.includes(outcome) };
        wanted && !self.not_on.includes(outcome)
    }

    /// The delay after the failed attempt `after`, which is the `failures`th failure of its
    /// element, in milliseconds.
    pub fn delay_ms(&self, after: Attempt, failures: u32) -> u64 {
        let mut wait = self.base_ms.min(self.max_ms);
        for _ in 1..failures {
            let next = u128::from(wait) * u128::from(self.factor_milli) / 1000;
            wait = u64::try_from(next).unwrap_or(u64::MAX).min(self.max_ms);
            if wait == self.max_ms || self.factor_milli == 1000 {
                break;
            }
        }
        let spread = u128::from(wait) * u128::from(self.jitter_percent.min(100)) / 100;
        let spread = u64::try_from(spread).unwrap_or(u64::MAX);
        match spread.saturating_mul(2) {
            0 => wait,
            width => (wait - spread).saturating_add(hash(after) % width),
        }
    }
}

/// Hashes an attempt to 64 bits.
fn hash(attempt: Attempt) -> u64 {
    let element = attempt.element;
    let words = [
        element.run.0,
        u64::from(element.task) << 32 | u64::from(element.index),
        u64::from(attempt.number),
    ];
    words.into_iter().fold(0, |mixed, word| splitmix::mix(word.wrapping_add(mixed)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Element, RunId};
    use crate::outcome::NotStarted;

    fn attempt(index: u32) -> Attempt {
        Attempt { element: Element { run: RunId(7), task: 0, index }, number: 1 }
    }

    #[test]
    fn delays_grow_up_to_the_maximum() {
        let retries = Retries { jitter_percent: 0, ..Retries::default() };
        let waits: Vec<u64> = (1..8).map(|n| retries.delay_ms(attempt(1), n)).collect();
        assert_eq!(waits, [10_000, 20_000, 40_000, 80_000, 160_000, 300_000, 300_000]);
        let constant = Retries { factor_milli: 1000, ..retries.clone() };
        assert_eq!(constant.delay_ms(attempt(1), u32::MAX), 10_000);
        let shrinking = Retries { factor_milli: 0, ..retries };
        assert_eq!(shrinking.delay_ms(attempt(1), 3), 0);
    }

    #[test]
    fn jitter_stays_within_its_share_and_spreads() {
        let retries = Retries::default();
        let waits: Vec<u64> = (0..1000).map(|i| retries.delay_ms(attempt(i), 1)).collect();
        assert!(waits.iter().all(|wait| (7_500..12_500).contains(wait)));
        let mean = waits.iter().sum::<u64>() / 1000;
        assert!((9_800..10_200).contains(&mean), "{mean}");
        let extreme = Retries { max_ms: u64::MAX, base_ms: u64::MAX, ..Retries::default() };
        extreme.delay_ms(attempt(1), 9);
    }

    #[test]
    fn conditions_select_the_failures_to_retry() {
        let outcome = |ending| Outcome::from_ending(ending);
        let code = |code| outcome(Ending::Exited { code });
        let kill = outcome(Ending::Signaled { signal: 9 });
        let missing = outcome(Ending::NotStarted(NotStarted::NotFound(String::new())));
        let mut late = kill.clone();
        late.stopped = Some(StopCause::Timeout);
        let covered = |on: &str, not_on: &str| {
            let read = |text: &str| match text {
                "" => Conditions::default(),
                text => Conditions::parse(text).unwrap(),
            };
            let retries = Retries { on: read(on), not_on: read(not_on), ..Retries::default() };
            [&code(1), &code(75), &kill, &late, &missing].map(|outcome| retries.applies_to(outcome))
        };
        assert_eq!(covered("", ""), [true, true, true, true, false]);
        assert_eq!(covered("75,SIGKILL", ""), [false, true, true, false, false]);
        assert_eq!(covered("exit,timeout", "75"), [true, false, false, true, false]);
        assert_eq!(covered("start", ""), [false, false, false, false, true]);
        assert!(Conditions::parse("300").is_err() && Conditions::parse("soon").is_err());
    }
}
