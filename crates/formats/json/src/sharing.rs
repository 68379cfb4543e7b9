//! Shares, quotas, usage and gangs.

use std::collections::BTreeMap;

use proto::{api, job};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::shape::Resources;

/// A task whose elements, the members, all run at once or not at all. Their indices are their ranks, from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Gang {
    /// The number of members.
    #[schema(minimum = 1, maximum = 1024)]
    pub size: u32,
    /// Whether several members may be on one node.
    #[serde(default)]
    #[schema(default = false)]
    pub share_nodes: bool,
    /// Whether only the first member runs the command, while the others keep their resources reserved for it.
    #[serde(default)]
    #[schema(default = false)]
    pub first_only: bool,
}

impl From<model::Gang> for Gang {
    fn from(model::Gang { size, share_nodes, first_only }: model::Gang) -> Gang {
        Gang { size, share_nodes, first_only }
    }
}

impl From<Gang> for model::Gang {
    fn from(Gang { size, share_nodes, first_only }: Gang) -> model::Gang {
        model::Gang { size, share_nodes, first_only }
    }
}

/// A change of shares. What is left out stays as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SetShares {
    /// Whether owners take turns.
    pub fair_share: Option<bool>,
    /// The time in which a use halves, in milliseconds: one second to one year.
    pub half_life_ms: Option<u64>,
    /// How long an attempt runs before it may be preempted, in milliseconds.
    pub min_run_time_ms: Option<u64>,
    /// Whether a task may pass a reservation by a guess of its run time.
    pub guesses: Option<bool>,
    /// The weights of owners, from 1 to 1,000,000.
    #[schema(example = json!({ "ann": 2 }))]
    pub weights: BTreeMap<String, u32>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

impl From<SetShares> for api::SetSharesRequest {
    fn from(set: SetShares) -> api::SetSharesRequest {
        let SetShares {
            fair_share,
            half_life_ms,
            min_run_time_ms,
            guesses,
            weights,
            reason,
            actor,
        } = set;
        api::SetSharesRequest {
            fair_share,
            half_life_ms,
            min_run_time_ms,
            guesses,
            weights,
            reason: reason.unwrap_or_default(),
            actor: actor.unwrap_or_default(),
        }
    }
}

/// The quotas of a cluster.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Quotas {
    /// What holds for each owner, unless its own quota says otherwise.
    pub default: Quota,
    /// The owners with a quota of their own or unfinished runs, by name.
    pub owners: Vec<OwnerQuota>,
}

/// The limits of an owner; `null` for none.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Quota {
    /// The CPUs that its placed elements may reserve together, in thousandths.
    pub cpu_milli: Option<u64>,
    /// The same for memory, in bytes.
    pub memory_bytes: Option<u64>,
    /// The same for the counted resources that have a limit; `gpu_milli` for thousandths of a GPU.
    pub counted: BTreeMap<String, u64>,
    /// How many of its runs may be queued or running.
    pub runs: Option<u64>,
    /// The highest priority of its tasks.
    pub priority: u32,
    /// Whether its tasks may preempt others.
    pub may_preempt: bool,
    /// The longest timeout of its tasks, which those without one get, in milliseconds.
    pub max_time_ms: Option<u64>,
    /// How many of its elements may be placed at once. Each generation of children is counted separately.
    pub tasks: Option<u64>,
    /// Whether its tasks must request memory, and get that request as their limit.
    pub binds_memory: bool,
}

/// An owner with its quota.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct OwnerQuota {
    /// The owner.
    pub owner: String,
    /// What holds for it, with what it takes from the default.
    pub quota: Quota,
    /// Whether any of that was set for this owner.
    pub is_own: bool,
    /// What its placed elements reserve.
    pub reserved: Resources,
    /// Its runs that are queued or running.
    pub runs: u64,
    /// Its placed elements. With children, those of the generation that has the most.
    pub tasks: u64,
}

impl From<Option<job::Quota>> for Quota {
    fn from(quota: Option<job::Quota>) -> Quota {
        let job::Quota {
            cpu_milli,
            memory_bytes,
            mut counted,
            runs,
            priority,
            may_preempt,
            max_time_ms,
            tasks,
            binds_memory,
        } = quota.unwrap_or_default();
        let limit = |limit: Option<u64>| limit.filter(|limit| *limit != model::Quota::NO_LIMIT);
        counted.retain(|_, amount| *amount != model::Quota::NO_LIMIT);
        Quota {
            cpu_milli: limit(cpu_milli),
            memory_bytes: limit(memory_bytes),
            counted,
            runs: limit(runs),
            tasks: limit(tasks),
            binds_memory: binds_memory.unwrap_or(false),
            max_time_ms: limit(max_time_ms),
            priority: priority.unwrap_or(100),
            may_preempt: may_preempt.unwrap_or(true),
        }
    }
}

impl From<&api::Quotas> for Quotas {
    fn from(quotas: &api::Quotas) -> Quotas {
        let api::Quotas { default_quota, owners } = quotas.clone();
        let owner = |api::OwnerQuota { owner, quota, is_own, reserved, runs, tasks }| {
            let reserved = Resources::from(&reserved.unwrap_or_default());
            OwnerQuota { owner, quota: quota.into(), is_own, reserved, runs, tasks }
        };
        Quotas { default: default_quota.into(), owners: owners.into_iter().map(owner).collect() }
    }
}

/// A change of a quota. What is left out stays as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SetQuota {
    /// The owner; `null` for the default quota.
    pub owner: Option<String>,
    /// The CPUs that its placed elements may reserve together, in thousandths.
    pub cpu_milli: Option<u64>,
    /// The same for memory, in bytes.
    pub memory_bytes: Option<u64>,
    /// The same for counted resources.
    #[schema(example = json!({ "gpu": 2 }))]
    pub counted: BTreeMap<String, u64>,
    /// How many of its runs may be queued or running.
    pub runs: Option<u64>,
    /// The highest priority of its tasks.
    #[schema(maximum = 100)]
    pub priority: Option<u32>,
    /// Whether its tasks may preempt others.
    pub may_preempt: Option<bool>,
    /// The longest timeout of its tasks, which those without one get, in milliseconds.
    pub max_time_ms: Option<u64>,
    /// How many of its elements may be placed at once. Each generation of children is counted separately.
    pub tasks: Option<u64>,
    /// Whether its tasks must request memory, and get that request as their limit.
    pub binds_memory: Option<bool>,
    /// What has no limit, whatever the default says: `cpu_milli`, `memory_bytes`, `tasks`, `runs`, `max_time_ms`, or counted resources.
    pub unlimited: Vec<String>,
    /// Whether what was set before is forgotten.
    pub reset: bool,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

impl From<SetQuota> for api::SetQuotaRequest {
    fn from(set: SetQuota) -> api::SetQuotaRequest {
        let mut quota = job::Quota {
            cpu_milli: set.cpu_milli,
            memory_bytes: set.memory_bytes,
            counted: set.counted,
            runs: set.runs,
            priority: set.priority,
            may_preempt: set.may_preempt,
            max_time_ms: set.max_time_ms,
            tasks: set.tasks,
            binds_memory: set.binds_memory,
        };
        for name in set.unlimited {
            match name.as_str() {
                "cpu_milli" => quota.cpu_milli = Some(model::Quota::NO_LIMIT),
                "max_time_ms" => quota.max_time_ms = Some(model::Quota::NO_LIMIT),
                "memory_bytes" => quota.memory_bytes = Some(model::Quota::NO_LIMIT),
                "tasks" => quota.tasks = Some(model::Quota::NO_LIMIT),
                "runs" => quota.runs = Some(model::Quota::NO_LIMIT),
                _ => _ = quota.counted.insert(name, model::Quota::NO_LIMIT),
            }
        }

        api::SetQuotaRequest {
            owner: set.owner.unwrap_or_default(),
            quota: Some(quota),
            reset: set.reset,
            reason: set.reason.unwrap_or_default(),
            actor: set.actor.unwrap_or_default(),
        }
    }
}
