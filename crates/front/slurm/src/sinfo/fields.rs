//! The fields of `sinfo`: those of one node, and those that sum up the nodes of a line.

use model::NodeState;
use proto::api::NodeStatus;

use crate::forms::amounts;
use crate::forms::columns::Fields;
use crate::partitions;
use crate::rows::{one_line, or_null};

pub(crate) const FIELDS: Fields = Fields(&[
    ('P', "Partition", "PARTITION"),
    ('R', "PartitionName", "PARTITION"),
    ('a', "Available", "AVAIL"),
    ('l', "Time", "TIMELIMIT"),
    ('L', "DefaultTime", "DEFAULTTIME"),
    ('D', "Nodes", "NODES"),
    ('A', "NodeAI", "NODES(A/I)"),
    ('F', "NodeAIOT", "NODES(A/I/O/T)"),
    ('N', "NodeList", "NODELIST"),
    ('n', "NodeHost", "HOSTNAMES"),
    ('t', "StateCompact", "STATE"),
    ('T', "StateLong", "STATE"),
    ('E', "Reason", "REASON"),
    ('u', "User", "USER"),
    ('H', "TimeStamp", "TIMESTAMP"),
    ('c', "CPUs", "CPUS"),
    ('C', "CPUsState", "CPUS(A/I/O/T)"),
    ('O', "CPUsLoad", "CPU_LOAD"),
    ('z', "SocketCoreThread", "S:C:T"),
    ('X', "Sockets", "SOCKETS"),
    ('Y', "Cores", "CORES"),
    ('Z', "Threads", "THREADS"),
    ('m', "Memory", "MEMORY"),
    ('e', "FreeMem", "FREE_MEM"),
    ('α', "AllocMem", "ALLOCMEM"),
    ('d', "Disk", "TMP_DISK"),
    ('G', "Gres", "GRES"),
    ('β', "GresUsed", "GRES_USED"),
    ('f', "Features", "AVAIL_FEATURES"),
    ('b', "features_act", "ACTIVE_FEATURES"),
    ('p', "PriorityTier", "PRIO_TIER"),
    ('w', "Weight", "WEIGHT"),
    ('s', "Size", "JOB_SIZE"),
    ('r', "Root", "ROOT"),
    ('h', "OverSubscribe", "OVERSUBSCRIBE"),
    ('g', "Groups", "GROUPS"),
    ('v', "Version", "VERSION"),
]);

/// The short and the long name of its state.
pub(crate) fn state(node: &NodeStatus) -> [&'static str; 2] {
    let [reserved, capacity] = cpus(node);
    match node.state.parse().unwrap_or(NodeState::Unknown) {
        NodeState::Ready if reserved == 0 => ["idle", "idle"],
        NodeState::Ready if reserved < capacity => ["mix", "mixed"],
        NodeState::Ready => ["alloc", "allocated"],
        NodeState::Draining => ["drng", "draining"],
        NodeState::Drained | NodeState::Degraded => ["drain", "drained"],
        _ => ["down", "down"],
    }
}

/// Those that are reserved, and all.
pub(crate) fn cpus(node: &NodeStatus) -> [u64; 2] {
    let [reserved, capacity] =
        [&node.reserved, &node.capacity].map(|own| own.as_ref().map_or(0, |own| own.cpu_milli));
    let all = (capacity / 1_000).max(1);
    [reserved.div_ceil(1_000).min(all), all]
}

pub(crate) fn takes_work(node: &NodeStatus) -> bool {
    node.state.parse() == Ok(NodeState::Ready)
}

/// A field that keeps nodes with different values in different lines; `None` for one that sums them up.
pub(crate) fn of_node(node: &NodeStatus, letter: char) -> Option<String> {
    let reserved = node.reserved.clone().unwrap_or_default();
    let capacity = node.capacity.clone().unwrap_or_default();
    let load = |show: &dyn Fn(&proto::job::Load) -> String| {
        node.load.as_ref().map_or("N/A".to_owned(), show)
    };

    Some(match letter {
        'D' | 'A' | 'F' | 'N' | 'C' => return None,
        'P' | 'R' => one_line(partitions::of(node)),
        'n' => node.name.clone(),
        't' => state(node)[0].to_owned(),
        'T' => state(node)[1].to_owned(),
        'E' if node.reason.is_empty() => "none".to_owned(),
        'E' => one_line(&reason(node)),
        'c' | 'X' => cpus(node)[1].to_string(),
        'z' => format!("{}:1:1", cpus(node)[1]),
        'O' => load(&|load| format!("{:.2}", load.busy_cpu_milli as f64 / 1e3)),
        'm' => (capacity.memory_bytes >> 20).to_string(),
        'e' => load(&|load| (load.free_memory_bytes >> 20).to_string()),
        'd' => (crate::job::tmp::size(node) >> 20).to_string(),
        'α' => (reserved.memory_bytes >> 20).to_string(),
        'G' => gres(node, &capacity),
        'β' if reserved.counted.is_empty() && !capacity.counted.is_empty() => "gpu:0".to_owned(),
        'β' => gres(node, &reserved),
        'f' | 'b' => or_null(&features(node)),
        'v' => node.version.clone(),
        other => same_for_all(other).to_owned(),
    })
}

/// Why a node is drained or degraded. Who has drained it is shown only if they gave no reason.
fn reason(node: &NodeStatus) -> String {
    let degraded = node.degraded_reason();
    let because = node.drain.as_ref().and_then(|drain| drain.because.as_ref());
    match because.map_or("", |because| &because.reason) {
        "" => node.reason.clone(),
        drained if degraded.is_empty() => drained.to_owned(),
        drained => format!("{drained}; {degraded}"),
    }
}

fn same_for_all(letter: char) -> &'static str {
    match letter {
        'a' => "up",
        'l' => "infinite",
        'L' => "n/a",
        'u' | 'H' => "Unknown",
        's' => "1-infinite",
        'r' => "no",
        'h' => "NO",
        'g' => "all",
        _ => "1",
    }
}

/// A field that sums up these nodes.
pub(super) fn of_all(nodes: &[&NodeStatus], letter: char) -> String {
    let count = |is: &dyn Fn(&NodeStatus) -> bool| nodes.iter().filter(|node| is(node)).count();
    let busy = count(&|node| cpus(node)[0] > 0);
    let idle = count(&|node| cpus(node)[0] == 0 && takes_work(node));
    let sum = |of: &dyn Fn(&NodeStatus, [u64; 2]) -> u64| {
        nodes.iter().map(|node| of(node, cpus(node))).sum::<u64>()
    };
    match letter {
        'D' => nodes.len().to_string(),
        'A' => format!("{busy}/{idle}"),
        'F' => format!("{busy}/{idle}/{}/{}", nodes.len() - busy - idle, nodes.len()),
        'C' => {
            let reserved = sum(&|_, [reserved, _]| reserved);
            let all = sum(&|_, [_, all]| all);
            let free =
                sum(&|node, [reserved, all]| if takes_work(node) { all - reserved } else { 0 });
            format!("{reserved}/{free}/{}/{all}", all - reserved - free)
        }
        _ => nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(","),
    }
}

/// `gpu:a100:2`, with the type that its label names.
fn gres(node: &NodeStatus, resources: &proto::job::Resources) -> String {
    let shown = or_null(&amounts::shown_gres(resources, "").unwrap_or_default());
    let keys = [model::gpus::SHORT_NAME, model::gpus::MODEL_LABEL];
    match keys.into_iter().find_map(|key| node.labels.get(key)).filter(|kind| !kind.is_empty()) {
        Some(kind) => shown.replacen("gpu:", &format!("gpu:{}:", one_line(kind)), 1),
        None => shown,
    }
}

/// Its labels, as `--constraint` names them.
fn features(node: &NodeStatus) -> String {
    let labels = node.labels.iter().filter(|(key, _)| *key != partitions::LABEL);
    let mut all: Vec<_> = labels
        .map(|(key, value)| if value.is_empty() { key.clone() } else { format!("{key}={value}") })
        .collect();
    all.sort();
    all.join(",")
}
