//! Draws nodes, pools, quotas and shares.

use model::{Container, Controllers, NodeId, Quota, RefusedSizes, Resources, gpus, level};
use proto::job::{self, Label, pool::Provider};
use proto::record::{self, command::Kind};
use state_machine::{Node, NodeLimits};

use super::{GIB, LICENCE, LOCK, OWNERS, SECOND, Scenario, Setting, counted};
use crate::random::Random;

/// How long the machines of pools stay without work, in milliseconds.
pub(crate) const IDLE_MS: u64 = 10 * SECOND;

/// The id of a node that is no machine of a pool. They count from 1.
pub(crate) fn node_id(number: u8) -> NodeId {
    NodeId::from_bytes(&[number; 16]).expect("it has 16 bytes")
}

/// The nodes that a world begins with, and what their sessions report.
pub(crate) fn nodes(
    random: &Random,
    scenario: &Scenario,
) -> Vec<(record::RegisterNode, NodeLimits)> {
    let has_namesakes = scenario.has(Setting::Namesakes);
    let count = random.within(1 + u64::from(has_namesakes), 3) as u8;
    let node = |number| {
        let name = format!("n{}", if has_namesakes && number == 2 { 1 } else { number });
        let limits = if number == count { limits(random, scenario) } else { NodeLimits::default() };
        let mut registration =
            registration(node_id(number), &name, hardware(random), labels(random));
        registration.gpu_slices = scenario.has(Setting::GpuSlice).into();
        (registration, limits)
    };
    (1..=count).map(node).collect()
}

/// All that a node says about itself.
pub(crate) fn registration(
    id: NodeId,
    name: &str,
    capacity: job::Resources,
    labels: Vec<Label>,
) -> record::RegisterNode {
    record::RegisterNode {
        node_id: id.to_bytes(),
        name: name.to_owned(),
        capacity: Some(capacity),
        labels,
        // A setting or an incident changes these.
        gpu_slices: 0,
        missing_gpus: 0,
        degraded: String::new(),
        unmet_needs: Vec::new(),
        boot_id: "boot".to_owned(),
        supervisor_id: vec![9; 16],
        // Exempt: these belong to sessions and leases, which `safety` simulates.
        lease_ms: 30_000,
        hello: 0,
        recovered: Vec::new(),
        // Exempt: these are only shown, or passed on to tasks.
        version: String::new(),
        containment: String::new(),
        host: String::new(),
    }
}

/// Says where each field of a node comes from. Only the state machine builds nodes, so this pattern
/// is what stops the compiler at a new field.
#[expect(dead_code, unused_variables, reason = "it only has to compile")]
fn name_each_field(node: Node) {
    let Node {
        // `nodes` and `processor` draw these.
        id,
        name,
        capacity,
        counted,
        gpu_slices,
        labels,
        processor,
        // The incidents `LoseGpu`, `DrainNode`, `DegradeNode` and `DegradePart` set these.
        missing_gpus,
        drain,
        degraded,
        unmet_needs,
        // The incidents `PlanDrain` and `DrainGpu` set these.
        planned_drain,
        drained_gpus,
        // The incidents `LoseNode` and `RestartNode` change these, the last with the feature `OnLost`.
        is_lost,
        epoch,
        supervisor,
        boot_id,
        unavailable_since_ms,
        retained_seq_max,
        // Placements change these.
        last_seq,
        assigned,
        allocated,
        counted_in_use,
        gpus_in_use,
        // The features `Fails` and `BadNode` lead to this.
        failed_gpus,
        // The setting `Prefetch` leads to these.
        prefetched,
        prefetched_seq_min,
        // The features `Child` and `Reboots` lead to these.
        borrowers,
        reboot,
        // Exempt: these belong to sessions and leases, which `safety` simulates.
        hello,
        lease_ms,
        extensions,
        // Exempt: the planner sees one of these only when it has become one of the `unmet_needs`.
        missing_directories,
        // Exempt: these are only shown, or passed on to tasks.
        version,
        containment,
        host,
    } = node;
}

fn limits(random: &Random, scenario: &Scenario) -> NodeLimits {
    let is_old = scenario.has(Setting::OldNode);
    let is_busy = scenario.has(Setting::ForeignLoad);
    let enforced = || if random.chance(700) { Controllers::ALL } else { Controllers::MEMORY };
    NodeLimits {
        tasks_max: if scenario.has(Setting::TaskLimit) { random.within(2, 3) } else { u64::MAX },
        task_level: if is_old { level::PREVIOUS } else { level::HIGHEST },
        enforced: enforced(),
        enforced_by_engine: enforced(),
        foreign: Resources { cpu_milli: 1_000, memory_bytes: GIB }.times(is_busy.into()),
        // Only a processor has these.
        refused_sizes: RefusedSizes::default(),
        free_disk_percent: Some(if is_busy { 30 } else { 100 }),
        // The planner derives these from the state.
        is_drained: false,
        time_left_ms: u64::MAX,
    }
}

/// What a node has: a GiB for each CPU, and perhaps GPUs and licences.
fn hardware(random: &Random) -> job::Resources {
    let cpus = random.pick(&[2, 4, 4, 8]);
    let resources = Resources { cpu_milli: cpus * 1_000, memory_bytes: cpus * GIB };
    let gpu_milli = random.pick(&[0, 0, 2, 2, 2, 3]) * gpus::WHOLE;
    proto::resources(
        resources,
        &counted(&[(gpus::NAME, gpu_milli), (LICENCE, random.within(0, 3))]),
    )
}

fn labels(random: &Random) -> Vec<Label> {
    let label = |key: &str, value: &str| Label { key: key.to_owned(), value: value.to_owned() };
    let mut labels = vec![label("kind", random.pick(&["a", "b"]))];
    if random.chance(700) {
        labels.push(label(Container::ENGINE_LABEL, "docker"));
    }
    labels
}

pub(crate) fn processor_limits(scenario: &Scenario) -> NodeLimits {
    let mut limits = NodeLimits::default();
    if scenario.has(Setting::RefusedSize) {
        limits.refused_sizes.insert(Resources { cpu_milli: 2_000, memory_bytes: 0 });
    }
    limits
}

pub(crate) fn processor(random: &Random, id: NodeId) -> Kind {
    let processor = job::Processor {
        slots: random.pick(&[1, 2]),
        memory_bytes: 2 * GIB,
        // Exempt: only its driver reads these.
        url: "http://processor".to_owned(),
        secret: None,
        ca: String::new(),
        ecs: None,
    };
    let add = record::AddProcessor {
        node_id: id.to_bytes(),
        name: "processor".to_owned(),
        processor: Some(processor),
        labels: labels(random),
        because: None,
        from: None,
    };
    Kind::AddProcessor(add)
}

/// The commands that set up the pools, the quotas, the lock and the shares.
pub(crate) fn commands(random: &Random, scenario: &Scenario) -> Vec<Kind> {
    let mut commands = Vec::new();
    if scenario.has(Setting::Pools) || scenario.has(Setting::PoolMin) {
        let names = &["p", "q"][..random.pick(&[1, 1, 2])];
        commands.extend(names.iter().map(|name| set_pool(pool(random, scenario, name))));
    }
    for _ in 0..random.within(1, 2) {
        commands.push(set_quota(random, scenario));
    }

    let size = random.within(1, 3);
    let lock = record::SetLock { name: LOCK.to_owned(), size, because: None, from: None };
    let weight = scenario.has(Setting::Weights).then(|| (random.pick(&OWNERS).to_owned(), 3));
    let shares = record::SetShares {
        fair_share: Some(scenario.has(Setting::FairShare)),
        half_life_ms: Some(random.pick(&[60, 3_600]) * SECOND),
        min_run_time_ms: Some(random.within(0, 5) * SECOND),
        weights: weight.into_iter().collect(),
        guesses: Some(!scenario.has(Setting::NoGuesses)),
        because: None,
        from: None,
    };
    commands.extend([Kind::SetLock(lock), Kind::SetShares(shares)]);
    commands
}

fn pool(random: &Random, scenario: &Scenario, name: &str) -> job::Pool {
    job::Pool {
        name: name.to_owned(),
        min: scenario.has(Setting::PoolMin).into(),
        max: random.within(1, 3) as u32,
        resources: Some(hardware(random)),
        labels: labels(random),
        // The bounds of the checks follow from these times.
        idle_ms: IDLE_MS,
        start_timeout_ms: 300 * SECOND,
        // Exempt: the simulation takes the place of the provider and of the machines.
        provider: Some(Provider::Program(Default::default())),
        setup: String::new(),
        exit_when_alone_ms: 0,
    }
}

pub(crate) fn set_pool(pool: job::Pool) -> Kind {
    Kind::SetPool(
        record::SetPool { pool: Some(pool), replace: true, because: None, from: None }.into(),
    )
}

/// Replaces the quota of an owner, or the default quota.
pub(crate) fn set_quota(random: &Random, scenario: &Scenario) -> Kind {
    let limit = |setting, low, high| scenario.has(setting).then(|| random.within(low, high));
    let gpu_milli = limit(Setting::GpuQuota, 1, 2)
        .or(limit(Setting::Exclusive, 2, 3))
        .map(|count| count * gpus::WHOLE);
    let mut quota = Quota {
        cpu_milli: limit(Setting::CpuQuota, 2, 8).map(|cpus| cpus * 1_000),
        memory_bytes: limit(Setting::MemoryQuota, 2, 4).map(|size| size * GIB),
        counted: gpu_milli.map(|amount| (gpus::NAME.to_owned(), amount)).into_iter().collect(),
        runs: limit(Setting::RunQuota, 2, 10),
        priority: scenario.has(Setting::PriorityQuota).then_some(50),
        may_preempt: scenario.has(Setting::NoPreemption).then_some(false),
        max_time_ms: limit(Setting::TimeQuota, 10, 60).map(|seconds| seconds * SECOND),
        tasks: scenario.has(Setting::TaskQuota).then(|| random.fork().within(1, 4)),
        binds_memory: None,
    };
    let owner = if random.chance(200) { "" } else { random.pick(&OWNERS) }.to_owned();
    // As the default, this would refuse most jobs of the world.
    if scenario.has(Setting::BoundMemory) && !owner.is_empty() {
        quota.binds_memory = Some(true);
    }
    let quota = Some(quota.into());
    Kind::SetQuota(record::SetQuota { owner, quota, reset: true, because: None, from: None }.into())
}
