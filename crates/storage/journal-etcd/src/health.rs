//! What the members of etcd say about themselves, and what their operator should know.

use std::time::Duration;

use etcd_api::etcdserverpb::StatusResponse;
use journal::Outage;
use tokio::time::{Instant, timeout};

use crate::client::{Client, Failure};
use crate::keys::get;
use crate::shared::Shared;

/// If etcd still has a revision that is this far behind, it seems never to be compacted.
const REVISIONS_KEPT_MAX: i64 = 100_000;
/// etcd's default, for versions that do not report theirs.
const QUOTA_BYTES: i64 = 2 << 30;
/// An append takes some milliseconds on a healthy etcd.
const SLOW_APPEND: Duration = Duration::from_secs(1);
const QUESTION_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the leader writes the warnings to its log.
const WARN_INTERVAL: Duration = Duration::from_secs(15 * 60);

/// The health of etcd, as one node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    /// In the order of the address.
    pub endpoints: Vec<EndpointHealth>,
    /// How many members of etcd vote, if it says so.
    pub members: Option<usize>,
    /// Why nothing can be committed.
    pub outage: Option<Outage>,
    /// What may lead to an outage, each with its cure.
    pub warnings: Vec<String>,
}

/// One endpoint of the address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndpointHealth {
    /// `HOST:PORT`.
    pub endpoint: String,
    /// Its answer, or why there is none.
    pub status: Result<EndpointStatus, String>,
}

/// What a member says about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndpointStatus {
    /// Its version of etcd. Empty if only root may ask; then nothing is known but that it serves.
    pub version: String,
    /// It does not vote, and serves no clients.
    pub is_learner: bool,
    /// It leads etcd.
    pub is_leader: bool,
    /// It knows a leader.
    pub has_leader: bool,
    /// The size of its database, which counts towards the quota.
    pub size_bytes: u64,
    /// What a defragmentation would leave of that.
    pub used_bytes: u64,
    /// How long the answer took.
    pub latency: Duration,
}

pub(crate) async fn check(shared: &Shared) -> Health {
    let client = &shared.client;
    let names = client.address().endpoints();
    let ask = |endpoint| async move {
        let begun = Instant::now();
        status(client, endpoint).await.map(|status| (status, begun.elapsed()))
    };
    let answers = futures::future::join_all((0..names.len()).map(ask));
    let (answers, members) = tokio::join!(answers, timeout(QUESTION_TIMEOUT, client.voters()));
    let members = members.ok().and_then(Result::ok);

    // Endpoints of another etcd cluster say nothing about the health of this one.
    let id = |status: &StatusResponse| status.header.map(|header| header.cluster_id);
    let in_use = answers[client.current()].as_ref().ok().and_then(|(status, _)| id(status));
    let is_other = |status: &StatusResponse| id(status).zip(in_use).is_some_and(|(a, b)| a != b);
    let statuses = answers.iter().flatten().map(|(status, _)| status);
    let statuses: Vec<_> = statuses.filter(|status| !is_other(status)).collect();

    let revision = statuses.iter().filter_map(|status| Some(status.header?.revision)).max();
    let old = revision.unwrap_or_default() - REVISIONS_KEPT_MAX;
    let keeps_old =
        old > 0 && timeout(QUESTION_TIMEOUT, client.has_revision(old)).await == Ok(Ok(true));

    let (outage, append_took) = {
        let known = shared.known();
        (known.outage.clone(), known.append_took)
    };
    let append_took = if shared.leading().is_some() { append_took } else { Duration::ZERO };

    let endpoint = |(endpoint, answer): (&String, &Result<(StatusResponse, Duration), Failure>)| {
        let status = match answer {
            Ok((status, _)) if is_other(status) => {
                Err("it belongs to another cluster of etcd than the endpoint in use".to_owned())
            }
            Ok((status, latency)) => Ok(endpoint_status(status, *latency)),
            Err(Failure::Unreachable(detail)) => Err(detail.clone()),
            Err(Failure::Slow) => Err("no answer in time".to_owned()),
            Err(failure) => Err(failure.outage().cause),
        };
        EndpointHealth { endpoint: endpoint.clone(), status }
    };
    Health {
        endpoints: names.iter().zip(&answers).map(endpoint).collect(),
        members,
        // A node that writes nothing learns of an alarm only here.
        outage: outage.or_else(|| alarm(&statuses).map(|alarm| alarm.outage())),
        warnings: warnings(&statuses, keeps_old, append_took),
    }
}

/// Some versions of etcd tell their status only to root. A read then shows whether the member serves.
async fn status(client: &Client, endpoint: usize) -> Result<StatusResponse, Failure> {
    match client.status(endpoint).await {
        Err(Failure::Denied(_)) => {}
        answer => return answer,
    }
    let is_learner = match client.read_at(endpoint, [get(client.keys.head())]).await {
        Err(Failure::Learner) => true,
        read => read.map(|_| false)?,
    };
    Ok(StatusResponse { is_learner, leader: u64::MAX, ..StatusResponse::default() })
}

/// Logs the warnings while this node leads, for operators who do not look at the status. Never returns.
pub(crate) async fn warn(shared: &Shared) {
    loop {
        tokio::time::sleep(WARN_INTERVAL).await;
        if shared.leading().is_some() {
            for warning in check(shared).await.warnings {
                tracing::warn!("{warning}");
            }
        }
    }
}

fn endpoint_status(status: &StatusResponse, latency: Duration) -> EndpointStatus {
    EndpointStatus {
        version: status.version.clone(),
        is_learner: status.is_learner,
        is_leader: status.header.is_some_and(|header| header.member_id == status.leader),
        has_leader: status.leader != 0,
        size_bytes: status.db_size as u64,
        used_bytes: status.db_size_in_use as u64,
        latency,
    }
}

fn alarm(statuses: &[&StatusResponse]) -> Option<Failure> {
    let alarm = |error: &String| {
        let alarms = [("NOSPACE", Failure::Full), ("CORRUPT", Failure::Corrupt)];
        alarms.into_iter().find(|(name, _)| error.contains(name)).map(|(_, failure)| failure)
    };
    statuses.iter().flat_map(|status| &status.errors).filter_map(alarm).max()
}

fn warnings(statuses: &[&StatusResponse], keeps_old: bool, append_took: Duration) -> Vec<String> {
    let mut warnings = Vec::new();
    if keeps_old {
        warnings.push(format!(
            "etcd keeps more than {REVISIONS_KEPT_MAX} revisions, so it seems to have no auto-compaction and will \
             fill up; start it with `--auto-compaction-mode=revision --auto-compaction-retention=10000`"
        ));
    }

    let quota = |status: &StatusResponse| match status.db_size_quota {
        ..=0 => QUOTA_BYTES,
        quota => quota,
    };
    // A size beyond the default shows that the quota was raised.
    let is_nearly_full = |status: &&&StatusResponse| {
        (quota(status) / 4 * 3..quota(status)).contains(&status.db_size_in_use)
    };
    if let Some(status) = statuses.iter().find(is_nearly_full) {
        warnings.push(format!(
            "etcd uses {} MiB, and accepts no writes beyond its quota (probably {} MiB); compact it more often, \
             or raise its `--quota-backend-bytes`",
            status.db_size_in_use >> 20,
            quota(status) >> 20,
        ));
    }

    if append_took >= SLOW_APPEND {
        warnings.push(format!(
            "etcd is slow: the last commit took {:.1} s; check the disks of its members and the network",
            append_took.as_secs_f64()
        ));
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_of_what_leads_to_an_outage() {
        let check = |used_mib: i64, quota_mib: i64, took_ms, expected: &[&str]| {
            let (db_size_in_use, db_size_quota) = (used_mib << 20, quota_mib << 20);
            let status = StatusResponse { db_size_in_use, db_size_quota, ..Default::default() };
            let found = warnings(&[&status], false, Duration::from_millis(took_ms));
            let matches = found.iter().zip(expected).all(|(found, start)| found.starts_with(start));
            assert!(matches && found.len() == expected.len(), "{found:?}");
        };
        check(1000, 0, 20, &[]);
        check(1600, 0, 20, &["etcd uses 1600 MiB"]);
        check(1600, 8000, 20, &[]);
        check(3000, 0, 20, &[]);
        check(1, 0, 1500, &["etcd is slow: the last commit took 1.5 s"]);
    }
}
