//! What each node of a step is told: the command, its tasks, their variables and their files.

use std::fs::File;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::Path;

use client::failure::Failure;
use model::job::output::Placeholders;
use model::job::slurm::NO_INDEX;
use proto::step::{Order, Task};
use task_variables::slurm::ALLOCATION;

use super::allocation::{Allocation, Share, Step};
use super::flags::Flags;
use crate::command::failed;
use crate::forms::amounts;
use crate::job::export;

/// The position of no GPU of any job.
const NO_GPU: u32 = u32::MAX;

/// One order for each node of the step. Output files are emptied now, unless they are appended to.
pub(super) fn all(
    job: &Allocation,
    step: &Step,
    number: u32,
    shares: &[Share],
    flags: &Flags,
) -> Result<Vec<Order>, Failure> {
    let cwd = std::env::current_dir()
        .map_err(failed("use the current directory"))?
        .join(flags.job.chdir.as_deref().unwrap_or("."));
    let shared = Order {
        words: flags.command.iter().map(|word| word.as_bytes().to_vec()).collect(),
        cwd: cwd.as_os_str().as_bytes().to_vec(),
        env: variables(job, step, number, shares, flags),
        limits: flags.job.limits(),
        umask: Some(client::own_umask()),
        has_stdin: flags.input.as_deref() != Some("none"),
        ..Order::default()
    };

    let text = |name: &str| job.variables.get(name).map_or("", String::as_str);
    let job_appends = text("OPEN_MODE") == "a" || job.variables.contains_key("RESTART_COUNT");
    let appends = flags.job.open_mode.as_deref().map_or(job_appends, |mode| mode == "append");
    let id = job.number("JOB_ID").unwrap_or(0);

    let mut orders = Vec::new();
    let ranks = ranks(&step.tasks, flags.job.distribution.as_deref() == Some("cyclic"));
    for (((node, _, gpus), ranks), node_rank) in shares.iter().zip(ranks).zip(0..) {
        let mut order = Order { gpus: gpus.clone(), ..shared.clone() };
        let gpus = if gpus.is_empty() { (0..job.gpus_on(*node)).collect() } else { gpus.clone() };
        let rank_list = Vec::from_iter(ranks.iter().map(u32::to_string)).join(",");
        order.env.push(format!("SLURM_GTIDS={rank_list}").into());
        if job.variables.contains_key("GPUS_BY_NODE") {
            order.env.push(format!("SLURM_GPUS_ON_NODE={}", job.gpus_on(*node)).into());
            if gpus.is_empty() {
                // The variables of the script name the GPUs of another node.
                let none = task_variables::gpus::Gpus::none().into_iter();
                order.env.extend(none.map(|(name, value)| format!("{name}={value}").into_bytes()));
            }
        }

        for (local, rank) in ranks.into_iter().enumerate() {
            let values = Placeholders {
                id,
                run: job.number("ARRAY_JOB_ID").unwrap_or(id),
                index: job.number("ARRAY_TASK_ID").unwrap_or(NO_INDEX),
                name: text("JOB_NAME"),
                user: text("JOB_USER"),
                node: &job.names[*node],
                node_rank,
                rank,
                step: Some(number),
            };
            let file = |pattern| file(pattern, &values, &cwd, appends);
            let output = file(flags.job.output.as_ref())?;
            let error = file(flags.job.error.as_ref().or(flags.job.output.as_ref()))?;

            let env = vec![
                format!("SLURM_PROCID={rank}"),
                format!("SLURM_LOCALID={local}"),
                format!("SLURM_NODEID={node_rank}"),
                format!("SLURMD_NODENAME={}", job.hosts[*node]),
            ];
            let gpus = if flags.job.wants_no_gpus() {
                vec![NO_GPU]
            } else {
                step.binding.of_task(&gpus, local)
            };
            order.tasks.push(Task { rank, env, output, error, gpus });
        }
        orders.push(order);
    }
    Ok(orders)
}

/// The ranks on each node: one node after the other, or one task on each in turn.
fn ranks(tasks: &[u32], is_cyclic: bool) -> Vec<Vec<u32>> {
    let mut places = Vec::from_iter(
        tasks
            .iter()
            .enumerate()
            .flat_map(|(node, count)| (0..*count).map(move |local| (local, node))),
    );
    if is_cyclic {
        places.sort_unstable();
    }
    let mut ranks = vec![Vec::new(); tasks.len()];
    for ((_, node), rank) in places.into_iter().zip(0..) {
        ranks[node].push(rank);
    }
    ranks
}

/// Creates the output file for a pattern and returns its name, which is empty without a pattern.
fn file(
    pattern: Option<&String>,
    values: &Placeholders<'_>,
    cwd: &Path,
    appends: bool,
) -> Result<String, Failure> {
    let name = match pattern.map(String::as_str) {
        None => return Ok(String::new()),
        Some("none") => return Ok("/dev/null".to_owned()),
        Some(pattern) => {
            values.expand(pattern).map_err(|invalid| Failure::new(invalid.to_string()))?
        }
    };
    let opened = File::options().write(true).create(true).truncate(!appends).open(cwd.join(&name));
    opened.map_err(failed(&format!("write output to `{name}`"))).map(|_| name)
}

/// Without PMI, each task of a program for MPI would take itself for all of it, and succeed. With these variables Open
/// MPI and MPICH fail in `MPI_Init` instead, and print their values. Nothing else reads them.
fn against_lone_ranks(step: &Step, flags: &Flags) -> impl Iterator<Item = String> {
    let program = Path::new(&flags.command[0]).file_name().unwrap_or_default().to_string_lossy();
    let is_launcher = ["mpirun", "mpiexec", "hydra_", "orted", "prted"]
        .iter()
        .any(|name| program.starts_with(name));
    let applies = step.tasks.iter().sum::<u32>() > 1
        && flags.mpi.is_none()
        && !flags.external_launcher
        && !is_launcher;
    ["OMPI_MCA_pml", "PMI_PORT"]
        .into_iter()
        .filter(move |_| applies)
        .map(|name| format!("{name}=srun_has_no_PMI_use_mpirun"))
}

/// The variables of the job, then the exported ones, then those of the step. The last one counts.
fn variables(
    job: &Allocation,
    step: &Step,
    number: u32,
    shares: &[Share],
    flags: &Flags,
) -> Vec<Vec<u8>> {
    let of_job =
        job.variables.iter().map(|(name, value)| format!("SLURM_{name}={value}").into_bytes());
    let exported = export::variables(flags.job.export.as_deref(), std::env::vars_os());
    let exported =
        exported.into_iter().map(|(name, value)| [name.into_vec(), value.into_vec()].join(&b'='));

    let hosts =
        shares.iter().map(|(node, ..)| job.hosts[*node].as_str()).collect::<Vec<_>>().join(",");
    let tasks = step.tasks.iter().sum::<u32>().to_string();
    let by_node = amounts::by_node(&step.tasks);
    let number = number.to_string();
    let nodes = shares.len().to_string();
    let of_step = [
        ("NTASKS", &tasks),
        ("NPROCS", &tasks),
        ("NNODES", &nodes),
        ("TASKS_PER_NODE", &by_node),
        ("STEP_ID", &number),
        ("STEPID", &number),
        ("STEP_NODELIST", &hosts),
        ("STEP_NUM_NODES", &nodes),
        ("STEP_NUM_TASKS", &tasks),
        ("STEP_TASKS_PER_NODE", &by_node),
    ];
    let is_preserved =
        |name: &str| flags.preserve_env && ["NTASKS", "NPROCS", "NNODES"].contains(&name);
    let of_step = of_step
        .into_iter()
        .filter(|(name, _)| !is_preserved(name))
        .map(|(name, value)| format!("SLURM_{name}={value}"));
    let cpus = flags.job.cpus_per_task.map(|cpus| format!("SLURM_CPUS_PER_TASK={cpus}"));
    let allocation = std::env::var(ALLOCATION).ok().map(|text| format!("{ALLOCATION}={text}"));

    let here = std::env::var(task_variables::gang::HOSTS).unwrap_or_default();
    let rank = std::env::var("WINDLASS_GANG_RANK").ok().and_then(|rank| rank.parse().ok());
    let here = rank.and_then(|rank| here.split(',').nth(rank)).unwrap_or("127.0.0.1");
    let launcher =
        ["LAUNCH_NODE_IPADDR", "SRUN_COMM_HOST"].map(|name| format!("SLURM_{name}={here}"));

    let inherited =
        of_job.chain(exported).filter(|variable| !variable.starts_with(b"SLURM_TASK_PID="));
    let added = of_step
        .chain(launcher)
        .chain(against_lone_ranks(step, flags))
        .chain(cpus)
        .chain(allocation);
    inherited.chain(added.map(String::into_bytes)).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn ranks_fill_node_after_node_or_go_round() {
        assert_eq!(super::ranks(&[3, 2], false), [vec![0, 1, 2], vec![3, 4]]);
        assert_eq!(super::ranks(&[3, 2], true), [vec![0, 2, 4], vec![1, 3]]);
    }
}
