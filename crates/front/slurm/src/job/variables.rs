//! Slurm's variables for a job.

use model::Indices;

use super::flags::JobFlags;
use super::shape::Shape;
use crate::command::CLUSTER;
use crate::forms::amounts;
use crate::partitions;

/// Those of Slurm's variables that are known at the submission. The node adds the others.
pub(super) fn at_submission(
    flags: &JobFlags,
    shape: &Shape,
    array: Option<&Indices>,
    name: &str,
    directory: &str,
) -> Vec<(String, String)> {
    let nodes = shape.tasks.len();
    let cpus = (shape.resources.cpu_milli / 1_000) as u32;
    let gpus = shape.counted.get(model::gpus::NAME) / model::gpus::WHOLE;
    let asks_for_tasks = flags
        .ntasks
        .or(flags.ntasks_per_node)
        .or(flags.ntasks_per_gpu)
        .or(flags.tasks_by_threads())
        .is_some();
    let tasks = asks_for_tasks.then(|| shape.tasks.iter().sum::<u32>().to_string());
    let bounds = array.map(Indices::bounds);

    let text = |value: &dyn ToString| Some(value.to_string());
    let mebibytes = |bytes: u64| bytes.div_ceil(1 << 20).to_string();
    let number = |number: Option<u32>| number.map(|number| number.to_string());
    let all = [
        ("JOB_NAME", text(&name)),
        ("JOB_PARTITION", text(&flags.partition.as_deref().unwrap_or(partitions::DEFAULT))),
        ("JOB_ACCOUNT", flags.account.clone()),
        ("JOB_QOS", flags.qos.clone()),
        ("CLUSTER_NAME", text(&CLUSTER)),
        ("SUBMIT_DIR", text(&directory)),
        ("SUBMIT_HOST", text(&rustix::system::uname().nodename().to_string_lossy())),
        ("JOB_NUM_NODES", text(&nodes)),
        ("NNODES", text(&nodes)),
        ("CPUS_ON_NODE", text(&cpus)),
        ("JOB_CPUS_PER_NODE", text(&amounts::by_node(&vec![cpus; nodes]))),
        ("TASKS_PER_NODE", text(&amounts::by_node(&shape.tasks))),
        ("PROCID", text(&0)),
        ("LOCALID", text(&0)),
        ("NODEID", text(&0)),
        ("NTASKS", tasks.clone()),
        ("NPROCS", tasks),
        ("NTASKS_PER_NODE", number(flags.ntasks_per_node)),
        ("CPUS_PER_TASK", number(flags.cpus_per_task)),
        ("MEM_PER_NODE", flags.mem.map(|_| mebibytes(shape.resources.memory_bytes))),
        ("MEM_PER_CPU", flags.mem_per_cpu.map(mebibytes)),
        ("GPUS", flags.gpus.as_ref().map(ToString::to_string)),
        ("GPUS_ON_NODE", (gpus > 0).then(|| gpus.to_string())),
        ("GPUS_PER_NODE", flags.gpus_per_node.as_ref().map(ToString::to_string)),
        ("GPUS_PER_TASK", flags.gpus_per_task.as_ref().map(ToString::to_string)),
        ("GPU_BIND", flags.gpu_bind.clone()),
        ("MEM_PER_GPU", flags.mem_per_gpu.map(mebibytes)),
        ("CPUS_PER_GPU", number(flags.cpus_per_gpu)),
        ("NTASKS_PER_GPU", number(flags.ntasks_per_gpu)),
        ("NTASKS_PER_CORE", number(flags.ntasks_per_core)),
        ("THREADS_PER_CORE", number(flags.threads_per_core)),
        ("DISTRIBUTION", flags.distribution.clone()),
        ("OVERCOMMIT", number(flags.overcommit.then_some(1))),
        ("JOB_DEPENDENCY", flags.dependency.clone()),
        ("JOB_RESERVATION", flags.reservation.clone()),
        ("GTIDS", text(&0)),
        ("OPEN_MODE", flags.open_mode.as_ref().map(|mode| mode[..1].to_owned())),
        ("ARRAY_TASK_MIN", bounds.map(|array| array.first.to_string())),
        ("ARRAY_TASK_MAX", array.map(|array| array.index(array.count() - 1).to_string())),
        ("ARRAY_TASK_STEP", bounds.map(|array| array.step.to_string())),
        ("ARRAY_TASK_COUNT", array.map(|array| array.count().to_string())),
    ];
    all.into_iter().filter_map(|(name, value)| Some((format!("SLURM_{name}"), value?))).collect()
}
