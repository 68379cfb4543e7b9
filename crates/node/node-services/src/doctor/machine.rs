//! Examines a machine by its data directory, for when its node gives no answer about the cluster.

use std::path::Path;

use model::repairs::{RESTART, SET_CLOCK, SHOW_CLUSTER, SHOW_LOG, SHOW_SPACE, START};
use model::{FindingKind as Kind, StartFault};
use node_base::data_dir::{holds_node, read_identity};
use node_base::disk::Disk;
use node_base::failed_start;
use node_base::info::Info;
use node_base::lock::lock_holder;
use node_cluster::vitals::of_data_dir;
use proto::api::{Diagnosis, Finding};
use proto::peer::Vitals;

use super::findings::{CLUSTER, Findings};
use super::vitals::{of_dates, of_disk};
use super::workers;

const WHO: &str = "this machine";

/// The findings about this machine, with their details. It writes nothing, and may block.
pub async fn examine_machine(data_dir: &Path) -> Vec<Finding> {
    let mut found = check_data_dir(data_dir).await;
    // It must not be started as it is.
    if found.has(Kind::NodeRemoved, CLUSTER) {
        return found.into_list();
    }
    if let Some((fault, error)) = failed_start::read(data_dir) {
        found.add(of_start(fault).quoting(&error));
    }
    if holds_node(data_dir) && lock_holder(data_dir).is_none() {
        let finding = Finding::new(Kind::NodeStopped, "the node of this machine is not running");
        found.add(finding.with_repair("start it with `windlass up`, or as a service", START));
    }
    found.into_list()
}

/// What a worker-only node tells a caller who has only the token of its data directory.
pub async fn examine_worker(
    info: &Info,
    is_registered: bool,
    condition: &model::NodeCondition,
) -> Diagnosis {
    let name = &info.name;
    let mut found = check_data_dir(&info.data_dir).await;
    if let Some(finding) = workers::degraded(info.node, name, condition) {
        found.add(finding);
    }
    if !is_registered {
        let summary = format!("no leader has registered node {name}");
        let finding = Finding::of_node(Kind::NodeDisconnected, name, summary);
        found.add(finding.with_repair("repair what its log gives as the reason", SHOW_LOG));
    }

    let summary =
        format!("node {name} is only a worker, and its own token shows only this machine");
    let repair = "to examine the cluster, ask at a control node, or with a token of the cluster";
    found.add(
        Finding::new(Kind::NotExamined, summary)
            .with_repair(repair, "windlass doctor --token-file FILE"),
    );
    Diagnosis { version: info.version.clone(), findings: found.into_list(), ..Diagnosis::default() }
}

/// Checks what does not depend on whether the node runs.
async fn check_data_dir(data_dir: &Path) -> Findings {
    let mut found = Findings::default();
    if system::now_ms() < system::CLOCK_MS_MIN {
        let summary = "the clock of this machine shows a time before this version was made";
        found.add(Finding::new(Kind::ClockWrong, summary).with_repair("set it", SET_CLOCK));
    }
    if !data_dir.is_dir() {
        return found;
    }

    let (vitals, unreadable) = of_data_dir(data_dir).await;
    let of_vitals = [of_disk(WHO, &vitals), of_dates(WHO, &vitals), of_calls(&vitals)];
    for finding in of_vitals.into_iter().flatten() {
        found.add(finding);
    }
    if Disk::new(data_dir.to_owned()).is_low() {
        let finding = Finding::new(Kind::DiskLow, "the data disk of this machine is nearly full");
        found.add(finding.with_repair("free space on that disk", SHOW_SPACE));
    }
    if !holds_node(data_dir) {
        return found;
    }

    let unreadable = read_identity(data_dir).err().map(|error| error.to_string()).or(unreadable);
    if let Some(why) = unreadable {
        let summary = "the identity or the certificate of this machine's node cannot be read";
        let repair = "restore that file from a copy, or join with an empty data directory";
        let finding = Finding::new(Kind::CertificateInvalid, summary);
        found.add(finding.quoting(&why).with_repair(repair, RESTART));
    }
    found
}

fn of_start(fault: StartFault) -> Finding {
    let cause = match fault {
        StartFault::Address => "at an address that is taken or wrong",
        StartFault::Api => "at the certificate or the token of its API",
        StartFault::Disk => "at a full or unwritable data directory",
        StartFault::DamagedJournal => "at a damaged journal",
        StartFault::Storage => "to open its journal or history",
        StartFault::Identity => "at its identity or certificate",
        StartFault::Join => "to join its cluster",
        StartFault::Recovery => "at an unfinished restore or recovery",
        StartFault::Other => "with an error",
    };
    let summary = format!("the last start of this machine's node has failed {cause}");
    Finding::new(Kind::StartFailed, summary)
        .with_repair("repair what the error names, and start the node again", RESTART)
}

fn of_calls(vitals: &Vitals) -> Option<Finding> {
    let calls = &vitals.failed_calls;
    if calls.is_empty() {
        return None;
    }

    if calls.iter().any(|call| call.is_removed) {
        let summary = "the node of this machine was removed from its cluster";
        let repair = "stop its service; to bring the machine back, remove its data directory, and join with a new token";
        let finding = Finding::new(Kind::NodeRemoved, summary);
        return Some(finding.with_repair(repair, "systemctl disable --now windlass"));
    }

    let finding = if calls.iter().any(|call| call.is_out_of_date) {
        let summary = "a certificate or a clock is out of date between here and a control node";
        Finding::new(Kind::CertificateInvalid, summary)
            .with_repair("set the clock that is wrong", SET_CLOCK)
    } else {
        let summary = format!("this machine cannot call {} of the control nodes", calls.len());
        let repair = "check the network, and on a control node that they run at these addresses";
        Finding::new(Kind::Unreachable, summary).with_repair(repair, SHOW_CLUSTER)
    };
    let errors: Vec<&str> = calls.iter().map(|call| call.why.as_str()).collect();
    Some(finding.quoting(&errors.join("; ")))
}
