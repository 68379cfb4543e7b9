//! From tasks, CPUs and GPUs to nodes that each reserve the same: a task of Windlass, or a gang.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::{Constraint, Counted, NodeSelection, Resources, gpus};
use proto::api::NodeStatus;
use proto::job::Label;

use super::flags::JobFlags;
use super::{gpu_type, tmp};
use crate::forms::amounts::{self, Count};
use crate::forms::hosts;
use crate::partitions::{self, is_suitable};

/// What a job reserves.
#[derive(Debug, Default)]
pub(super) struct Shape {
    /// The number of tasks on each of its nodes.
    pub(super) tasks: Vec<u32>,
    /// On each node.
    pub(super) resources: Resources,
    pub(super) counted: Counted,
    pub(super) nodes: NodeSelection,
}

/// A job spread over a given number of nodes.
struct Layout {
    /// The number of tasks on each node.
    tasks: Vec<u32>,
    cpus_per_node: u64,
    gpus_per_node: u64,
}

/// Whether the shape depends on the nodes that the cluster has.
pub(super) fn needs_nodes(flags: &JobFlags) -> bool {
    let may_spread = flags.nodes.is_none() && (flags.ntasks > Some(1) || flags.gpus.is_some());
    let wants_all = flags.is_exclusive() || flags.mem == Some(0) || flags.mem_per_cpu == Some(0);
    let selects = flags.partition.is_some() || flags.exclude.is_some() || flags.tmp > Some(0);
    may_spread || wants_all || selects || gpu_type::requested(flags).is_some()
}

pub(super) fn new(
    flags: &JobFlags,
    cluster: &[NodeStatus],
    pool_labels: &[Label],
) -> Result<Shape, String> {
    let mut gres = amounts::gres(flags.gres.as_deref().unwrap_or_default())?;
    let of_gres: Vec<Count> =
        gres.extract_if(.., |(name, _)| name == gpus::SHORT_NAME).map(|(_, count)| count).collect();
    if of_gres.iter().any(|count| *count != of_gres[0]) {
        return Err("--gres: name GPUs once, with one type or none".to_owned());
    }
    let on_node = flags.gpus_per_node.as_ref().or(of_gres.first());

    let (mut selection, named) = selection(flags, cluster, pool_labels)?;
    if let Some(bytes @ 1..) = flags.tmp {
        tmp::narrow(&mut selection, bytes, cluster)?;
    }
    let suitable: Vec<_> = cluster
        .iter()
        .filter(|node| is_suitable(node, &selection))
        .filter_map(|node| node.capacity.clone())
        .collect();

    let nodes = node_count(flags, on_node, named, &suitable)?;
    let Layout { tasks, cpus_per_node, gpus_per_node: gpus } = layout(flags, nodes, on_node);

    // The size of a whole node is the largest amount that enough suitable nodes have.
    let whole_node = |amount: fn(&proto::job::Resources) -> u64| {
        let mut amounts: Vec<_> = suitable.iter().map(amount).collect();
        amounts.sort_by(|a, b| b.cmp(a));
        amounts.get(nodes as usize - 1).copied().unwrap_or(0)
    };
    let mut cpu_milli = cpus_per_node * 1_000;
    if flags.is_exclusive() {
        cpu_milli = cpu_milli.max(whole_node(|capacity| capacity.cpu_milli));
    }
    let cpus = cpu_milli / 1_000;
    let memory_bytes = match (flags.mem, flags.mem_per_cpu, flags.mem_per_gpu) {
        (Some(0), ..) | (_, Some(0), _) => whole_node(|capacity| capacity.memory_bytes),
        (Some(bytes), ..) => bytes,
        (_, Some(bytes), _) => bytes.saturating_mul(cpus),
        (.., bytes) => bytes.unwrap_or(0).saturating_mul(gpus),
    };

    let needs_gpus =
        flags.mem_per_gpu.is_some() || flags.cpus_per_gpu.or(flags.ntasks_per_gpu).is_some();
    if needs_gpus && gpus == 0 {
        return Err("--cpus-per-gpu, --mem-per-gpu and --ntasks-per-gpu need GPUs; add `--gpus N`"
            .to_owned());
    }
    let counted = gres
        .into_iter()
        .map(|(name, wanted)| (name, wanted.count))
        .chain([(gpus::NAME.to_owned(), gpus.saturating_mul(gpus::WHOLE))]);
    let counted = counted.filter(|(_, amount)| *amount > 0).collect();
    Ok(Shape { tasks, resources: Resources { cpu_milli, memory_bytes }, counted, nodes: selection })
}

/// The number of nodes: as many as are requested or named, or else the fewest that hold the job.
fn node_count(
    flags: &JobFlags,
    gpus_on_node: Option<&Count>,
    named: u32,
    suitable: &[proto::job::Resources],
) -> Result<u32, String> {
    let fits_on = |nodes: &u32| {
        let Layout { cpus_per_node, gpus_per_node, .. } = layout(flags, *nodes, gpus_on_node);
        let large_enough = suitable.iter().filter(|capacity| {
            capacity.cpu_milli >= cpus_per_node * 1_000
                && Counted::from(*capacity).get(gpus::NAME)
                    >= gpus_per_node.saturating_mul(gpus::WHOLE)
        });
        large_enough.count() >= *nodes as usize
    };

    let least =
        flags.ntasks.zip(flags.ntasks_per_node).map_or(1, |(tasks, most)| tasks.div_ceil(most));
    let nodes = match flags.nodes {
        Some(nodes) => nodes,
        None if named > 0 => named,
        None if flags.spread_job => {
            let most = flags.ntasks.unwrap_or(1).min(suitable.len() as u32);
            (least..=most).rfind(fits_on).unwrap_or(least)
        }
        None => (least..=suitable.len() as u32).find(fits_on).unwrap_or(least),
    };
    let nodes = nodes.min(flags.ntasks.unwrap_or(u32::MAX));

    if nodes < least || nodes > model::Gang::SIZE_MAX {
        return Err("--ntasks: these tasks do not fit on these nodes with this --ntasks-per-node"
            .to_owned());
    }
    if named > 0 && named < nodes {
        return Err(format!("--nodelist: name all {nodes} nodes, or none"));
    }
    Ok(nodes)
}

/// The tasks on each of this many nodes, and the CPUs and GPUs that each has to reserve.
fn layout(flags: &JobFlags, nodes: u32, gpus_on_node: Option<&Count>) -> Layout {
    let share_of_total = flags.gpus.as_ref().map(|gpus| gpus.count.div_ceil(nodes.into()));
    let requested_gpus = gpus_on_node.map(|gpus| gpus.count).max(share_of_total);
    let per_task = flags.gpus_per_task.as_ref().map_or(0, |gpus| gpus.count);

    let capped_gpus = requested_gpus.map(|gpus| gpus.min(1 << 10) as u32);
    let tasks_by_gpus = match (capped_gpus, flags.ntasks_per_gpu) {
        (Some(gpus @ 1..), Some(tasks)) => Some(gpus * tasks),
        (Some(gpus), None) if per_task > 0 => Some(((u64::from(gpus) / per_task) as u32).max(1)),
        _ => None,
    };
    let tasks_per_node =
        flags.ntasks_per_node.or(tasks_by_gpus).or(flags.tasks_by_threads()).unwrap_or(1);
    let total = flags.ntasks.unwrap_or(tasks_per_node.saturating_mul(nodes));
    let tasks = amounts::spread(total, nodes, flags.ntasks_per_node);

    let gpus_by_tasks = match flags.ntasks_per_gpu {
        Some(each) if flags.ntasks.is_some() => u64::from(tasks[0].div_ceil(each)),
        _ => 0,
    };
    let gpus_per_node = requested_gpus.unwrap_or(gpus_by_tasks).max(per_task * u64::from(tasks[0]));

    let at_once = if flags.overcommit { 1 } else { tasks[0] };
    let cpus_by_tasks = u64::from(at_once) * u64::from(flags.cpus_per_task.unwrap_or(1));
    let cpus_by_gpus = gpus_per_node.min(1 << 20) * u64::from(flags.cpus_per_gpu.unwrap_or(0));
    let cpus_per_node = cpus_by_tasks.max(cpus_by_gpus).max(flags.mincpus.unwrap_or(0).into());
    Layout { tasks, cpus_per_node, gpus_per_node }
}

/// The nodes that the job may use, and how many nodes its flags name.
fn selection(
    flags: &JobFlags,
    cluster: &[NodeStatus],
    pool_labels: &[Label],
) -> Result<(NodeSelection, u32), String> {
    let mut constraints = match flags.partition.as_deref() {
        None | Some("") => Vec::new(),
        Some(list) => partitions::constraints(list, cluster)?,
    };
    if let Some(kind) = gpu_type::requested(flags) {
        constraints.push(gpu_type::constraint(kind, cluster, pool_labels));
    }
    constraints.extend(labels("--constraint", flags.constraint.as_deref())?);

    let mut names = flags.named_nodes()?;
    let (excluded, _) = excluded(flags, cluster)?;
    let named = names.len() as u32;
    if !excluded.is_empty() {
        if names.is_empty() {
            names.extend(cluster.iter().map(|node| node.name.clone()));
        }
        names.retain(|name| !excluded.contains(name));
        if names.is_empty() {
            return Err("--exclude: no node is left".to_owned());
        }
    }

    let prefer = labels("--prefer", flags.prefer.as_deref())?;
    Ok((NodeSelection { constraints, prefer, names, allow_drained: false }, named))
}

/// The names in `--exclude`: those of the cluster's nodes, and the unknown ones.
///
/// Scripts of other sites name unknown nodes. Another spelling of a node is refused, since the job could run there.
pub(super) fn excluded(
    flags: &JobFlags,
    cluster: &[NodeStatus],
) -> Result<(Vec<String>, Vec<String>), String> {
    let names = hosts::expand(flags.exclude.as_deref().unwrap_or_default())?;
    let (known, unknown): (Vec<String>, Vec<String>) =
        names.into_iter().partition(|name| cluster.iter().any(|node| node.name == *name));

    let remaining = cluster.iter().filter(|node| !known.contains(&node.name));
    let by_spelling: BTreeMap<_, _> =
        remaining.map(|node| (plain_name(&node.name), &node.name)).collect();
    for name in &unknown {
        if name.parse::<IpAddr>().is_ok() {
            return Err(format!(
                "--exclude: `{name}` is an address; write the name that `sinfo` shows"
            ));
        }
        if let Some(meant) = by_spelling.get(&plain_name(name)) {
            return Err(format!("--exclude: there is no node `{name}`; write `{meant}`"));
        }
    }
    Ok((known, unknown))
}

/// A name without its domain, case, punctuation and leading zeros: `gpu1` for `GPU-01.lab`.
fn plain_name(name: &str) -> String {
    let host = name.split('.').next().unwrap_or(name);
    let mut plain = String::new();
    for letter in host.chars().filter(char::is_ascii_alphanumeric) {
        if letter != '0' || plain.ends_with(|last: char| last.is_ascii_digit()) {
            plain.push(letter.to_ascii_lowercase());
        }
    }
    plain
}

pub(crate) fn labels(flag: &str, list: Option<&str>) -> Result<Vec<Constraint>, String> {
    let label = |label: &str| {
        if label.contains(['|', '[', '(', '*']) {
            Err(format!("{flag}: only labels that are joined by `&` are supported"))
        } else {
            Constraint::parse(label).map_err(|invalid| format!("{flag}: {invalid}"))
        }
    };
    list.iter()
        .flat_map(|all| all.split(['&', ',']))
        .filter(|label| !label.is_empty())
        .map(label)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{parse, words};

    /// `a` and `b` have 4 CPUs, `g` has 8 and two GPUs in the partition `gpu`. Each has 1 GiB of memory and of `/tmp` for a CPU.
    fn shape(line: &str) -> Result<String, String> {
        let node = |name: &str, cpus: u64, gpus: u64| {
            let counted = (gpus > 0)
                .then(|| (gpus::NAME.to_owned(), gpus * gpus::WHOLE))
                .into_iter()
                .collect();
            NodeStatus {
                name: name.to_owned(),
                capacity: Some(proto::resources(
                    Resources { cpu_milli: cpus * 1_000, memory_bytes: cpus << 30 },
                    &counted,
                )),
                labels: (gpus > 0)
                    .then(|| ("partition".to_owned(), "gpu".to_owned()))
                    .into_iter()
                    .collect(),
                load: Some(proto::job::Load { tmp_bytes: cpus << 30, ..Default::default() }),
                ..NodeStatus::default()
            }
        };
        let flags: JobFlags = parse("sbatch", &words(line)).unwrap();
        let cluster = [node("a", 4, 0), node("b", 4, 0), node("g", 8, 2)];
        let Shape { tasks, resources, counted, nodes } =
            new(&flags, if needs_nodes(&flags) { &cluster } else { &[] }, &[])?;
        let rules = nodes
            .constraints
            .iter()
            .map(Constraint::to_string)
            .chain(nodes.names)
            .collect::<Vec<_>>()
            .join(" ");
        let (cpus, memory) =
            (resources.cpu_milli / 1_000, amounts::shown_memory(resources.memory_bytes));
        Ok(format!(
            "{} {cpus} {memory} {} {rules}",
            amounts::by_node(&tasks),
            counted.get(gpus::NAME) / gpus::WHOLE
        )
        .trim()
        .to_owned())
    }

    #[test]
    fn each_node_reserves_for_its_tasks() {
        // Tasks by node, and for each node CPUs, memory and GPUs.
        for (line, expected) in [
            ("", "1 1 0 0"),
            ("-n2 -c2 --mem 100", "2 4 100M 0"),
            ("--mem 1G --mem-per-cpu=2G -c 2", "1 2 4G 0"),
            ("-N2 --ntasks-per-node=2", "2(x2) 2 0 0"),
            ("-N 2-4 -n 5", "3,2 3 0 0"),
            ("-N3 -n2", "1(x2) 1 0 0"),
            ("-n8", "8 8 0 0"),
            ("-n8 -p main", "4(x2) 4 0 0 partition!=gpu"),
            ("-n12", "4(x3) 4 0 0"),
            ("--exclusive --mem=0", "1 8 8G 0"),
            ("--exclusive -N2", "1(x2) 4 0 0"),
            ("--exclusive -x g", "1 4 0 0 a b"),
            ("-x retired", "1 1 0 0"),
            ("-x retired,g", "1 1 0 0 a b"),
            ("-n2 --spread-job", "1(x2) 1 0 0"),
            ("-N2 --sockets-per-node=2 --cores-per-socket=2", "4(x2) 4 0 0"),
            ("-N1 -n1 --sockets-per-node=2", "1 1 0 0"),
            ("-B 2:*:2-4", "4 4 0 0"),
            ("--tmp 4G", "1 1 0 0"),
            ("--tmp 5G", "1 1 0 0 g"),
            ("-w a,b", "1(x2) 1 0 0 a b"),
            ("--gres=gpu:a100:2 --cpus-per-gpu 3 --mem-per-gpu 1G", "1 6 2G 2 gpu=a100"),
            ("-p gpu --gpus-per-task=1 -n2", "2 2 0 2 partition=gpu"),
            ("-G2 --ntasks-per-gpu=2 -C ssd&zone=a", "4 4 0 2 ssd zone=a"),
        ] {
            assert_eq!(shape(line).as_deref(), Ok(expected), "{line}");
        }
    }

    #[test]
    fn only_leading_zeros_are_spelling() {
        assert_eq!(["GPU-01.lab", "gpu10", "gpu0100"].map(plain_name), ["gpu1", "gpu10", "gpu100"]);
    }

    #[test]
    fn what_cannot_be_meant_is_refused_by_its_flag() {
        for (line, named) in [
            ("-p nope", "invalid partition specified: nope"),
            ("-N1 -n4 --ntasks-per-node=2", "--ntasks"),
            ("--tmp 9G", "--tmp"),
            ("--tmp 5G -w a", "--tmp"),
            ("--gres=gpu:a100:1,gpu:v100:1", "--gres"),
            ("-C a|b", "--constraint"),
            ("-N2 -w a", "--nodelist"),
            ("-x a,b,g", "--exclude"),
            ("-x G.lab.org", "write `g`"),
            ("-x 10.0.0.1", "is an address"),
            ("--mem-per-gpu 1G", "--mem-per-gpu"),
        ] {
            assert!(shape(line).is_err_and(|why| why.contains(named)), "{line}");
        }
    }
}
