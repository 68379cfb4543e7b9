//! `windlass cluster status`: the members of the cluster, their votes, the leader, and which failures the cluster
//! survives.

use std::collections::BTreeMap;

use client::{Client, Target};
use model::{Hint, NodeState, text};
use proto::api::{
    ClusterMember, EtcdStatus, GetClusterRequest, GetClusterResponse, ListNodesRequest,
};

use crate::commands::node::heard;
use crate::failure::Failure;
use crate::show::out;
use crate::show::table::{Align, Table, printable};

type NodeStates = BTreeMap<String, String>;

#[derive(clap::Args, Debug, Default)]
pub(super) struct Args {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    let mut client = Client::connect(&target).await?;
    let cluster = client.rpc.get_cluster(GetClusterRequest {}).await;
    let cluster = cluster.map_err(|status| client.failure("look at the cluster", &status))?;
    let cluster = cluster.into_inner();
    if args.json {
        out::json(&json::ClusterStatus::from(&cluster))?;
        return Ok(0);
    }
    out::data(head(&cluster))?;
    out::data(hook_failure(&cluster))?;
    out::data(cluster.etcd.as_ref().map(etcd).unwrap_or_default())?;
    out::data(wrong_clocks(&cluster))?;
    let states = node_states(&mut client, &cluster).await;
    out::data(table(&cluster, &states))?;
    if cluster.leader.is_empty() && cluster.members.len() > 1 {
        let members = cluster.members.iter().map(|member| (&*member.name, member.heard.as_ref()));
        out::data(format!("\n{}", heard::table(members)))?;
    }
    Ok(0)
}

/// The states of the nodes by their ids. A member has a state only if it is a control node, and
/// `ClusterMember.drained` only says that a drain was requested. The status is shown even if the
/// nodes cannot be listed.
async fn node_states(client: &mut Client, cluster: &GetClusterResponse) -> NodeStates {
    let needs_state = |member: &ClusterMember| member.drained || member.state.is_empty();
    if cluster.leader.is_empty() || !cluster.members.iter().any(needs_state) {
        return NodeStates::new();
    }
    let Ok(list) = client.rpc.list_nodes(ListNodesRequest {}).await else {
        return NodeStates::new();
    };
    list.into_inner().nodes.into_iter().map(|node| (node.id, node.state)).collect()
}

fn head(cluster: &GetClusterResponse) -> String {
    let named = |member: &&ClusterMember| member.id == cluster.leader;
    let leader = match cluster.members.iter().find(named) {
        Some(leader) => format!("{} (term {})", leader.name, cluster.term),
        None if cluster.etcd.is_some() => {
            "unknown: a control node has to take the lock in etcd".to_owned()
        }
        None => "unknown: a majority of the voters is needed".to_owned(),
    };
    let missing = cluster.missing.iter().map(|line| format!("missing   {}\n", printable(line)));
    let missing: String = missing.collect();
    let rehearsal = if cluster.rehearsal {
        "restore   a rehearsal: no task starts, no schedule ticks, and no alert is sent\n"
    } else {
        ""
    };
    format!(
        "cluster   {}, incarnation {}\n{rehearsal}leader    {leader}\nsurvives  {}\n{missing}\n",
        cluster.cluster, cluster.incarnation, cluster.survives
    )
}

fn hook_failure(cluster: &GetClusterResponse) -> String {
    match printable(&cluster.on_leader_failure) {
        why if why.is_empty() => String::new(),
        why => format!(
            "hook      `--on-leader` is being repeated: {why}; the leader's log has its output\n\n"
        ),
    }
}

/// The health of the etcd that stores the journal.
fn etcd(etcd: &EtcdStatus) -> String {
    let mut lines = vec![("journal", etcd.address.clone())];
    for endpoint in &etcd.endpoints {
        let version = &endpoint.version;
        let size = text::size(endpoint.size_bytes);
        let health = match endpoint.error.as_str() {
            "" if endpoint.learner => "is a learner, and does not vote".to_owned(),
            "" if version.is_empty() => {
                "is running; details are shown only to its root user".to_owned()
            }
            "" if endpoint.leads => format!("leads, version {version}, {size}"),
            "" => format!("follows, version {version}, {size}"),
            error => format!("fails: {error}"),
        };
        lines.push(("etcd", format!("{} {health}", endpoint.address)));
    }
    let outage = etcd.outage.lines().map(|line| ("outage", line));
    let warnings = etcd.warnings.iter().flat_map(|one| one.lines()).map(|line| ("warning", line));
    lines.extend(outage.chain(warnings).map(|(key, line)| match Hint::from_line(line) {
        Some(Hint(hint)) => ("hint", hint.to_owned()),
        None => (key, line.to_owned()),
    }));
    let lines = lines.iter().map(|(key, line)| format!("{key:<10}{}\n", printable(line)));
    lines.collect::<String>() + "\n"
}

/// A line for each member whose clock is wrong, and one if the cluster's time is.
fn wrong_clocks(cluster: &GetClusterResponse) -> String {
    let line = |member: &ClusterMember| {
        let ahead_ms = member.clock_ahead_ms.filter(|ahead_ms| node::clock_is_wrong(*ahead_ms))?;
        let off = text::duration_ms(ahead_ms.unsigned_abs());
        let way = if ahead_ms > 0 { "ahead of" } else { "behind" };
        let name = printable(&member.name);
        Some(format!(
            "clock     {name} is {off} {way} the others and does not lead; set its clock\n"
        ))
    };
    let mut lines: String = cluster.members.iter().filter_map(line).collect();
    if !cluster.time_fault.is_empty() {
        lines += &format!("time      {}\n", printable(&cluster.time_fault));
    }
    if lines.is_empty() { lines } else { lines + "\n" }
}

/// `follows, drained`. A worker has the state that `node ls` shows.
fn state(member: &ClusterMember, states: &NodeStates) -> String {
    let of_node = states.get(&member.id);
    if member.state.is_empty()
        && member.roles.contains("worker")
        && let Some(state) = of_node
    {
        return state.clone();
    }

    let drained = if of_node.is_some_and(|state| *state == NodeState::Draining) {
        "draining"
    } else if member.drained {
        "drained"
    } else {
        ""
    };
    let words = [member.state.as_str(), drained].into_iter().filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join(", ")
}

fn table(cluster: &GetClusterResponse, states: &NodeStates) -> String {
    let mut table = Table::new(&[
        ("NAME", Align::Left),
        ("ROLES", Align::Left),
        ("VOTE", Align::Left),
        ("STATE", Align::Left),
        ("BEHIND", Align::Right),
        ("PEER", Align::Left),
        ("ID", Align::Left),
    ]);
    for member in &cluster.members {
        table.row(vec![
            member.name.clone(),
            member.roles.clone(),
            member.vote.clone(),
            state(member, states),
            member.behind.map(|behind| behind.to_string()).unwrap_or_default(),
            member.address.clone(),
            member.id.clone(),
        ]);
    }
    table.render()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_has_the_state_of_its_node() {
        for (roles, of_member, drained, of_node, expected) in [
            ("worker", "", false, Some("disconnected"), "disconnected"),
            ("worker", "", true, Some("draining"), "draining"),
            ("worker", "", true, None, "drained"),
            ("control,worker", "leads", false, Some("ready"), "leads"),
            ("control,worker", "follows", true, Some("draining"), "follows, draining"),
        ] {
            let member = ClusterMember {
                roles: roles.to_owned(),
                state: of_member.to_owned(),
                drained,
                ..ClusterMember::default()
            };
            let states = NodeStates::from_iter(of_node.map(|one| (String::new(), one.to_owned())));
            assert_eq!(state(&member, &states), expected);
        }
    }
}
