//! Pools.

use std::collections::BTreeMap;

use proto::job::pool::Provider;
use proto::{api, job};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::format::{at_ms, text};
use crate::generated::PoolMachine;

include!(concat!(env!("OUT_DIR"), "/pool.rs"));

/// Machines that are started when work waits for them, and ended when they are idle.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Pool {
    /// Its name.
    pub name: String,
    /// Its settings. Only admins see `setup` and the options of a program.
    pub settings: PoolSettings,
    /// Its machines, the oldest first.
    pub machines: Vec<PoolMachine>,
    /// It is removed as soon as its machines are gone.
    pub removing: bool,
    /// What is wrong with its provider at the moment.
    pub problem: Option<String>,
    /// How many starts in a row have failed.
    pub failures: u32,
    /// Why the last of them has, or which degraded machine delays the next start.
    pub failure: Option<String>,
    /// After failures, no machine is started before this time.
    pub retry_at: Option<String>,
}

/// The settings of a pool. It has either `program` or `ec2`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PoolSettings {
    /// How many machines it keeps without work.
    pub min: u32,
    /// How many machines it has at most, including those that start or end.
    #[schema(maximum = 1000)]
    pub max: u32,
    /// How long a machine may be without tasks before it is ended; 10 minutes if omitted.
    pub idle_ms: u64,
    /// How long a machine may take to join before it is ended; 10 minutes if omitted.
    pub start_timeout_ms: u64,
    /// How long the node of a machine goes on without contact with the cluster, if it runs no task; 24 hours if omitted.
    pub exit_when_alone_ms: Option<u64>,
    /// The CPUs that each machine offers, in thousandths.
    pub cpu_milli: u64,
    /// The memory that each machine offers, in bytes.
    pub memory_bytes: u64,
    /// The counted resources of each machine. GPUs are `gpu`, or `gpu_milli` in thousandths.
    pub counted: BTreeMap<String, u64>,
    /// The labels of each machine, which also has `pool=NAME`.
    pub labels: BTreeMap<String, String>,
    /// Commands for /bin/sh that a machine runs before it joins; up to 8 KiB.
    pub setup: Option<String>,
    /// The program that starts, lists and stops its machines.
    pub program: Option<ProviderProgram>,
    /// Its machines are instances of AWS EC2.
    pub ec2: Option<ProviderEc2>,
}

/// A program that answers `start`, `list` and `stop`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ProviderProgram {
    /// The program is `windlass-provider-NAME`, in the PATH of every control node.
    #[schema(example = "local")]
    pub name: String,
    /// It gets each as the variable `WINDLASS_PROVIDER_OPTION_KEY`.
    pub options: BTreeMap<String, String>,
}

/// Instances of AWS EC2.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ProviderEc2 {
    /// Such as `eu-west-1`.
    pub region: String,
    /// The id or name of a launch template, optionally with `:VERSION`.
    pub launch_template: String,
    /// Replaces that of the template.
    pub instance_type: Option<String>,
    /// Each instance gets one of them, instead of that of the template.
    pub subnets: Vec<String>,
    /// Whether to ask for Spot instances.
    pub spot: bool,
    /// Further tags of the instances.
    pub tags: BTreeMap<String, String>,
    /// The named secret with the keys. Without it, the leader looks in its environment and profiles.
    pub secret: Option<String>,
    /// Whether the leader may also ask its metadata service for the role of its machine.
    pub machine_role: bool,
    /// A URL that takes the place of EC2's own.
    pub endpoint: Option<String>,
}

/// A request to add a pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AddPool {
    /// 1 to 40 of the letters a to z, digits and `-`. It begins with a letter.
    pub name: String,
    /// Its settings.
    pub settings: PoolSettings,
    /// Replace the settings of a pool with that name.
    pub replace: bool,
    /// A human-readable reason.
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// How to remove a pool. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RemovePool {
    /// Forget the pool at once, without stopping its machines.
    pub force: bool,
    /// A human-readable reason.
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

impl From<&api::PoolStatus> for Pool {
    fn from(status: &api::PoolStatus) -> Pool {
        let machine = |machine: &api::MachineStatus| PoolMachine {
            id: machine.id.clone(),
            state: machine.state.clone(),
            instance: text(&machine.instance),
            requested_at: at_ms(machine.requested_ms),
            placed: machine.placed,
            reason: text(&machine.reason),
        };
        let pool = status.pool.clone().unwrap_or_default();
        Pool {
            name: pool.name.clone(),
            settings: pool.into(),
            machines: status.machines.iter().map(machine).collect(),
            removing: status.removing,
            problem: text(&status.problem),
            failures: status.failures,
            failure: text(&status.failure),
            retry_at: at_ms(status.retry_ms),
        }
    }
}

impl From<job::Pool> for PoolSettings {
    fn from(pool: job::Pool) -> PoolSettings {
        let map = |all: Vec<job::Label>| all.into_iter().map(|one| (one.key, one.value)).collect();
        let job::Resources { cpu_milli, memory_bytes, counted } =
            pool.resources.unwrap_or_default();

        let mut program = None;
        let mut ec2 = None;
        match pool.provider {
            Some(Provider::Program(job::ProviderProgram { name, options })) => {
                program = Some(ProviderProgram { name, options: map(options) });
            }
            Some(Provider::Ec2(from)) => {
                ec2 = Some(ProviderEc2 {
                    region: from.region,
                    launch_template: from.launch_template,
                    instance_type: text(&from.instance_type),
                    subnets: from.subnets,
                    spot: from.spot,
                    tags: map(from.tags),
                    secret: from.secret.map(|secret| secret.name),
                    machine_role: from.machine_role,
                    endpoint: text(&from.endpoint),
                });
            }
            None => {}
        }

        PoolSettings {
            min: pool.min,
            max: pool.max,
            idle_ms: pool.idle_ms,
            start_timeout_ms: pool.start_timeout_ms,
            exit_when_alone_ms: (pool.exit_when_alone_ms > 0).then_some(pool.exit_when_alone_ms),
            cpu_milli,
            memory_bytes,
            counted: counted.into_iter().map(|one| (one.name, one.amount)).collect(),
            labels: map(pool.labels),
            setup: text(&pool.setup),
            program,
            ec2,
        }
    }
}

impl From<AddPool> for api::AddPoolRequest {
    fn from(AddPool { name, settings, replace, reason, actor }: AddPool) -> api::AddPoolRequest {
        let list = |all: BTreeMap<String, String>| {
            all.into_iter().map(|(key, value)| job::Label { key, value }).collect()
        };

        let program = settings.program.map(|ProviderProgram { name, options }| {
            Provider::Program(job::ProviderProgram { name, options: list(options) })
        });
        let ec2 = settings.ec2.map(|from| {
            Provider::Ec2(job::ProviderEc2 {
                region: from.region,
                launch_template: from.launch_template,
                instance_type: from.instance_type.unwrap_or_default(),
                subnets: from.subnets,
                spot: from.spot,
                tags: list(from.tags),
                secret: from.secret.map(|name| job::SecretRef { name, owner: String::new() }),
                machine_role: from.machine_role,
                endpoint: from.endpoint.unwrap_or_default(),
            })
        });

        let counted =
            settings.counted.into_iter().map(|(name, amount)| job::Counted { name, amount });
        let PoolSettings { min, max, idle_ms, start_timeout_ms, cpu_milli, memory_bytes, .. } =
            settings;
        let pool = job::Pool {
            name,
            min,
            max,
            idle_ms,
            start_timeout_ms,
            exit_when_alone_ms: settings.exit_when_alone_ms.unwrap_or(0),
            resources: Some(job::Resources { cpu_milli, memory_bytes, counted: counted.collect() }),
            labels: list(settings.labels),
            setup: settings.setup.unwrap_or_default(),
            provider: program.or(ec2),
        };

        api::AddPoolRequest {
            pool: Some(pool),
            replace,
            reason: reason.unwrap_or_default(),
            actor: actor.unwrap_or_default(),
        }
    }
}
