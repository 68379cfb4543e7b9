//! Making a journal from a snapshot, in an empty prefix or in place of a former incarnation.
//!
//! The former journal is closed first, and stays readable until one transaction replaces it. So a restore that
//! was interrupted can be run again.

use journal::{Index, LeaderId, Snapshot};

use crate::client::Client;
use crate::config::Connection;
use crate::driver::Look;
use crate::error::Error;
use crate::format::{self, Condition, Head};
use crate::keys::{self, delete, delete_all, get, put};
use crate::snapshot::{self, Upload};

/// The journal under a prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Found {
    /// The id of its cluster.
    pub cluster: u128,
    /// Its incarnation.
    pub incarnation: u64,
    /// Its last entry.
    pub index: Index,
    /// Somebody holds its lock.
    pub is_led: bool,
    /// Nothing is appended any more, because it has lost entries or was retired.
    pub has_ended: bool,
}

/// The journal that a restore makes.
#[derive(Debug, Clone, Copy)]
pub struct Restore {
    /// The id of the cluster.
    pub cluster: u128,
    /// It must be higher than that of a journal which is replaced.
    pub incarnation: u64,
    /// The index of the snapshot. The first entry is the one after it.
    pub upto: Index,
    /// The first leader has a higher term.
    pub term: u64,
    /// Replace a journal of the same cluster.
    pub replace: bool,
}

/// Looks for a journal, and changes nothing.
pub async fn find(connection: &Connection) -> Result<Option<Found>, Error> {
    let client = Client::new(connection)?;
    let Look { head, lock, .. } = Look::take(&client, &Head::new(0, 1)).await?;
    let head = head.filter(|head| head.condition != Condition::Creating);
    Ok(head.map(|Head { cluster, incarnation, index, condition, .. }| Found {
        cluster,
        incarnation,
        index,
        is_led: lock.is_some(),
        has_ended: condition == Condition::LostEntries,
    }))
}

/// Makes a journal that begins with this snapshot. Nodes that follow the one it replaces stop.
pub async fn restore(
    connection: &Connection,
    restore: Restore,
    content: Snapshot,
) -> Result<(), Error> {
    let client = Client::new(connection)?;
    let keys = &client.keys;
    let closed = close(&client, &restore).await?;
    let is_closed = keys::has(keys.head(), Some(format::encode(&closed)));
    let mut upload = Upload::begin(&client, is_closed).await?;
    let leader = LeaderId { term: restore.term, node: 0 };
    let snapshot = upload.send(content, restore.upto, leader, 0).await?;
    let mut head = Head::new(restore.cluster, restore.incarnation);
    head.term = restore.term;
    head.index = restore.upto;
    let mut changes = snapshot::deletions(&client, &snapshot);
    let later = restore.upto + 1..Index::MAX;
    changes.extend([keys.entries(later.clone()), keys.records(later)].map(delete_all));
    changes.push(put(keys.head(), format::encode(&head)));
    upload.finish(snapshot, None, changes).await
}

/// Closes the journal of a cluster that goes on elsewhere in `incarnation`: its nodes stop, and none starts on it.
/// Returns `false` if the prefix has no earlier incarnation of that cluster, and nothing was changed.
pub async fn retire(
    connection: &Connection,
    cluster: u128,
    incarnation: u64,
) -> Result<bool, Error> {
    let client = Client::new(connection)?;
    loop {
        let Some(head) = Look::take(&client, &Head::new(cluster, 1)).await?.head else {
            return Ok(false);
        };
        let mut closed = head.with(Condition::LostEntries);
        closed.incarnation = incarnation;
        if head.cluster != cluster || head.incarnation >= incarnation {
            return Ok(head.cluster == cluster && head == closed);
        }
        let keys = &client.keys;
        let unchanged = keys::has(keys.head(), Some(format::encode(&head)));
        // Without its lock, a leader stops moving the head.
        client.write(Vec::new(), vec![delete(keys.lock())]).await?;
        let changes = vec![put(keys.head(), format::encode(&closed)), delete(keys.lock())];
        client.write(vec![unchanged], changes).await?;
    }
}

/// Ends all appends, and returns the head that says so.
async fn close(client: &Client, restore: &Restore) -> Result<Head, Error> {
    let keys = &client.keys;
    let address = client.address().clone();
    // This passes over a member that has come back empty.
    Look::take(client, &Head::new(restore.cluster, 1)).await?;
    let [found] = client.read([get(keys.head())]).await?;
    let mut closed = Head::new(restore.cluster, restore.incarnation).with(Condition::Creating);
    match Head::read(&found)? {
        None => {}
        Some(Head { cluster, .. }) if cluster != restore.cluster => {
            return Err(Error::OtherCluster { address, cluster });
        }
        Some(head) if head.condition == Condition::Creating => {}
        Some(_) if !restore.replace => return Err(Error::Exists { address }),
        Some(Head { incarnation, .. }) if incarnation >= restore.incarnation => {
            return Err(Error::Incarnation { address, incarnation });
        }
        Some(head) => closed = head.with(Condition::Replacing),
    }
    let unchanged = keys::has(keys.head(), found.first().map(|found| found.value.clone()));
    let changes = vec![put(keys.head(), format::encode(&closed)), delete(keys.lock())];
    client.write(vec![unchanged], changes).await?.then_some(closed).ok_or(Error::Overtaken)
}
