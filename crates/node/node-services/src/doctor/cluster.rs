//! Checks the cluster as a whole: its leader, voters, time, copies, names and versions.

use std::collections::BTreeMap;

use model::job::alerts::Trouble;
use model::repairs::{RESTART, SET_CLOCK, SHOW_CLUSTER, SHOW_LOG, SHOW_SPACE, START};
use model::{FindingKind as Kind, NodeId};
use node_cluster::peers::status::{MemberStatus, Vote};
use proto::api::Finding;
use state_machine::TimeFault;

use super::evidence::Evidence;
use super::findings::{CLUSTER, Findings, some_of};

pub(super) fn check(evidence: &Evidence, found: &mut Findings) {
    check_leader(evidence, found);
    check_recovery(evidence, found);
    check_etcd(evidence, found);
    check_voters(evidence, found);
    check_control_disks(evidence, found);
    check_time(evidence, found);
    check_copies(evidence, found);
    // The node of a rehearsal may have the name of a live one, which must not be removed.
    if !evidence.view.state.is_rehearsal() {
        check_names(evidence, found);
    }
    check_versions(evidence, found);
}

fn check_leader(evidence: &Evidence, found: &mut Findings) {
    if !evidence.hook_failure.is_empty() {
        let finding = Finding::new(Kind::HookFailing, "the command of `--on-leader` fails");
        let repair = "repair that command; the log on the leader's machine has its output";
        found.add(finding.quoting(&evidence.hook_failure).with_repair(repair, SHOW_LOG));
    }
    if evidence.leader.is_some() {
        if evidence.survives.is_none() {
            let summary = "the status of the voters and their copies has not arrived in time";
            found.add(
                Finding::new(Kind::NotExamined, summary).with_repair("ask for it", SHOW_CLUSTER),
            );
        }
        return;
    }

    let name = evidence.name(evidence.this_node);
    if found.has(Kind::DataReverted, &name) {
        return;
    }
    let summary = format!("node {name} finds no leader, so it can start and change nothing");
    let finding = Finding::new(Kind::NoLeader, summary);
    let is_heard = |node| evidence.heard.get(node).is_some_and(|heard| heard.is_alive);
    found.add(if evidence.is_on_etcd || evidence.survey.silent.iter().all(is_heard) {
        finding.with_repair("repair the other problems; the log shows the elections", SHOW_LOG)
    } else {
        let repair = "start or reconnect a majority of the voters; only if they are gone for ever, see `windlass cluster recover --help`";
        finding.with_repair(repair, START)
    });
}

fn check_recovery(evidence: &Evidence, found: &mut Findings) {
    let state = &evidence.view.state;
    if !state.is_recovering() || state.is_rehearsal() {
        return;
    }

    let summary =
        "the cluster was restored or recovered, and starts no task while old ones may run";
    let (repair, command) = if state.outlast().recovery_wait_ms > 0 {
        (
            "if all old machines are off or have joined again, shorten the wait",
            "windlass cluster confirm-off --old-machines",
        )
    } else {
        (
            "wait for a lease; a queued run names anything else that is in the way",
            "windlass why RUN",
        )
    };
    found.add(Finding::new(Kind::Recovering, summary).with_repair(repair, command));
}

fn check_etcd(evidence: &Evidence, found: &mut Findings) {
    let (summary, why) = match &evidence.etcd_outage {
        Some(outage) => ("etcd takes no changes", outage.clone()),
        None if evidence.etcd_warnings.is_empty() => return,
        None => ("etcd needs attention", evidence.etcd_warnings.join("; ")),
    };
    let finding = Finding::new(Kind::EtcdFailing, summary).quoting(&why);
    found.add(finding.with_repair("repair etcd; the status shows each endpoint", SHOW_CLUSTER));
}

fn check_voters(evidence: &Evidence, found: &mut Findings) {
    let Some(survives) = &evidence.survives else { return };
    let voters: Vec<&MemberStatus> =
        evidence.members.iter().filter(|member| member.vote == Vote::Voter).collect();

    let gone = voters.iter().filter(|voter| voter.lost || voter.is_silent());
    let gone: Vec<NodeId> = gone.map(|voter| voter.node).collect();
    if gone.is_empty() {
        let words = format!("all voters answer again; the cluster survives {survives}");
        found.rule_out(Trouble::MajorityAtRisk, CLUSTER, words);
    } else {
        let names = some_of(gone.iter().map(|node| evidence.name(*node)).collect());
        let summary = format!("voters do not answer: {names}; the cluster survives {survives}");
        let is_reverted = |node: &NodeId| found.has(Kind::DataReverted, &evidence.name(*node));
        let can_be_started = |node: &NodeId| {
            !evidence.is_cut_off(*node) && !evidence.is_replaced(*node) && !is_reverted(node)
        };
        let (repair, command) = if gone.iter().any(can_be_started) {
            ("start or reconnect them before you stop another", START)
        } else {
            ("repair their problems before you stop another", SHOW_CLUSTER)
        };
        found.add(Finding::new(Kind::MajorityAtRisk, summary).with_repair(repair, command));
    }

    if let [voter] = voters[..]
        && evidence.members.len() > 1
    {
        let name = evidence.name(voter.node);
        let summary = format!("the cluster stops without node {name}, its only voter");
        found.add(
            Finding::of_node(Kind::SingleVoter, &name, summary).with_repair(
                "let control nodes join until there are three",
                "windlass cluster token",
            ),
        );
    }
}

/// A node without the role worker reports no load, but only whether it has reached its reserve.
fn check_control_disks(evidence: &Evidence, found: &mut Findings) {
    for member in &evidence.members {
        if member.roles.worker && evidence.leader.is_some() || member.is_silent() {
            continue;
        }

        let name = evidence.name(member.node);
        if evidence.full.contains(&member.node) {
            let summary = format!("the disk of node {name} is nearly full");
            let finding = Finding::of_node(Kind::DiskLow, &name, summary);
            found.add(finding.with_repair("free space on that disk", SHOW_SPACE));
        } else {
            let words = format!("the disk of node {name} has room again");
            found.rule_out(Trouble::DiskLow, &name, words);
        }
    }
}

fn check_time(evidence: &Evidence, found: &mut Findings) {
    let Some(fault) = evidence.time_fault.or(evidence.view.state.cluster_time().fault()) else {
        let words = "the cluster's time is right again".to_owned();
        found.rule_out(Trouble::ClockWrong, CLUSTER, words);
        return;
    };

    let (repair, command) = match fault {
        TimeFault::ClockUnset | TimeFault::LocalClockUnset => ("set that clock", SET_CLOCK),
        TimeFault::Ahead { .. } | TimeFault::Behind { .. } => {
            ("check the leader's clock first", "windlass cluster reset-time")
        }
    };
    found.add(Finding::new(Kind::ClockWrong, fault.to_string()).with_repair(repair, command));
}

fn check_copies(evidence: &Evidence, found: &mut Findings) {
    for gap in &evidence.missing_copies {
        let name = evidence.name(gap.node);
        let finding =
            Finding::of_node(Kind::CopiesMissing, &name, format!("node {name} {}", gap.what));
        let repair = "keep all control nodes running with free space, until it has its copies";
        found.add(finding.quoting(&gap.failure).with_repair(repair, SHOW_CLUSTER));
    }
}

fn check_names(evidence: &Evidence, found: &mut Findings) {
    let mut by_name = BTreeMap::<&str, Vec<NodeId>>::new();
    for node in evidence.names.keys() {
        if let Some(name) = evidence.shared_name(*node) {
            by_name.entry(name).or_default().push(*node);
        }
    }

    for (name, nodes) in by_name {
        let [.., last] = nodes[..] else { continue };
        let is_lost = |id: NodeId| evidence.view.state.node(id).is_some_and(|node| node.is_lost);
        let former = nodes.iter().copied().find(|id| is_lost(*id) || evidence.is_replaced(*id));

        let summary = format!("{} nodes have the name {name}", nodes.len());
        let subject = evidence.name(former.unwrap_or(last));
        let finding = Finding::of_node(Kind::DuplicateName, &subject, summary);
        found.add(match former {
            Some(former) => finding.with_repair(
                "if the machine was reinstalled, remove its former node once it is lost",
                &format!("windlass node rm {former}"),
            ),
            None => finding.with_repair("give one another `--name`, and restart it", RESTART),
        });
    }
}

fn check_versions(evidence: &Evidence, found: &mut Findings) {
    let mut by_version = BTreeMap::<&str, Vec<String>>::new();
    for (id, name) in &evidence.names {
        let version = match (evidence.view.state.node(*id), evidence.survey.vitals.get(id)) {
            (Some(node), _) if !node.has_driver() && !node.is_lost => &node.version,
            (None, Some(vitals)) => &vitals.version,
            _ => continue,
        };
        by_version.entry(version.as_str()).or_default().push(name.clone());
    }
    if by_version.len() <= 1 {
        return;
    }

    let groups: Vec<String> = by_version
        .into_iter()
        .map(|(version, names)| format!("{version} on {}", some_of(names)))
        .collect();
    let summary = format!("the versions differ: {}", groups.join("; "));
    let repair = "install the latest one and restart the node, one machine at a time";
    found.add(Finding::new(Kind::VersionsDiffer, summary).with_repair(repair, RESTART));
}
