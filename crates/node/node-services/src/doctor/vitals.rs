//! Checks the clock, the certificate and the data disk of each node, by its own report.

use std::collections::BTreeMap;

use model::job::alerts::Trouble;
use model::repairs::{REBOOT, RESTART, SET_CLOCK, SHOW_INODES, SHOW_LOG};
use model::text::duration_ms;
use model::{FindingKind as Kind, NodeId};
use proto::api::Finding;
use proto::peer::Vitals;
use reactor::clocks::voters::is_wrong;

use super::evidence::Evidence;
use super::findings::Findings;
use super::workers;

const LOW_INODES_PERCENT: u64 = 5;
/// A node tries to renew its certificate within seconds after that is due.
const RENEWAL_DELAY_S_MAX: u64 = 30;
const API_WARNING_MS: u64 = 7 * 86_400_000;
const REPAIR_DISK: &str =
    "look for errors with `dmesg`; mount the disk writable, or reboot to have it checked";

pub(super) fn check(evidence: &Evidence, found: &mut Findings) {
    if let Some(fault) = &evidence.disk_fault {
        let name = evidence.name(evidence.this_node);
        let summary = format!("the data disk of node {name} takes no writes");
        let finding = Finding::of_node(Kind::DiskFailed, &name, summary);
        found.add(finding.quoting(fault).with_repair(REPAIR_DISK, REBOOT));
    }

    let now_ms = evidence.now_ms();
    for (node, vitals) in &evidence.survey.vitals {
        let Some(name) = evidence.names.get(node) else { continue };
        // The leader knows this sooner, from the node's session.
        if evidence.leader.is_none()
            && let Some(finding) = workers::degraded(*node, name, &vitals.node_condition())
        {
            found.add(finding);
        }

        let who = format!("node {name}");
        let of_certificate = of_dates(&who, vitals).or_else(|| of_renewal(&who, vitals));
        let findings = [of_disk(&who, vitals), of_certificate, of_api(&who, vitals, now_ms)];
        for finding in findings.into_iter().flatten() {
            found.add(Finding { node: Some(name.clone()), ..finding });
        }
    }
    check_clocks(evidence, found);
}

/// `who` is `node alpha` or `this machine`.
pub(super) fn of_disk(who: &str, vitals: &Vitals) -> Option<Finding> {
    if vitals.is_read_only {
        let summary = format!("the data disk of {who} is read-only");
        return Some(Finding::new(Kind::DiskFailed, summary).with_repair(REPAIR_DISK, REBOOT));
    }
    if vitals.free_inodes >= vitals.inodes / 100 * LOW_INODES_PERCENT {
        return None;
    }
    let summary = format!("the disk of {who} has only {} free inodes", vitals.free_inodes);
    Some(Finding::new(Kind::InodesLow, summary).with_repair("delete files there", SHOW_INODES))
}

/// Finds a certificate that is out of date by the clock of its own machine.
pub(super) fn of_dates(who: &str, vitals: &Vitals) -> Option<Finding> {
    let now_s = measured_at_s(vitals);
    let what = if now_s < vitals.certificate_from_s {
        "is not valid yet"
    } else if vitals.certificate_until_s > 0 && now_s > vitals.certificate_until_s {
        "has expired"
    } else {
        return None;
    };

    let summary = format!("the certificate of {who} {what}, or its clock is wrong");
    let repair = "set that clock; a running node then renews its certificate, or logs why not";
    Some(Finding::new(Kind::CertificateInvalid, summary).with_repair(repair, SET_CLOCK))
}

fn of_renewal(who: &str, vitals: &Vitals) -> Option<Finding> {
    if vitals.lacks_authority {
        let summary = format!("{who} lacks the authority's key, so it renews no certificates");
        let repair = "copy `DATA_DIR/peer/authority.*` from another control node, and restart";
        return Some(Finding::new(Kind::CertificateExpiring, summary).with_repair(repair, RESTART));
    }

    let now_s = measured_at_s(vitals);
    if now_s.saturating_sub(vitals.certificate_renew_at_s) <= RENEWAL_DELAY_S_MAX {
        return None;
    }
    let left = duration_ms(vitals.certificate_until_s.saturating_sub(now_s).saturating_mul(1000));
    let summary = format!("the certificate of {who} was not renewed, and expires in {left}");
    let repair = "repair what its log gives as the reason";
    Some(Finding::new(Kind::CertificateExpiring, summary).with_repair(repair, SHOW_LOG))
}

/// Clients judge the API's certificate, so the clock of its node does not count.
fn of_api(who: &str, vitals: &Vitals, now_ms: u64) -> Option<Finding> {
    let left_ms = vitals.api_certificate_until_s.saturating_mul(1000).saturating_sub(now_ms);
    if vitals.api_certificate_until_s == 0 || left_ms > API_WARNING_MS {
        return None;
    }

    let (kind, what) = if left_ms == 0 {
        (Kind::ApiCertificateExpired, "has expired".to_owned())
    } else {
        (Kind::ApiCertificateExpiring, format!("expires in {}", duration_ms(left_ms)))
    };
    let finding = Finding::new(kind, format!("the certificate for the API of {who} {what}"));
    let repair =
        "replace the files of `--api-cert` and `--api-key`; the node loads them, or logs why not";
    Some(finding.with_repair(repair, "cp NEW_CERT API_CERT && cp NEW_KEY API_KEY"))
}

/// The certificate may have been renewed since, so it is not judged by the present time.
fn measured_at_s(vitals: &Vitals) -> u64 {
    vitals.unix_ms.saturating_sub(vitals.age_ms) / 1000
}

fn check_clocks(evidence: &Evidence, found: &mut Findings) {
    let now_ms = evidence.now_ms();
    let mut offsets_ms = BTreeMap::<NodeId, i64>::new();
    for (node, vitals) in &evidence.survey.vitals {
        // The comparison is made with this node's clock, so only the voters can judge that.
        if *node != evidence.this_node {
            offsets_ms.insert(*node, vitals.unix_ms.wrapping_sub(now_ms).cast_signed());
        }
    }
    // The voters compare their clocks more exactly, and more often.
    for member in &evidence.members {
        if let Some(ahead_ms) = member.clock_ahead_ms {
            offsets_ms.insert(member.node, ahead_ms);
        }
    }
    for node in evidence.pool_nodes() {
        offsets_ms.remove(&node);
    }

    for (node, ahead_ms) in offsets_ms {
        let Some(name) = evidence.names.get(&node) else { continue };
        if !is_wrong(ahead_ms) {
            let words = format!("the clock of node {name} is right again");
            found.rule_out(Trouble::ClockWrong, name, words);
            continue;
        }

        let off = duration_ms(ahead_ms.unsigned_abs());
        let way = if ahead_ms > 0 { "ahead of" } else { "behind" };
        let summary = format!("the clock of node {name} is {off} {way} the leader's; check both");
        let finding = Finding::of_node(Kind::ClockWrong, name, summary);
        found.add(finding.with_repair("set the clock that is wrong", SET_CLOCK));
    }
}
