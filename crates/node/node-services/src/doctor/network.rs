//! Checks who can call whom, and tells a broken network from a node that is off.

use std::collections::BTreeMap;

use model::repairs::{SET_CLOCK, SHOW_CLUSTER, START};
use model::{FindingKind as Kind, NodeId};
use proto::api::Finding;

use super::evidence::Evidence;
use super::findings::{Findings, some_of};

pub(super) fn check(evidence: &Evidence, found: &mut Findings) {
    check_certificates(evidence, found);
    check_calls(evidence, found);
    check_silent_members(evidence, found);
}

/// Adds what to do about a node that does not answer.
pub(super) fn with_repair_of_silence(
    finding: Finding,
    evidence: &Evidence,
    node: NodeId,
) -> Finding {
    if evidence.is_replaced(node) {
        let repair = "if its machine was reinstalled, remove this former node once it is lost; otherwise start it with another `--name`";
        return finding.with_repair(repair, &format!("windlass node rm {node}"));
    }
    if evidence.is_cut_off(node) {
        let repair = "other nodes still hear from it: examine its network, on its machine";
        return finding.with_repair(repair, "windlass doctor");
    }
    let repair =
        "start it; if it runs or does not start, `windlass doctor` on its machine says why";
    finding.with_repair(repair, START)
}

/// A clock that is far off cannot be compared, because no handshake succeeds.
fn check_certificates(evidence: &Evidence, found: &mut Findings) {
    for (caller, vitals) in &evidence.survey.vitals {
        let refused = vitals.failed_calls.iter().filter(|call| call.is_out_of_date);
        let refused: Vec<NodeId> =
            refused.filter_map(|call| NodeId::from_bytes(&call.node_id)).collect();
        let (suspect, others) = match refused[..] {
            [] => continue,
            [called] => (called, evidence.name(*caller)),
            _ => (*caller, "several others".to_owned()),
        };

        let Some(name) = evidence.names.get(&suspect) else { continue };
        let summary =
            format!("a certificate or a clock is out of date between node {name} and {others}");
        let finding = Finding::of_node(Kind::CertificateInvalid, name, summary);
        found.add(finding.with_repair("set the clock that is wrong", SET_CLOCK));
    }
}

/// Finds the control nodes that run, and that some node cannot call.
fn check_calls(evidence: &Evidence, found: &mut Findings) {
    // For each called node, its callers and the error of the first one.
    let mut failures = BTreeMap::<NodeId, (Vec<String>, &str)>::new();
    for (caller, vitals) in &evidence.survey.vitals {
        let Some(caller) = evidence.names.get(caller) else { continue };
        for call in vitals.failed_calls.iter().filter(|call| !call.is_out_of_date) {
            let Some(called) = NodeId::from_bytes(&call.node_id) else { continue };
            let (callers, _) = failures.entry(called).or_insert((Vec::new(), call.why.as_str()));
            callers.push(caller.clone());
        }
    }

    for (called, (callers, why)) in failures {
        let Some(name) = evidence.names.get(&called) else { continue };
        let is_heard = evidence.heard.get(&called).is_some_and(|heard| heard.is_alive);
        if evidence.survey.silent.contains(&called) && !is_heard {
            continue;
        }
        // The disk then holds up new connections, and has a finding of its own.
        if found.has(Kind::NodeDegraded, name) && evidence.has_hung_disk(called) {
            continue;
        }

        let summary = format!("node {name} could not be called from {}", some_of(callers));
        let repair = "unless it was just stopped or restarted, open its PEER address in the firewalls, or correct its `--advertise`";
        let finding = Finding::of_node(Kind::Unreachable, name, summary);
        found.add(finding.quoting(why).with_repair(repair, SHOW_CLUSTER));
    }
}

/// Finds the silent members that the leader's connections do not show: those that run no tasks, and
/// all of them if there is no leader.
fn check_silent_members(evidence: &Evidence, found: &mut Findings) {
    for member in &evidence.members {
        // A drained node may be off, unless its vote could bring a leader back.
        if member.drained && (evidence.leader.is_some() || !member.roles.control) {
            continue;
        }

        let heard = evidence.heard.get(&member.node);
        let is_silent = if evidence.leader.is_some() {
            member.is_silent()
        } else if member.roles.control {
            evidence.survey.silent.contains(&member.node)
        } else {
            heard.is_some_and(|heard| heard.age_ms.is_some() && !heard.is_alive)
        };
        if !is_silent {
            continue;
        }

        let name = evidence.name(member.node);
        let causes = [Kind::NodeLost, Kind::NodeDegraded, Kind::DiskFailed, Kind::Unreachable];
        if !causes.into_iter().any(|cause| found.has(cause, &name)) {
            let summary = format!("node {name} does not answer");
            let finding = Finding::of_node(Kind::NodeDisconnected, &name, summary);
            found.add(with_repair_of_silence(finding, evidence, member.node));
        }
    }
}
