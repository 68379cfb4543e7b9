//! The parts of a task: its array and items, its resources, its runner.

use std::collections::BTreeMap;

use model::ItemsKind as Kind;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The indices of an array.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Array {
    /// The first index.
    pub first: u32,
    /// The upper limit of the indices, which is itself an index if the steps reach it.
    pub last: u32,
    /// The distance between two indices.
    #[serde(default = "one")]
    #[schema(minimum = 1, default = 1)]
    pub step: u32,
    /// How many elements may be placed at the same time; `null` for no limit.
    #[serde(default)]
    pub parallel_max: Option<u32>,
    /// Only these of the indices from `first` to `last`. Responses leave it out if it has all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "1,3,5-7")]
    pub indices: Option<String>,
}

fn one() -> u32 {
    1
}

impl From<model::Indices> for Array {
    fn from(all: model::Indices) -> Array {
        let model::ArraySpec { first, last, step, parallel_max } = all.bounds();
        let parallel_max = (parallel_max > 0).then_some(parallel_max);
        Array { first, last, step, parallel_max, indices: all.list().map(ToString::to_string) }
    }
}

impl Array {
    pub(crate) fn into_spec(self, fault: &mut impl FnMut(&str, &str)) -> model::Indices {
        let Array { first, last, step, parallel_max, indices } = self;
        let bounds =
            model::ArraySpec { first, last, step, parallel_max: parallel_max.unwrap_or(0) };
        let Some(indices) = indices else { return bounds.into() };
        let listed = model::Indices::parse_with(&indices, bounds.parallel_max);
        listed.filter(|listed| listed.bounds() == bounds).unwrap_or_else(|| {
            let problem = "must be a list such as `1,3,5-7` that begins at `first` and ends at `last`, without a `step`";
            fault("array.indices", problem);
            bounds.into()
        })
    }
}

/// An uploaded list that contains an item for each element.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Items {
    /// The SHA-256 of the list, in hexadecimal digits.
    #[schema(min_length = 64, max_length = 64, pattern = "^[0-9a-fA-F]{64}$")]
    pub blob: String,
    /// The kind of its items; not `file`, which is not a list.
    pub kind: ItemsKind,
}

/// The kind of an uploaded list: `lines` if each line is an item, `json` for a JSON array whose
/// values are the items, and `nul` if each item ends with a NUL byte, as from `find -print0`. The
/// kind `file` is not a list, but a file that tasks read as standard input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ItemsKind {
    /// Each line is an item.
    Lines,
    /// The list is a JSON array, and each of its values is an item.
    Json,
    /// Each item ends with a NUL byte.
    Nul,
    /// Not a list, but a file for standard input.
    File,
}

impl From<Kind> for ItemsKind {
    fn from(kind: Kind) -> ItemsKind {
        match kind {
            Kind::Lines => ItemsKind::Lines,
            Kind::Json => ItemsKind::Json,
            Kind::NulSeparated => ItemsKind::Nul,
            Kind::File => ItemsKind::File,
        }
    }
}

impl From<ItemsKind> for Kind {
    fn from(kind: ItemsKind) -> Kind {
        match kind {
            ItemsKind::Lines => Kind::Lines,
            ItemsKind::Json => Kind::Json,
            ItemsKind::Nul => Kind::NulSeparated,
            ItemsKind::File => Kind::File,
        }
    }
}

impl From<model::Items> for Items {
    fn from(items: model::Items) -> Items {
        Items { blob: hex::encode(items.blob_sha256), kind: items.kind.into() }
    }
}

impl Items {
    /// The reference to the list; `None` if it cannot be converted, which is passed to `fault`.
    pub(crate) fn into_spec(self, fault: &mut impl FnMut(&str, &str)) -> Option<model::Items> {
        let blob_sha256 = sha256(&self.blob);
        if blob_sha256.is_none() {
            fault("items.blob", SHA256_EXPECTED);
        }
        if self.kind == ItemsKind::File {
            fault("items.kind", "must be a list; a `file` can only be `process.stdin`");
            return None;
        }
        Some(model::Items { blob_sha256: blob_sha256?, kind: self.kind.into() })
    }
}

/// What is wrong with a text that [`sha256`] does not accept.
pub(crate) const SHA256_EXPECTED: &str = "must be 64 hexadecimal digits, as returned by an upload";

/// Parses the hash of an upload.
pub(crate) fn sha256(text: &str) -> Option<[u8; 32]> {
    hex::FromHex::from_hex(text).ok()
}

/// How many elements may fail. Exactly one of the fields is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MaxFailed {
    /// A number of elements.
    #[serde(default)]
    pub count: Option<u32>,
    /// A percentage of all elements.
    #[serde(default)]
    #[schema(maximum = 100)]
    pub percent: Option<u32>,
}

impl MaxFailed {
    pub(crate) fn into_spec(self, fault: &mut impl FnMut(&str, &str)) -> Option<model::MaxFailed> {
        match (self.count, self.percent) {
            (Some(count), None) => Some(model::MaxFailed::Count(count)),
            (None, Some(percent)) => Some(model::MaxFailed::Percent(percent)),
            _ => {
                fault("max_failed", "must have one of `count` and `percent`");
                None
            }
        }
    }
}

impl From<model::MaxFailed> for MaxFailed {
    fn from(max: model::MaxFailed) -> MaxFailed {
        match max {
            model::MaxFailed::Count(count) => MaxFailed { count: Some(count), percent: None },
            model::MaxFailed::Percent(percent) => MaxFailed { count: None, percent: Some(percent) },
        }
    }
}

/// The resources that are reserved on a node, or that a node has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Resources {
    /// CPUs, in thousandths.
    #[schema(value_type = u64)]
    pub cpu_milli: Amount,
    /// Memory, in bytes.
    #[schema(value_type = u64)]
    pub memory_bytes: Amount,
    /// Resources that nodes declare by name and number, such as licences. GPUs are `gpu`, or
    /// `gpu_milli` in thousandths. Responses leave it out if
    /// there are none.
    #[schema(example = json!({ "license": 1 }))]
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub counted: BTreeMap<String, u64>,
}

/// A number that tells whether it was given or is a default.
#[derive(Clone, Copy, Debug, Eq, Serialize, Deserialize)]
#[serde(from = "u64", into = "u64")]
pub struct Amount {
    value: u64,
    is_given: bool,
}

impl PartialEq for Amount {
    fn eq(&self, other: &Amount) -> bool {
        self.value == other.value
    }
}

impl From<u64> for Amount {
    fn from(value: u64) -> Amount {
        Amount { value, is_given: true }
    }
}

impl From<Amount> for u64 {
    fn from(amount: Amount) -> u64 {
        amount.value
    }
}

impl Resources {
    /// Combines what the model keeps apart.
    pub fn new(resources: model::Resources, counted: &model::Counted) -> Resources {
        let model::Resources { cpu_milli, memory_bytes } = resources;
        let counted = counted.iter().map(|(name, amount)| (name.to_owned(), amount));
        Resources {
            cpu_milli: cpu_milli.into(),
            memory_bytes: memory_bytes.into(),
            counted: counted.collect(),
        }
    }

    /// Splits them into what the model keeps apart. What was not given follows from the limits.
    pub(crate) fn into_spec(self, limits: &model::Limits) -> (model::Resources, model::Counted) {
        let default = limits.default_resources();
        let or = |amount: Amount, default| if amount.is_given { amount.value } else { default };
        let resources = model::Resources {
            cpu_milli: or(self.cpu_milli, default.cpu_milli),
            memory_bytes: or(self.memory_bytes, default.memory_bytes),
        };
        (resources, model::Counted::from_iter(self.counted).with_gpus_in_milli())
    }
}

impl Default for Resources {
    fn default() -> Resources {
        let model::Resources { cpu_milli, memory_bytes } =
            model::Limits::default().default_resources();
        let [cpu_milli, memory_bytes] =
            [cpu_milli, memory_bytes].map(|value| Amount { value, is_given: false });
        Resources { cpu_milli, memory_bytes, counted: BTreeMap::new() }
    }
}

impl From<&proto::job::Resources> for Resources {
    fn from(resources: &proto::job::Resources) -> Resources {
        let counted = resources.counted.iter().map(|one| (one.name.clone(), one.amount));
        Resources {
            cpu_milli: resources.cpu_milli.into(),
            memory_bytes: resources.memory_bytes.into(),
            counted: counted.collect(),
        }
    }
}

/// A signal that is sent some time before `timeout_ms` expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Warn {
    /// The number of the signal.
    #[schema(minimum = 1, maximum = 64)]
    pub signal: u32,
    /// How long before the timeout it is sent, in milliseconds.
    pub before_ms: u64,
    /// Which processes get the signal; all if omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<crate::signal::SignalTarget>,
}

impl From<model::Warn> for Warn {
    fn from(model::Warn { signal, before_ms, to }: model::Warn) -> Warn {
        let to = (to != model::SignalTarget::All).then(|| to.into());
        Warn { signal: signal.unsigned_abs(), before_ms, to }
    }
}

impl From<Warn> for model::Warn {
    fn from(Warn { signal, before_ms, to }: Warn) -> model::Warn {
        // A number too large for a signal becomes 0, which is refused as invalid.
        let signal = i32::try_from(signal).unwrap_or(0);
        model::Warn { signal, before_ms, to: to.unwrap_or_default().into() }
    }
}

/// What executes a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Runner {
    /// A process of its own.
    Process,
    /// Nothing: an attempt reserves its resources and succeeds at once. Used for benchmarks.
    Noop,
}

impl From<model::Runner> for Runner {
    fn from(runner: model::Runner) -> Runner {
        match runner {
            model::Runner::Process => Runner::Process,
            model::Runner::Noop => Runner::Noop,
        }
    }
}

impl From<Runner> for model::Runner {
    fn from(runner: Runner) -> model::Runner {
        match runner {
            Runner::Process => model::Runner::Process,
            Runner::Noop => model::Runner::Noop,
        }
    }
}

/// What happens to an element whose attempt was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum OnLost {
    /// It is queued again.
    Requeue,
    /// It ends as `lost`.
    Fail,
    /// It stays on its node until the node reports what happened or an operator intervenes.
    Wait,
}

impl From<model::OnLost> for OnLost {
    fn from(on_lost: model::OnLost) -> OnLost {
        match on_lost {
            model::OnLost::Requeue => OnLost::Requeue,
            model::OnLost::Fail => OnLost::Fail,
            model::OnLost::Wait => OnLost::Wait,
        }
    }
}

impl From<OnLost> for model::OnLost {
    fn from(on_lost: OnLost) -> model::OnLost {
        match on_lost {
            OnLost::Requeue => model::OnLost::Requeue,
            OnLost::Fail => model::OnLost::Fail,
            OnLost::Wait => model::OnLost::Wait,
        }
    }
}
