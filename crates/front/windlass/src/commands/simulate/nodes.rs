//! The nodes of a simulation.

use model::{Amounts, Counted, Resources, text};
use simulator::Node;

use crate::failure::Failure;

/// The most nodes of a simulation.
const NODES_MAX: usize = 100_000;

/// Some nodes that are alike.
#[derive(Clone, Debug)]
pub(super) struct Nodes {
    count: usize,
    kind: Kind,
}

#[derive(Clone, Debug)]
enum Kind {
    New { cpu_milli: u64, memory_bytes: Option<u64>, counted: Counted },
    CopyOf(String),
}

impl Nodes {
    /// Parses `4x16`, `4x16,memory=64GiB,gpu=2` or `4xalpha`.
    pub(super) fn parse(text: &str) -> Result<Nodes, String> {
        let form = "give the number of nodes and the CPUs of each, such as `4x16`";
        let (count, rest) = text.split_once('x').ok_or(form)?;
        let count = count.parse().ok().filter(|count| (1..=NODES_MAX).contains(count));
        let count = count.ok_or("the number before `x` must be 1 to 100,000")?;
        let mut parts = rest.split(',');
        let cpu_milli = match text::parse_cpus(parts.next().unwrap_or_default()) {
            Ok(cpu_milli @ 1..=0x4000_0000) => cpu_milli,
            Err(_) if !rest.is_empty() && !rest.contains(',') => {
                return Ok(Nodes { count, kind: Kind::CopyOf(rest.to_owned()) });
            }
            _ => return Err(form.to_owned()),
        };
        let mut memory_bytes = None;
        let mut counted = Vec::new();
        for part in parts {
            match part.strip_prefix("memory=") {
                Some(size) => {
                    memory_bytes = Some(text::parse_size(size).map_err(|error| error.to_string())?)
                }
                None => counted.push(Counted::parse_one(part).map_err(|error| error.to_string())?),
            }
        }
        Ok(Nodes {
            count,
            kind: Kind::New { cpu_milli, memory_bytes, counted: counted.into_iter().collect() },
        })
    }

    /// One of them. A new one has the labels that all real nodes have, and as much memory for each CPU.
    fn node(&self, real: &[Node]) -> Result<Node, Failure> {
        let (cpu_milli, memory_bytes, counted) = match &self.kind {
            Kind::New { cpu_milli, memory_bytes, counted } => {
                (*cpu_milli, *memory_bytes, counted.clone())
            }
            Kind::CopyOf(name) => {
                let unknown = || {
                    Failure::usage(format!(
                        "`{name}` is neither a number of CPUs nor a node that takes work"
                    ))
                };
                return real.iter().find(|node| node.name == *name).cloned().ok_or_else(unknown);
            }
        };
        let mut all = Resources::default();
        for node in real {
            all.add(node.capacity.resources);
        }
        let usual =
            u128::from(all.memory_bytes) * u128::from(cpu_milli) / u128::from(all.cpu_milli.max(1));
        let memory_bytes = memory_bytes.unwrap_or(usual.try_into().unwrap_or(u64::MAX));
        let mut labels = real.first().map(|node| node.labels.clone()).unwrap_or_default();
        labels.retain(|label| real.iter().all(|node| node.labels.contains(label)));
        let capacity = Amounts { resources: Resources { cpu_milli, memory_bytes }, counted };
        Ok(Node { name: String::new(), capacity, labels, stay: None })
    }
}

/// The real nodes, or others `instead` of them, and the `added` ones.
pub(super) fn changed(
    real: &[Node],
    instead: &[Nodes],
    added: &[Nodes],
) -> Result<Vec<Node>, Failure> {
    let mut nodes = if instead.is_empty() { real.to_vec() } else { Vec::new() };
    for some in instead.iter().chain(added) {
        if nodes.len() + some.count > NODES_MAX {
            return Err(Failure::usage("a simulation has at most 100,000 nodes"));
        }
        nodes.extend(std::iter::repeat_n(Node { stay: None, ..some.node(real)? }, some.count));
    }
    if nodes.is_empty() {
        Err(Failure::usage("the workload does not specify any machines")
            .hint("give some, such as `--nodes 1x100`"))
    } else {
        Ok(nodes)
    }
}
