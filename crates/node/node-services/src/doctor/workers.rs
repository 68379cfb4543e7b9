//! Checks the nodes that run tasks, by the state and by what they tell the leader.

use std::collections::BTreeSet;

use model::job::alerts::Trouble;
use model::job::image_reference::Reference;
use model::repairs::{REBOOT, RESTART, SHOW_LOG, SHOW_SPACE};
use model::text::size;
use model::{Controllers, FaultKind, FindingKind as Kind, NodeCondition, NodeId};
use proto::api::Finding;
use reactor::control::Connection;
use state_machine::{Node, State};

use super::evidence::Evidence;
use super::findings::{Findings, some_of};
use super::network::with_repair_of_silence;

/// A disk is low below this share of free space.
const LOW_DISK_PERCENT: u32 = 10;
/// A low disk has recovered from this share of free space on.
const RECOVERED_DISK_PERCENT: u32 = 12;
const BEHIND_BYTES_MAX: u64 = 64 << 20;

pub(super) fn check(evidence: &Evidence, found: &mut Findings) {
    let view = &evidence.view;
    let pool_nodes = evidence.pool_nodes();
    for node in view.state.nodes().values().filter(|node| !pool_nodes.contains(&node.id)) {
        let name = evidence.name(node.id);
        match view.connections.get(&node.id) {
            // The connection of a spared node may still look open.
            Some(connection) if connection.ready && !evidence.spared.contains(&node.id) => {
                found.rule_out(Trouble::NodeLost, &name, format!("node {name} is back"));
                check_condition(node, &name, connection, found);
                check_directories(node, &name, found);
                check_pulls(&name, &connection.condition, found);
                check_disk(&name, connection, found);
                check_forwarding(&name, connection, found);
                check_gpus(node, &name, connection, found);
            }
            Some(connection) if connection.condition.has(FaultKind::TooOld) => {}
            _ if node.drain.is_some() || node.reboot.is_some() => {}
            _ => found.add(not_connected(evidence, node, &name)),
        }
    }

    check_refused(evidence, found);
    check_drains(evidence, found);
    check_avoided(evidence, found);
    check_limits(evidence, found);
}

/// Names the workers that the leader does not register, also those of pools and those that it never has.
fn check_refused(evidence: &Evidence, found: &mut Findings) {
    let connections = evidence.view.connections.iter();
    for (id, connection) in
        connections.filter(|(_, connection)| connection.condition.has(FaultKind::TooOld))
    {
        let name = evidence.name(*id);
        let summary = format!("node {name} is refused: {}", connection.condition);
        let repair =
            "install the leader's version there, or in the image of its pool, and restart it";
        found.add(
            Finding::of_node(Kind::VersionsDiffer, &name, summary).with_repair(repair, RESTART),
        );
    }
}

fn not_connected(evidence: &Evidence, node: &Node, name: &str) -> Finding {
    let (kind, what) = if evidence.spared.contains(&node.id) {
        (Kind::NodeLost, "has not answered for as long as its lease, like many others")
    } else if node.is_lost {
        (Kind::NodeLost, "is lost: it has not answered for as long as its lease")
    } else {
        (Kind::NodeDisconnected, "is disconnected")
    };
    let finding = Finding::of_node(kind, name, format!("node {name} {what}"));
    if is_shut_out_by_restore(&evidence.view.state, node) {
        let repair = "it cannot return after the restore: remove it, and let it join again with an empty data directory";
        return finding.with_repair(repair, &format!("windlass node rm --force {}", node.id));
    }
    with_repair_of_silence(finding, evidence, node.id)
}

/// Whether a restore or a recovery has ended the node's membership, so that starting it does not help.
fn is_shut_out_by_restore(state: &State, node: &Node) -> bool {
    let members = state.members();
    state.cluster().is_some_and(|cluster| cluster.incarnation > 1)
        && node.is_lost
        && !node.has_driver()
        && members.get(node.id).is_none()
        && members.former_worker(node.id).is_none()
}

fn check_condition(node: &Node, name: &str, connection: &Connection, found: &mut Findings) {
    match degraded(node.id, name, &connection.condition) {
        Some(finding) => found.add(finding),
        None => found.rule_out(Trouble::NodeDegraded, name, format!("node {name} is ready again")),
    }
}

/// The finding about a node with this condition, if it is degraded.
pub(super) fn degraded(node: NodeId, name: &str, condition: &NodeCondition) -> Option<Finding> {
    let fault = condition.faults().first()?;
    let traits = fault.kind.traits();
    let show_node = format!("windlass node status {node}");
    let (repair, command) = traits
        .repair
        .unwrap_or(("repair what the node reports; it then recovers by itself", &show_node));

    // The cause may be the output of the health command, so only the words of the kind are public.
    let summary = if fault.kind == FaultKind::HealthCommand {
        format!("node {name} is degraded by its health command")
    } else if traits.words.is_empty() {
        format!("node {name} is degraded")
    } else {
        format!("node {name} is degraded: {}", traits.words)
    };
    let mut detail = format!("node {name} is degraded: {condition}");
    if fault.since_ms > 0 {
        detail += &format!("; since {}", model::instant::rfc3339_seconds(fault.since_ms));
    }

    let finding = Finding::of_node(Kind::NodeDegraded, name, summary).with_repair(repair, command);
    Some(Finding { detail: Some(detail), ..finding })
}

/// Names the missing directories that keep work away. The others may just be mistyped.
fn check_directories(node: &Node, name: &str, found: &mut Findings) {
    let missing = node.unmet_needs.iter().filter(|need| need.is_missing_directory());
    let paths: Vec<String> =
        missing.filter_map(|need| need.directory()).map(|path| format!("`{path}`")).collect();
    let Some((repair, command)) = FaultKind::DirectoryMissing.traits().repair else { return };
    if paths.is_empty() {
        return;
    }

    let summary = format!("node {name} lacks a directory that tasks use on other nodes");
    let detail = format!("{summary}: {}", some_of(paths));
    let finding = Finding::of_node(Kind::NodeAvoided, name, summary).with_repair(repair, command);
    found.add(Finding { detail: Some(detail), ..finding });
}

/// Names the registries from which a node cannot pull. It is only advice, since any user can mistype one.
fn check_pulls(name: &str, condition: &NodeCondition, found: &mut Findings) {
    let failing = || condition.reports().filter(|fault| fault.kind == FaultKind::PullFails);
    let Some(first) = failing().next() else { return };
    let Some((repair, command)) = first.kind.traits().repair else { return };
    let images = failing().filter_map(|fault| fault.unfit_for.image());
    let registries = BTreeSet::from_iter(images.map(|image| Reference::parse(image).registry));

    let summary = format!("node {name} cannot pull from a registry");
    let registries = some_of(Vec::from_iter(registries));
    let detail = format!("node {name} cannot pull from {registries}: {}", first.cause);
    let finding = Finding::of_node(Kind::NodeAvoided, name, summary).with_repair(repair, command);
    found.add(Finding { detail: Some(detail), ..finding });
}

/// Between the two thresholds, an alert neither begins nor ends.
fn check_disk(name: &str, connection: &Connection, found: &mut Findings) {
    let Some(load) = connection.load else { return };
    let Some(free_percent) = load.free_disk_percent() else { return };
    if free_percent < LOW_DISK_PERCENT {
        let free = size(load.free_disk_bytes);
        let summary = format!("the disk of node {name} has only {free} free, {free_percent}%");
        let finding = Finding::of_node(Kind::DiskLow, name, summary);
        found.add(finding.with_repair("free space on that disk", SHOW_SPACE));
    } else if free_percent >= RECOVERED_DISK_PERCENT {
        found.rule_out(Trouble::DiskLow, name, format!("the disk of node {name} has room again"));
    }
}

fn check_forwarding(name: &str, connection: &Connection, found: &mut Findings) {
    let mut destinations = connection.forwarding.iter();
    let lagging =
        destinations.find(|to| !to.failure.is_empty() || to.behind_bytes > BEHIND_BYTES_MAX);
    let Some(to) = lagging else {
        let words = format!("node {name} forwards its output again");
        found.rule_out(Trouble::ForwardingBehind, name, words);
        return;
    };

    let summary = format!("node {name} is {} behind with its output", size(to.behind_bytes));
    let detail = format!("{summary} for {}: {}", to.url, to.failure);
    let finding = Finding::of_node(Kind::ForwardingBehind, name, summary)
        .with_repair("repair the destination; the node then catches up", SHOW_LOG);
    found.add(Finding { detail: Some(detail.trim_end_matches(": ").to_owned()), ..finding });
}

/// A GPU that the node has paused is a part of its condition, and comes back by itself.
fn check_gpus(node: &Node, name: &str, connection: &Connection, found: &mut Findings) {
    let paused = connection.condition.unfit_gpus();
    let lost = node.missing_gpus.iter().filter(|number| !paused.contains(*number));
    let numbers: Vec<String> = lost.map(|number| number.to_string()).collect();
    if numbers.is_empty() {
        return;
    }
    let summary = format!("node {name} no longer offers GPU {}", numbers.join(", "));
    let repair = "unless you have changed its settings, look for errors of the driver with `dmesg`; drain the node, and reboot it";
    found.add(Finding::of_node(Kind::GpuMissing, name, summary).with_repair(repair, REBOOT));
}

/// A drain is intended, but easily forgotten.
fn check_drains(evidence: &Evidence, found: &mut Findings) {
    let state = &evidence.view.state;
    let pool_nodes = evidence.pool_nodes();
    let drained = state
        .nodes()
        .values()
        .filter(|node| node.drain.is_some() && !pool_nodes.contains(&node.id));
    let names: Vec<String> = drained.map(|node| evidence.name(node.id)).collect();
    if names.is_empty() {
        return;
    }

    let can_run_tasks = state.nodes().values().any(|node| node.takes_work())
        || state.pools().open().next().is_some();
    let finding = if can_run_tasks {
        Finding::new(Kind::NodesDrained, format!("drained, so without work: {}", some_of(names)))
    } else {
        Finding::new(Kind::AllDrained, format!("no node takes work; drained: {}", some_of(names)))
    };
    found.add(finding.with_repair("resume each node that is ready", "windlass node resume NODE"));
}

fn check_avoided(evidence: &Evidence, found: &mut Findings) {
    for (run, node) in evidence.view.state.avoided_nodes() {
        let name = evidence.name(node);
        let summary = format!("run {run} keeps failing on node {name}, and avoids it");
        found.add(
            Finding::of_node(Kind::NodeAvoided, &name, summary).with_repair(
                "check that node's mounts and programs",
                &format!("windlass why {run}"),
            ),
        );
    }
}

/// One finding stands for all nodes, because they are mostly set up alike.
fn check_limits(evidence: &Evidence, found: &mut Findings) {
    let mut names = Vec::new();
    let mut reason = "";
    for node in evidence.view.state.nodes().values().filter(|node| !node.has_driver()) {
        let Some(connection) = evidence.view.connections.get(&node.id) else { continue };
        let enforced = Controllers::from_bits(connection.enforcement.controllers);
        if !enforced.contains(Controllers::MEMORY) || !enforced.contains(Controllers::CPU) {
            names.push(evidence.name(node.id));
            reason = connection.enforcement.reason.as_str();
        }
    }
    if names.is_empty() {
        return;
    }

    let summary = format!("limits of memory or CPUs are not enforced on {}", some_of(names));
    found.add(Finding::new(Kind::LimitsNotEnforced, summary).quoting(reason).with_repair(
        "if tasks need limits, run those nodes with cgroups that are delegated to them",
        "windlass node status NODE",
    ));
}

#[cfg(test)]
mod tests {
    use model::UnfitFor;

    use super::*;

    #[test]
    fn a_missing_directory_is_named_only_if_another_node_has_it() {
        let missing =
            |path: &str| UnfitFor::MissingDirectory { path: path.to_owned(), is_unmounted: false };
        let node = Node {
            missing_directories: vec![missing("/home/ann"), missing("/typo")],
            unmet_needs: vec![missing("/home/ann")],
            ..Node::default()
        };
        let mut found = Findings::default();
        check_directories(&node, "b", &mut found);

        let details = Vec::from_iter(found.into_list().into_iter().filter_map(|one| one.detail));
        assert_eq!(
            details,
            ["node b lacks a directory that tasks use on other nodes: `/home/ann`"]
        );
    }
}
