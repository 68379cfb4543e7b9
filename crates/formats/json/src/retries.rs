//! The retry policy of a task.

use model::job;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How often and when failed attempts are retried.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Retries {
    /// The maximum number of attempts after the first one.
    #[schema(maximum = 1000)]
    pub attempts: u32,
    /// The delay before each retry.
    pub backoff: Backoff,
    /// The failures to retry. If empty, all failures are retried, except for commands that cannot
    /// be started.
    pub on: Conditions,
    /// Failures that are not retried, even if `on` includes them.
    pub not_on: Conditions,
}

/// The delay before a retry.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Backoff {
    /// The delay before the first retry, in milliseconds.
    pub base_ms: u64,
    /// The factor by which the delay grows with each retry, rounded to three decimal places.
    #[schema(minimum = 0, maximum = 1000)]
    pub factor: f64,
    /// The maximum delay, in milliseconds.
    pub max_ms: u64,
    /// How much shorter or longer a delay may be at random, in percent.
    #[schema(maximum = 100)]
    pub jitter_percent: u32,
}

/// A set of failures.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Conditions {
    /// Exit codes.
    pub codes: Vec<u8>,
    /// Signals, by number.
    pub signals: Vec<u8>,
    /// Classes of failures.
    pub reasons: Vec<FailureClass>,
}

/// A class of failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum FailureClass {
    /// Any exit code that does not count as success.
    Exit,
    /// Any signal.
    Signal,
    /// A timeout while starting or running.
    Timeout,
    /// A command that cannot be started.
    Start,
}

impl Default for Retries {
    fn default() -> Retries {
        Retries::from(&model::Retries::default())
    }
}

impl Default for Backoff {
    fn default() -> Backoff {
        Retries::default().backoff
    }
}

impl From<&model::Retries> for Retries {
    fn from(retries: &model::Retries) -> Retries {
        Retries {
            attempts: retries.attempts,
            backoff: Backoff {
                base_ms: retries.base_ms,
                factor: f64::from(retries.factor_milli) / 1000.0,
                max_ms: retries.max_ms,
                jitter_percent: retries.jitter_percent,
            },
            on: Conditions::from(&retries.on),
            not_on: Conditions::from(&retries.not_on),
        }
    }
}

impl Retries {
    pub(crate) fn into_spec(self, fault: &mut impl FnMut(&str, &str)) -> model::Retries {
        let factor = self.backoff.factor;
        if !(0.0..=1000.0).contains(&factor) {
            fault("retries.backoff.factor", "must be 0 to 1,000");
        }
        model::Retries {
            attempts: self.attempts,
            base_ms: self.backoff.base_ms,
            factor_milli: (factor * 1000.0).round() as u32,
            max_ms: self.backoff.max_ms,
            jitter_percent: self.backoff.jitter_percent,
            on: self.on.into(),
            not_on: self.not_on.into(),
        }
    }
}

impl From<&model::job::Conditions> for Conditions {
    fn from(conditions: &model::job::Conditions) -> Conditions {
        let class = |reason: &job::FailureClass| match reason {
            job::FailureClass::Exit => FailureClass::Exit,
            job::FailureClass::Signal => FailureClass::Signal,
            job::FailureClass::Timeout => FailureClass::Timeout,
            job::FailureClass::Start => FailureClass::Start,
        };
        Conditions {
            codes: conditions.codes.clone(),
            signals: conditions.signals.clone(),
            reasons: conditions.reasons.iter().map(class).collect(),
        }
    }
}

impl From<Conditions> for model::job::Conditions {
    fn from(conditions: Conditions) -> model::job::Conditions {
        let reason = |class: FailureClass| match class {
            FailureClass::Exit => job::FailureClass::Exit,
            FailureClass::Signal => job::FailureClass::Signal,
            FailureClass::Timeout => job::FailureClass::Timeout,
            FailureClass::Start => job::FailureClass::Start,
        };
        model::job::Conditions {
            codes: conditions.codes,
            signals: conditions.signals,
            reasons: conditions.reasons.into_iter().map(reason).collect(),
        }
    }
}
