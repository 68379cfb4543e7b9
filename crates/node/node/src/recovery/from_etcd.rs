//! Recovers a cluster from its journal in etcd: after etcd was restored from a backup, or after the
//! disks of all control nodes were lost.
//!
//! This is a restore whose snapshot is the state in etcd, or the one that the node has rescued if that
//! is newer. The history of the directory cannot be
//! kept, because it may tell of entries that etcd has lost.

use std::path::Path;
use std::time::Duration;

use journal::Journal;
use journal_etcd::{Etcd, Found, Start};
use tokio::time::Instant;

use super::error::Error;
use super::notes::{Incarnations, Pending, check_finished};
use super::recover::Recovered;
use super::restore::{NewJournal, Restore, Restored, install, open, restore};
use super::single_voter::read_until;
use super::steps::{RequestedBy, wait_ms};
use crate::etcd::{self, EtcdSettings, rescue};
use node_base::data_dir::DataDir;
use node_base::secrets::Secrets;
use node_cluster::snapshot;
use node_worker::executor;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) async fn recover(
    data_dir: &Path,
    settings: EtcdSettings,
    by: &RequestedBy,
) -> Result<Recovered, Error> {
    let found = find_without_leader(&settings).await?;
    if is_rescue_newer(data_dir, found)? {
        return from_rescue(data_dir, settings, by).await;
    }
    let found = found.ok_or_else(|| Error::NotInEtcd(settings.address.clone()))?;
    let data_dir = DataDir::open(data_dir)?;
    let dir = &data_dir.path;
    if Pending::read(dir)? == Some(Pending::Restore) {
        check_finished(dir)?;
    }
    let cluster = uuid::Uuid::from_u128(found.cluster);
    let identity = data_dir.identity_or_create(cluster)?;
    if identity.cluster_id != cluster {
        return Err(Error::OtherClusterInEtcd { address: settings.address, there: cluster });
    }
    let journal = Etcd::open(etcd::config(&settings, dir, &identity, Start::Inspect)?).await;
    let journal = journal.map_err(etcd::unusable)?;
    let state = read_until(&journal, journal.committed()).await;
    journal.shutdown().await;
    let state = state?;
    let former = state.cluster().ok_or_else(|| Error::NotInEtcd(settings.address.clone()))?;
    // A higher incarnation from this old state would stop the cluster that lives.
    if found.has_ended && found.incarnation > u64::from(former.incarnation) {
        return Err(Error::ClosedInEtcd(settings.address, found.incarnation));
    }
    let known = former.incarnation.max(found.incarnation.try_into().unwrap_or(u16::MAX));
    let incarnation = Incarnations::begin(dir, known, None)?;
    Pending::Recover { incarnation: None, others: None }.write(dir)?;
    executor::stop_former_supervisor(dir).await?;

    let facts = query::snapshot::facts(&state, Default::default(), Default::default());
    let etcd = Some((&settings, true));
    let new = NewJournal { dir, identity: &identity, incarnation, how: "recover", by, etcd };
    let wait_ms = wait_ms(&state);
    let (last_run, aside) = install(new, state, facts, &|_| Ok(())).await?;
    Ok(Recovered {
        cluster: identity.cluster(),
        node: identity.node(),
        incarnation,
        voters_lost: None,
        unconfirmed: 0,
        last_run,
        wait_ms,
        output: aside,
        has_secrets_key: Secrets::exist(dir),
        rescued_ms: None,
    })
}

fn is_rescue_newer(dir: &Path, found: Option<Found>) -> Result<bool, Error> {
    let path = dir.join(rescue::FILE);
    if !path.exists() {
        return Ok(false);
    }
    let head = snapshot::check(open(&path)?)?.head;
    let saved = (u64::from(head.incarnation), head.index);
    // An interrupted attempt has left a higher incarnation in etcd.
    let is_begun = Pending::read(dir)? == Some(Pending::Restore);
    Ok(is_begun || found.is_none_or(|found| saved > (found.incarnation, found.index)))
}

async fn from_rescue(dir: &Path, etcd: EtcdSettings, by: &RequestedBy) -> Result<Recovered, Error> {
    let wanted = Restore {
        file: dir.join(rescue::FILE),
        data_dir: dir.to_owned(),
        etcd: Some(etcd),
        replace: true,
        incarnation: None,
        is_rehearsal: false,
        by: by.clone(),
    };
    let Restored {
        cluster,
        node,
        incarnation,
        last_run,
        wait_ms,
        aside,
        has_secrets_key,
        snapshot,
        ..
    } = restore(wanted).await?;
    Ok(Recovered {
        cluster,
        node,
        incarnation,
        voters_lost: None,
        unconfirmed: 0,
        last_run,
        wait_ms,
        output: aside,
        has_secrets_key,
        rescued_ms: Some(snapshot.head.taken_ms),
    })
}

/// Waits for the lock of a leader that has died. One that is alive would lose what it acknowledges
/// from now on.
async fn find_without_leader(settings: &EtcdSettings) -> Result<Option<Found>, Error> {
    let connection = settings.connection()?;
    let address = settings.address.clone();
    let until = Instant::now() + settings.time_to_miss_a_node();
    loop {
        match etcd::find(&connection).await? {
            Some(found) if found.is_led && Instant::now() >= until => {
                return Err(Error::LedInEtcd(address));
            }
            Some(found) if found.is_led => tokio::time::sleep(POLL_INTERVAL).await,
            found => return Ok(found),
        }
    }
}
