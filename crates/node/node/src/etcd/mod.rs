//! Opens a journal that is stored in etcd.
//!
//! ```text
//!  rescue    the snapshot that a node saves when etcd has lost entries
//!  settings  how etcd is reached, which the data directory remembers
//!  store     what the rest of the node needs of it beside the journal
//! ```
//!
//! A data directory must never change its kind of journal, except by a restore.

pub(crate) mod rescue;
mod settings;
mod store;

use std::path::Path;
use std::time::Duration;

use journal::{Member, SyncObserver};
use journal_etcd::{Config, Connection, Etcd, Found, Start};
use node_base::data_dir::Identity;
use node_base::error::StartError;
pub use settings::EtcdSettings;
pub(crate) use settings::unusable;
pub(crate) use store::Store;
use tokio::time::Instant;

/// Where the journal notes how far this node has seen it.
pub(crate) const DIR: &str = "etcd";
/// How long a command or a new node waits for etcd to answer.
const FIND_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The configuration of the journal of the node in this directory.
pub(crate) fn config(
    settings: &EtcdSettings,
    dir: &Path,
    identity: &Identity,
    start: Start,
) -> Result<Config, StartError> {
    // There are no votes that a node could forget, so it never needs another life.
    let member = Member { node: identity.journal_node(), life: 0 };
    let config =
        Config::new(settings.connection()?, dir.join(DIR), member, identity.cluster_id.as_u128());
    Ok(Config { start, lock_ttl: settings.lock_ttl(), ..config })
}

/// Opens the journal of a node. It waits for etcd, which may start later than the node.
pub(crate) async fn open(
    settings: &EtcdSettings,
    dir: &Path,
    identity: &Identity,
    sync_observer: SyncObserver,
) -> Result<Etcd, StartError> {
    let mut is_logged = false;
    loop {
        let start = if identity.joined { Start::Join } else { Start::Create };
        let config = config(settings, dir, identity, start)?;
        match Etcd::open(Config { sync_observer: sync_observer.clone(), ..config }).await {
            Err(error) if error.is_temporary() => {
                if !std::mem::replace(&mut is_logged, true) {
                    tracing::warn!(%error, "the node waits for etcd");
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            opened => return opened.map_err(unusable),
        }
    }
}

/// The journal under the prefix, if there is one.
pub(crate) async fn find(connection: &Connection) -> Result<Option<Found>, StartError> {
    patiently(|| journal_etcd::find(connection)).await
}

/// Repeats a call for a few seconds while etcd is unreachable.
pub(crate) async fn patiently<T, F: Future<Output = Result<T, journal_etcd::Error>>>(
    call: impl Fn() -> F,
) -> Result<T, StartError> {
    let until = Instant::now() + FIND_TIMEOUT;
    loop {
        match call().await {
            Err(error) if error.is_temporary() && Instant::now() < until => {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            answer => return answer.map_err(unusable),
        }
    }
}

/// Checks etcd before a node gets an identity or uses up a join token, so that a mistake in the
/// flags leaves nothing behind. `joins` is the cluster that the node is about to join.
pub(crate) async fn check_new_node(
    settings: &EtcdSettings,
    joins: Option<u128>,
) -> Result<(), StartError> {
    let found = find(&settings.connection()?).await?.map(|found| found.cluster);
    let address = &settings.address;
    let (why, hint) = match (found, joins) {
        _ if found == joins => return Ok(()),
        (Some(cluster), None) => (
            format!("`{address}` has the journal of cluster {}", uuid::Uuid::from_u128(cluster)),
            "choose another prefix for a new cluster, or `windlass join` this one; if all its control nodes are lost, `windlass cluster recover --journal` continues it",
        ),
        _ => (
            format!("the journal of the cluster to join is not at `{address}`"),
            "`windlass cluster status` there shows the address if the cluster uses etcd; otherwise join without `--journal`",
        ),
    };
    Err(StartError::OtherJournal { why, hint })
}
