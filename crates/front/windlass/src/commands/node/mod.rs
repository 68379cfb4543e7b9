//! `windlass node`, also `windlass workers`: lists and manages nodes.

mod add;
mod drain;
mod gpu;
pub(super) mod heard;
pub(crate) mod remaining;
mod resume;
pub(super) mod rm;
mod status;
pub(crate) mod unforwarded;

use client::{Client, Target};
use model::counted::{shown_amount, shown_name};
use model::{Counted, text};
use proto::api::{ListNodesRequest, NodeStatus};
use proto::job::Resources;
use status::has_worker;

use crate::failure::Failure;
use crate::show::out;
use crate::show::table::{Align, Table};

#[derive(clap::Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    list: ListArgs,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// List nodes (the default)
    Ls(ListArgs),
    /// Show the details of a node, and what is running there
    Status(status::Args),
    /// Add an HTTP service that runs commands, or a cluster of AWS ECS
    Add(add::Args),
    /// Take a node out of service, and wait until it is empty
    Drain(drain::Args),
    /// Put a drained node back into service
    Resume(resume::Args),
    /// Remove a node permanently
    Rm(rm::Args),
}

#[derive(clap::Args, Debug)]
struct ListArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    match args.command.unwrap_or(Command::Ls(args.list)) {
        Command::Ls(args) => list(args.json, target).await,
        Command::Status(args) => status::execute(args, target).await,
        Command::Add(args) => add::execute(args, target).await,
        Command::Drain(args) => drain::execute(args, target).await,
        Command::Resume(args) => resume::execute(args, target).await,
        Command::Rm(args) => rm::execute(args, target).await,
    }
}

async fn list(json: bool, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    let answer = client.rpc.list_nodes(ListNodesRequest {}).await;
    let list = answer.map_err(|status| client.failure("list nodes", &status))?.into_inner();
    if json {
        out::json(&json::Nodes::from(&list))?;
        return Ok(0);
    }

    let mut nodes = list.nodes;
    nodes.sort_by(|one, other| one.name.cmp(&other.name));
    if let Some(age_ms) = list.without_leader_ms {
        out::data(heard::table(nodes.iter().map(|node| (&*node.name, node.heard.as_ref()))))?;
        let age = heard::age(age_ms);
        out::note(format!(
            "no leader has answered for {age}; this information comes from gossip between the nodes"
        ));
        return Ok(0);
    }

    out::data(table(&nodes))?;
    for node in nodes.iter().filter(|node| !node.reason.is_empty()) {
        out::note(format!("{} is {}: {}", node.name, node.state, node.reason));
    }
    Ok(0)
}

fn table(nodes: &[NodeStatus]) -> String {
    let mut columns = vec![
        ("NAME", Align::Left),
        ("STATE", Align::Left),
        ("CPUS", Align::Right),
        ("MEMORY", Align::Right),
    ];
    let some_counted = nodes.iter().any(|node| !counted(node.capacity.as_ref()).is_empty());
    if some_counted {
        columns.push(("COUNTED", Align::Left));
    }
    columns.extend([
        ("RUNNING", Align::Right),
        ("WAITING", Align::Right),
        ("CONTAINMENT", Align::Left),
        ("VERSION", Align::Left),
    ]);
    // The columns of the load come last, since scripts may count columns.
    let is_measured = nodes.iter().any(has_worker);
    if is_measured {
        columns.extend(["LOAD", "MEM FREE", "DISK FREE"].map(|name| (name, Align::Right)));
    }

    let mut table = Table::new(&columns).with_state_column(1);
    for node in nodes {
        let mut cells = vec![node.name.clone(), node.state.clone()];
        if !has_worker(node) {
            cells.resize(columns.len(), "-".to_owned());
            table.row(cells);
            continue;
        }

        cells.push(reserved_of_capacity(node, |resources| text::cpus(resources.cpu_milli)));
        cells.push(reserved_of_capacity(node, |resources| text::size(resources.memory_bytes)));
        if some_counted {
            cells.push(counted_resources(node));
        }
        cells.extend([
            node.running.to_string(),
            node.waiting.to_string(),
            node.containment.clone(),
            node.version.clone(),
        ]);
        cells.extend(node.load.iter().flat_map(heard::load_cells));
        cells.resize(columns.len(), "-".to_owned());
        table.row(cells);
    }
    table.render()
}

/// Formats a resource as reserved/capacity.
fn reserved_of_capacity(node: &NodeStatus, show: impl Fn(&Resources) -> String) -> String {
    let show = |resources: &Option<Resources>| show(&resources.clone().unwrap_or_default());
    format!("{}/{}", show(&node.reserved), show(&node.capacity))
}

/// Formats the counted resources as `license 1/4`.
fn counted_resources(node: &NodeStatus) -> String {
    let reserved = counted(node.reserved.as_ref());
    let capacity = counted(node.capacity.as_ref());
    let one = |(name, amount)| {
        let [reserved, all] = [reserved.get(name), amount].map(|amount| shown_amount(name, amount));
        format!("{} {reserved}/{all}", shown_name(name))
    };
    let all: Vec<_> = capacity.iter().map(one).collect();
    if all.is_empty() { "-".to_owned() } else { all.join(", ") }
}

fn counted(resources: Option<&Resources>) -> Counted {
    resources.map(Counted::from).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_is_a_line() {
        let resources = |cpu_milli, memory_bytes| {
            Some(Resources { cpu_milli, memory_bytes, ..Default::default() })
        };
        let mut node = NodeStatus {
            name: "alpha".into(),
            state: "ready".into(),
            capacity: resources(64_000, 24 << 30),
            reserved: resources(1_500, 512 << 20),
            running: 2,
            waiting: 10_000,
            version: "0.1.0".into(),
            containment: "cgroup-v2".into(),
            epoch: 1,
            load: Some(proto::job::Load {
                busy_cpu_milli: 3_470,
                idle_cpu_milli: 60_530,
                free_memory_bytes: 20 << 30,
                free_disk_bytes: 300 << 30,
                disk_bytes: 500 << 30,
                tmp_bytes: 0,
            }),
            ..Default::default()
        };
        let spare =
            NodeStatus { name: "spare".into(), state: "drained".into(), ..Default::default() };
        insta::assert_snapshot!(table(&[node.clone(), spare.clone()]), @r"
    NAME   STATE      CPUS          MEMORY  RUNNING  WAITING  CONTAINMENT  VERSION  LOAD  MEM FREE  DISK FREE
    alpha  ready    1.5/64  512 MiB/24 GiB        2    10000  cgroup-v2    0.1.0     3.5    20 GiB    300 GiB
    spare  drained       -               -        -        -  -            -           -         -          -
    ");

        let counted = |amounts: &[(&str, u64)]| {
            let amounts = amounts.iter().map(|(name, amount)| ((*name).to_owned(), *amount));
            let resources = model::Resources { cpu_milli: 4_000, memory_bytes: 1 << 30 };
            Some(proto::resources(resources, &amounts.collect()))
        };
        node.capacity = counted(&[("license", 4), ("scratch", 9)]);
        node.reserved = counted(&[("license", 1)]);
        insta::assert_snapshot!(table(&[node, spare]), @r"
    NAME   STATE    CPUS       MEMORY  COUNTED                   RUNNING  WAITING  CONTAINMENT  VERSION  LOAD  MEM FREE  DISK FREE
    alpha  ready     4/4  1 GiB/1 GiB  license 1/4, scratch 0/9        2    10000  cgroup-v2    0.1.0     3.5    20 GiB    300 GiB
    spare  drained     -            -  -                               -        -  -            -           -         -          -
    ");
    }
}
