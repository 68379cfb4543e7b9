//! Keeps the daemon of a control node alive while its data disk takes no writes.
//!
//! A failed write stops a control node, and normally a new daemon takes over its tasks. But no daemon
//! can start on such a disk. This one therefore stays until the disk works: it tells clients the
//! reason, and its worker part renews the lease at other control nodes, if there are any.
//!
//! It must never use its journal again, because only a new start finds out what is on the disk.

use std::future::pending;
use std::time::Duration;

use model::job::alerts::Trouble;
use model::{Hinted, NodeFault};
use system::blocking::blocking;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::control::Control;
use node_base::stopping::StopReason;
use node_services::parts::Parts;

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// How long the first probe may delay the exit of a node that has failed for any reason.
const FIRST_PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the alert about the recovery may delay the restart.
const LAST_ALERT_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns when the daemon of a node that has failed with `failure` should exit or restart, and why.
///
/// The worker part holds the sender of `supervisor_pid` for as long as it runs.
pub(super) async fn keep_working(
    control: &Control,
    supervisor_pid: watch::Receiver<u32>,
    failure: String,
) -> StopReason {
    let this_node = &control.parts.this_node;
    let end = tokio::select! {
        biased;
        () = this_node.credentials.removed() => None,
        _ = this_node.credentials.wait_for_higher_incarnation(this_node.incarnation()) => None,
        () = until_panic() => None,
        end = wait_for_disk(control, supervisor_pid, &failure) => end,
    };
    end.unwrap_or(StopReason::Failed(failure))
}

/// Waits until the disk works or the node is shut down. Returns `None` if the disk has no fault.
async fn wait_for_disk(
    control: &Control,
    mut supervisor_pid: watch::Receiver<u32>,
    failure: &str,
) -> Option<StopReason> {
    let parts = &control.parts;
    let fault = timeout(FIRST_PROBE_TIMEOUT, probe(parts)).await.ok()??;
    tracing::error!(
        failure,
        "the data disk takes no writes: this node refuses requests and does not vote, and starts again once the disk works"
    );
    let name = &control.handle.info().name;
    let degraded = format!("node {name} is degraded: {fault}");
    let hint = format!(
        "repair the disk of `{}` there; the node returns as soon as it can write",
        parts.stores.disk.path()
    );
    let _ = parts.leader.disk_fault.set(Hinted::new(degraded.as_str(), hint));

    let must_alert = !is_reported_by_leader(parts) && !parts.this_node.is_rehearsal;
    let alert = async |kind: &str, summary: &str| {
        if must_alert {
            control.alerts.send_uncommitted(kind, name, summary).await;
        }
    };
    let stand_by = async {
        tokio::join!(leave_control(parts), alert(Trouble::NodeDegraded.name(), &degraded));
        pending::<()>().await;
    };

    let mut down = parts.down.subscribe();
    tokio::select! {
        () = stand_by => {}
        _ = down.wait_for(|down| *down) => {}
        () = until_writable(parts) => {}
    }
    if !*down.borrow() {
        tracing::warn!("the data disk works again, so the daemon restarts; its tasks continue");
        let recovered = format!("the data disk of node {name} works again");
        let _ = timeout(LAST_ALERT_TIMEOUT, alert(Trouble::NodeDegraded.end(), &recovered)).await;
    }

    // A shutdown may also have begun during that alert.
    if *down.borrow() {
        while supervisor_pid.changed().await.is_ok() {}
        return Some(StopReason::Down);
    }
    Some(StopReason::Restart)
}

/// Whether another node can lead, and learns of the fault from this node's worker part.
fn is_reported_by_leader(parts: &Parts) -> bool {
    let others_can_lead = if parts.leader.store.is_some() {
        has_other_control_nodes(parts)
    } else {
        let own = parts.journal.member().node;
        let membership = parts.journal.membership().borrow().clone();
        membership.is_majority(|member| member.node != own)
    };
    others_can_lead && parts.this_node.roles.worker
}

fn has_other_control_nodes(parts: &Parts) -> bool {
    let this_node = &parts.this_node;
    this_node.contacts.all().iter().any(|(node, _)| *node != this_node.node())
}

/// Makes this node look stopped to other control nodes. If there are none, it keeps listening, so
/// that the requests which workers forward are refused with the reason.
async fn leave_control(parts: &Parts) {
    if has_other_control_nodes(parts) {
        parts.peers.peer_listener.close().await;
    }
    // If it was history that failed, the journal still runs, and may even lead.
    parts.journal.shutdown().await;
}

async fn until_panic() {
    while background::first_panic().is_none() {
        sleep(PROBE_INTERVAL).await;
    }
}

async fn until_writable(parts: &Parts) {
    while probe(parts).await.is_some() {
        sleep(PROBE_INTERVAL).await;
    }
}

async fn probe(parts: &Parts) -> Option<NodeFault> {
    let disk = parts.stores.disk.clone();
    blocking(move || disk.write_fault()).await.ok()?
}
