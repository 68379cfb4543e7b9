//! Signals to tasks, and requeueing.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Which processes of an attempt get a signal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SignalTarget {
    /// All of them.
    #[default]
    All,
    /// Only the one that its command has started as.
    Main,
    /// Only what `srun` has started in it.
    Steps,
}

impl From<model::SignalTarget> for SignalTarget {
    fn from(target: model::SignalTarget) -> SignalTarget {
        [SignalTarget::All, SignalTarget::Main, SignalTarget::Steps][target as usize]
    }
}

impl From<SignalTarget> for model::SignalTarget {
    fn from(target: SignalTarget) -> model::SignalTarget {
        model::SignalTarget::ALL[target as usize]
    }
}

/// A signal for running elements. Only `signal` is required.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Signal {
    /// The number of the signal.
    #[schema(value_type = u32, minimum = 1, maximum = 64, example = 10)]
    pub signal: Option<u32>,
    /// Who gets it.
    #[serde(default)]
    pub to: SignalTarget,
    /// Only this part of the run, such as `main[3-7]`.
    #[schema(example = "main[3-7]")]
    pub select: Option<String>,
    /// With `-` in the path: the runs to change.
    #[schema(min_items = 1, max_items = 100_000)]
    pub ids: Option<Vec<String>>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// Which elements to requeue. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Requeue {
    /// Only this part of the run, such as `main[3-7]`.
    #[schema(example = "main[3-7]")]
    pub select: Option<String>,
    /// With `-` in the path: the runs to change.
    #[schema(min_items = 1, max_items = 100_000)]
    pub ids: Option<Vec<String>>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}
