//! The limits of a task, what an attempt has used, and the load of a machine.

use std::collections::BTreeMap;

use model::Controllers;
use proto::job::usage::Oom;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The most that an attempt may use, with all its processes. Where a task reserves no memory or no
/// CPUs itself, it reserves as much as its limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// Memory without any swap, in bytes; `null` for no limit.
    pub memory_bytes: Option<u64>,
    /// CPUs, in thousandths; `null` for no limit.
    pub cpu_milli: Option<u64>,
    /// Processes and threads; `null` for no limit.
    pub pids: Option<u64>,
    /// The rates for each block device, which is a path below `/dev` or `MAJOR:MINOR`.
    #[schema(example = json!({ "/dev/sda": { "wbps": 1_048_576 } }))]
    pub io: BTreeMap<String, IoRates>,
    /// Whether a node that cannot enforce the limits may run the task.
    pub enforce: Enforce,
}

/// The rates at which an attempt may use a block device.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct IoRates {
    /// The maximum amount read per second, in bytes; `null` for no limit.
    pub rbps: Option<u64>,
    /// The maximum amount written per second, in bytes; `null` for no limit.
    pub wbps: Option<u64>,
    /// Reads per second; `null` for no limit.
    pub riops: Option<u64>,
    /// Writes per second; `null` for no limit.
    pub wiops: Option<u64>,
}

/// Whether a node that cannot enforce the limits of a task may run it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Enforce {
    /// It may, and runs the task without them.
    #[default]
    BestEffort,
    /// It may not.
    Required,
}

/// Retries an element that has exceeded its memory limit, with a higher limit. Its resource request
/// grows in proportion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OnOom {
    /// The factor by which the limit grows each time, in thousandths.
    pub factor_milli: u32,
    /// The highest limit, in bytes.
    pub max_bytes: u64,
}

fn some(amount: u64) -> Option<u64> {
    (amount > 0).then_some(amount)
}

impl Limits {
    /// The fields `limits` and `on_oom` of a task.
    pub(crate) fn new(limits: Option<&model::Limits>) -> (Option<Limits>, Option<OnOom>) {
        let Some(limits) = limits else { return (None, None) };
        let rates = |limit: &model::IoLimit| {
            let [rbps, wbps, riops, wiops] = limit.rates.map(some);
            (limit.device.clone(), IoRates { rbps, wbps, riops, wiops })
        };
        let own = Limits {
            memory_bytes: some(limits.memory_bytes),
            cpu_milli: some(limits.cpu_milli),
            pids: some(limits.pids),
            io: limits.io.iter().map(rates).collect(),
            enforce: if limits.is_required { Enforce::Required } else { Enforce::BestEffort },
        };
        let on_oom = |model::OnOom { factor_milli, max_bytes }| OnOom { factor_milli, max_bytes };
        (Some(own), limits.on_oom.map(on_oom))
    }

    pub(crate) fn into_spec(
        self,
        on_oom: Option<OnOom>,
        fault: &mut impl FnMut(&str, &str),
    ) -> model::Limits {
        let mut amount = |field: &str, amount: Option<u64>| {
            if amount == Some(0) {
                fault(field, "must be above 0; leave it out for no limit");
            }
            amount.unwrap_or(0)
        };
        let limit = |(device, IoRates { rbps, wbps, riops, wiops })| model::IoLimit {
            device,
            rates: [rbps, wbps, riops, wiops].map(Option::unwrap_or_default),
        };
        let raise = |OnOom { factor_milli, max_bytes }| model::OnOom { factor_milli, max_bytes };
        model::Limits {
            memory_bytes: amount("limits.memory_bytes", self.memory_bytes),
            cpu_milli: amount("limits.cpu_milli", self.cpu_milli),
            pids: amount("limits.pids", self.pids),
            io: self.io.into_iter().map(limit).collect(),
            is_required: self.enforce == Enforce::Required,
            on_oom: on_oom.map(raise),
        }
    }
}

/// What the kernel has counted for an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Usage {
    /// The peak memory of all its processes together, including page cache, in bytes, and at least
    /// 4 MiB; `null` if its node cannot measure it.
    pub memory_peak_bytes: Option<u64>,
    /// The limit of memory that was enforced, in bytes; `null` for none.
    pub memory_limit_bytes: Option<u64>,
    /// What its processes have read from block devices, in bytes.
    pub read_bytes: u64,
    /// What they have written, in bytes.
    pub written_bytes: u64,
    /// Why the kernel has killed one of its processes for memory: `limit` or `machine`; `null` if
    /// it has not.
    #[schema(example = "limit")]
    pub out_of_memory: Option<&'static str>,
    /// Whether its limit of processes has made a fork fail, or has ended it.
    pub pids_limit_reached: bool,
    /// The limits that its node could not enforce: `memory`, `cpu`, `pids`, `io`.
    pub unenforced: Vec<&'static str>,
}

impl From<proto::job::Usage> for Usage {
    fn from(usage: proto::job::Usage) -> Usage {
        Usage {
            memory_peak_bytes: some(usage.memory_peak_bytes),
            memory_limit_bytes: some(usage.memory_limit_bytes),
            read_bytes: usage.read_bytes,
            written_bytes: usage.written_bytes,
            out_of_memory: match usage.oom() {
                Oom::None => None,
                Oom::Limit => Some("limit"),
                Oom::Machine => Some("machine"),
            },
            pids_limit_reached: usage.pids_limit_reached > 0,
            unenforced: Controllers::from_bits(usage.unenforced).names(),
        }
    }
}

/// Which limits a node enforces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Enforcement {
    /// Some of `memory`, `cpu`, `pids` and `io`.
    pub enforced: Vec<&'static str>,
    /// Why it does not enforce the others.
    pub reason: Option<String>,
    /// The same for tasks with an image. Left out if it has no container engine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub engine: Option<EngineEnforcement>,
}

/// Which limits the container engine of a node enforces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct EngineEnforcement {
    /// Some of `memory`, `cpu`, `pids` and `io`.
    pub enforced: Vec<&'static str>,
    /// Why it does not enforce the others.
    pub reason: Option<String>,
}

impl From<&proto::job::Enforcement> for Enforcement {
    fn from(enforcement: &proto::job::Enforcement) -> Enforcement {
        let enforced = Controllers::from_bits(enforcement.controllers).names();
        let engine = enforcement.engine.as_ref().map(|engine| EngineEnforcement {
            enforced: Controllers::from_bits(engine.controllers).names(),
            reason: crate::format::text(&engine.reason),
        });
        Enforcement { enforced, reason: crate::format::text(&enforcement.reason), engine }
    }
}
