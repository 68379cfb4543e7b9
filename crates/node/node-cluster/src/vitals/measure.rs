//! Measures the vitals of this machine.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use model::{Hinted, NodeCondition, NodeFault, NodeId, Refused, versions};
use node_base::stopping::{self, StopReason};
use peer::files::IdentityFiles;
use peer::{Clock, Credentials, Lane, Trust};
use proto::peer::{FailedCall, Vitals, request};
use rustix::fs::StatVfsMountFlags;
use tokio::sync::watch;
use tokio::time::Instant;

use super::reports::Reports;
use crate::contacts;
use crate::identity::NodeIdentity;
use crate::leader::{AskError, ask_node_on};

const INTERVAL_MS_MIN: u64 = 10_000;
/// In a large cluster, this limits each control node to ten additional handshakes a second.
const INTERVAL_MS_PER_MEMBER: u64 = 100;
/// A report is out of date after this many intervals.
const VALID_INTERVALS: u64 = 3;
/// How often in an interval a node looks whether its report still holds.
const LOOKS_PER_INTERVAL: u32 = 5;
/// A clock that has moved by more than this against the monotonic one has been set.
const CLOCK_STEP_MS_MIN: u64 = 2_000;
/// The most control nodes that are called.
const CALLS_MAX: usize = 16;
/// A report that is too large is dropped.
const REASON_CHARS_MAX: usize = 500;

/// Where a node's reports go.
pub enum Destination {
    /// A control node keeps its own.
    Local(Arc<Reports>),
    /// A worker-only node sends them to the control node that it has its session with.
    Session {
        /// That control node.
        control: watch::Receiver<Option<NodeId>>,
        /// Stops this node if that one turns out to be too old.
        stopped: watch::Sender<Option<StopReason>>,
    },
}

/// Measures and reports until it is dropped.
pub async fn report(this_node: Arc<NodeIdentity>, data_dir: PathBuf, destination: Destination) {
    // The first report has no calls, because all nodes may be starting at once.
    let mut failed_calls = Vec::new();
    loop {
        let members = this_node.gossip.table().len() as u64;
        let interval_ms = INTERVAL_MS_MIN.max(members * INTERVAL_MS_PER_MEMBER);

        let mut vitals = measure(&data_dir).await;
        add_certificate(&mut vitals, &this_node.credentials);
        vitals.api_certificate_until_s = this_node.api_certificate_until_s.load(Ordering::Relaxed);
        add_condition(&mut vitals, &this_node.condition.borrow());
        vitals.lacks_authority = this_node.roles.control && this_node.authority.is_none();
        vitals.age_ms_max = VALID_INTERVALS * interval_ms;
        vitals.failed_calls.clone_from(&failed_calls);
        let clock = ClockReading { unix_ms: vitals.unix_ms, at: Instant::now() };

        match &destination {
            Destination::Local(reports) => reports.keep(this_node.node(), vitals),
            Destination::Session { control, stopped } => {
                let control = *control.borrow();
                if let Some(control) = control
                    && let Err(why) = send(&this_node, control, vitals).await
                {
                    stopping::stop(stopped, StopReason::Failed(why.into()));
                }
            }
        }

        let interval = Duration::from_millis(interval_ms);
        let outdated =
            until_outdated(&this_node, &clock, &failed_calls, interval / LOOKS_PER_INTERVAL);
        let _ = tokio::time::timeout(interval, outdated).await;
        failed_calls = call_all(this_node.contacts.all(), &this_node.credentials).await;
    }
}

/// Sends a report; the next one makes up for a lost one. Fails if the control node cannot read it,
/// which is the only sign that a worker gets of a version before the previous release.
async fn send(this_node: &NodeIdentity, control: NodeId, vitals: Vitals) -> Result<(), Hinted> {
    let request = request::Kind::Vitals(vitals);
    match ask_node_on(Lane::Session, &this_node.dialer, control, request).await {
        Err(AskError::Refused(Refused::Invalid(_))) => {
            let name = this_node.contacts.name(control);
            Err(versions::cluster_too_old(&name, "0.2.0 or earlier"))
        }
        _ => Ok(()),
    }
}

/// What the wall clock has shown at a moment of the monotonic one.
struct ClockReading {
    unix_ms: u64,
    at: Instant,
}

/// Returns once the clock has been set or a failed call succeeds, so that a finding ends with its repair.
async fn until_outdated(
    this_node: &NodeIdentity,
    clock: &ClockReading,
    failed_calls: &[FailedCall],
    pause: Duration,
) {
    loop {
        tokio::time::sleep(pause).await;
        let expected_ms = clock.unix_ms + clock.at.elapsed().as_millis() as u64;
        if system::now_ms().abs_diff(expected_ms) > CLOCK_STEP_MS_MIN {
            return;
        }

        let mut nodes = this_node.contacts.all();
        nodes.retain(|(node, _)| failed_calls.iter().any(|call| call.node_id == node.to_bytes()));
        if call_all(nodes, &this_node.credentials).await.len() < failed_calls.len() {
            return;
        }
    }
}

/// The vitals of a node that need not be running, and why its certificates cannot be read, if so.
/// It changes nothing in the directory.
pub async fn of_data_dir(data_dir: &Path) -> (Vitals, Option<String>) {
    let mut vitals = measure(data_dir).await;
    let credentials = match stored_credentials(data_dir) {
        Ok(Some(credentials)) => credentials,
        Ok(None) => return (vitals, None),
        Err(error) => return (vitals, Some(error.to_string())),
    };

    add_certificate(&mut vitals, &credentials);
    vitals.failed_calls = call_all(contacts::stored(data_dir), &credentials).await;
    (vitals, None)
}

fn stored_credentials(data_dir: &Path) -> Result<Option<Arc<Credentials>>, peer::Error> {
    // Opening the directory would create it.
    if !data_dir.join("peer").is_dir() {
        return Ok(None);
    }
    let files = IdentityFiles::open(data_dir)?;
    let Some(own) = files.own()? else { return Ok(None) };
    let Some(authority) = files.certificate()? else { return Ok(None) };

    let identity = own.certified.identity;
    let trust = Trust::new(identity.cluster, identity.incarnation, authority);
    Credentials::new(trust, &own, Clock::wall()).map(Some)
}

/// Reads the clock after the disk, which may take long.
async fn measure(data_dir: &Path) -> Vitals {
    let dir = data_dir.to_owned();
    let disk = tokio::task::spawn_blocking(move || rustix::fs::statvfs(dir.as_path())).await;

    let version = env!("CARGO_PKG_VERSION").to_owned();
    let mut vitals = Vitals { version, unix_ms: system::now_ms(), ..Vitals::default() };
    if let Ok(Ok(disk)) = disk {
        vitals.inodes = disk.f_files;
        vitals.free_inodes = disk.f_favail;
        vitals.is_read_only = disk.f_flag.contains(StatVfsMountFlags::RDONLY);
    }
    vitals
}

fn add_condition(vitals: &mut Vitals, condition: &NodeCondition) {
    let shortened = |fault: &NodeFault| NodeFault {
        cause: fault.cause.chars().take(REASON_CHARS_MAX).collect(),
        ..fault.clone()
    };
    let condition = condition.faults().iter().map(shortened).collect();
    let fields = proto::ConditionFields::new(&condition, None);
    vitals.faults = fields.faults;
    vitals.degraded = fields.degraded;
}

fn add_certificate(vitals: &mut Vitals, credentials: &Credentials) {
    let certificate = credentials.certified();
    vitals.certificate_from_s = certificate.from_s;
    vitals.certificate_renew_at_s = certificate.renew_at_s();
    vitals.certificate_until_s = certificate.until_s;
}

async fn call_all(nodes: Vec<(NodeId, String)>, credentials: &Arc<Credentials>) -> Vec<FailedCall> {
    let mut calls = Vec::new();
    for (node, address) in nodes.into_iter().take(CALLS_MAX) {
        calls.push(call(node, address, credentials));
    }
    join_all(calls).await.into_iter().flatten().collect()
}

/// Opens a new connection, because one that is open may outlast a change of the firewall.
async fn call(node: NodeId, address: String, credentials: &Arc<Credentials>) -> Option<FailedCall> {
    let why = match peer::identify(&address, credentials).await {
        Ok(identity) if identity.node == node => return None,
        Ok(_) => format!("{address}: another node listens there"),
        Err(why) => why,
    };
    let is_out_of_date = peer::is_about_dates(&why);
    Some(FailedCall {
        node_id: node.to_bytes(),
        why,
        is_out_of_date,
        is_removed: credentials.is_removed(),
    })
}
