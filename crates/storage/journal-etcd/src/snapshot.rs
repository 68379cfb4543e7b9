//! Snapshots in etcd: written and read in parts, and complete once the key `snapshots` names them.
//!
//! Every attempt has an id of its own, and its writes compare that it is still the last one begun. So a request
//! that arrives late can neither add to another snapshot nor delete a part of it.

use std::collections::VecDeque;
use std::io::{self, Write};

use bytes::{Buf, Bytes};
use etcd_api::etcdserverpb::{Compare, RequestOp};
use journal::{Index, LeaderId, Snapshot, SnapshotReader};
use tokio::sync::mpsc;

use crate::client::{Client, Failure};
use crate::error::Error;
use crate::format::{self, Entry, Snapshots, StoredSnapshot};
use crate::keys::{self, PART_BYTES, delete_all, get, put};
use crate::shared::Shared;

/// Stores a snapshot as `leader`, and deletes what the one before it covers.
pub(crate) async fn compact(
    shared: &Shared,
    leader: LeaderId,
    upto: Index,
    content: Snapshot,
) -> Result<(), Error> {
    let client = &shared.client;
    let keys = &shared.client.keys;
    let [last] = client.read([get(keys.entry(upto))]).await?;
    let last = Entry::decode(last.first().ok_or(Error::Overtaken)?)?;
    let leads = keys::has(keys.lock(), Some(format::lock(leader)));
    let mut upload = Upload::begin(client, leads).await?;
    let older = upload.snapshots.newest;
    if older.is_some_and(|older| older.index >= upto) {
        return Err(Error::Overtaken);
    }
    let newest = upload.send(content, upto, last.leader, last.bytes).await?;
    let deletions = older.map(|older| deletions(client, &older)).unwrap_or_default();
    upload.finish(newest, older, deletions).await?;
    let mut known = shared.known();
    known.note_snapshot(Some(newest));
    known.trim(older.map_or(0, |older| older.index));
    Ok(())
}

/// Deletes the entries that a snapshot covers, and the snapshots before it.
pub(crate) fn deletions(client: &Client, kept: &StoredSnapshot) -> Vec<RequestOp> {
    let keys = &client.keys;
    let covered = 0..kept.index + 1;
    [keys.entries(covered.clone()), keys.records(covered), keys.states(0..kept.id)]
        .map(delete_all)
        .into()
}

/// A snapshot that is being written.
pub(crate) struct Upload<'a> {
    client: &'a Client,
    /// What allows this process to write.
    permission: Compare,
    snapshots: Snapshots,
}

impl<'a> Upload<'a> {
    /// Takes the next id, and deletes what failed attempts have left.
    pub(crate) async fn begin(client: &'a Client, permission: Compare) -> Result<Self, Error> {
        let keys = &client.keys;
        let [found] = client.read([get(keys.snapshots())]).await?;
        let before: Snapshots = format::decode(&found)?.unwrap_or_default();
        let snapshots = Snapshots { begun: before.begun + 1, ..before };
        let unfinished = before.newest.map_or(0, |newest| newest.id + 1)..snapshots.begun + 1;
        let upload = Upload { client, permission, snapshots };
        let before = found.first().map(|found| found.value.clone());
        upload.replace(before, &snapshots, vec![delete_all(keys.states(unfinished))]).await?;
        Ok(upload)
    }

    /// Encodes the content on a thread, and writes its parts meanwhile.
    pub(crate) async fn send(
        &mut self,
        content: Snapshot,
        index: Index,
        leader: LeaderId,
        log_bytes: u64,
    ) -> Result<StoredSnapshot, Error> {
        let (sender, mut parts) = mpsc::channel(1);
        let encoder = tokio::task::spawn_blocking(move || {
            let mut writer = PartWriter { part: Vec::new(), sender };
            content(&mut writer).and_then(|()| writer.send())
        });
        let mut stored = StoredSnapshot {
            id: self.snapshots.begun,
            index,
            leader: leader.into(),
            log_bytes,
            parts: 0,
            checksum: 0,
        };
        while let Some(part) = parts.recv().await {
            stored.checksum = crc32c::crc32c_append(stored.checksum, &part);
            self.put_parts(part, &mut stored).await?;
        }
        let encoded = encoder.await.unwrap_or_else(|error| Err(error.into()));
        encoded.map(|()| stored).map_err(|error| Error::Content { fault: error.to_string() })
    }

    /// Writes these bytes as one part, or as several if etcd accepts less.
    async fn put_parts(&self, mut rest: Bytes, stored: &mut StoredSnapshot) -> Result<(), Error> {
        while !rest.is_empty() {
            let bytes = rest.len().min(self.client.write_bytes_max());
            let part =
                put(self.client.keys.state_part(stored.id, stored.parts), rest.slice(..bytes));
            let conditions = self.conditions(Some(format::encode(&self.snapshots)));
            match self.client.write(conditions, vec![part]).await {
                Ok(true) => {
                    rest.advance(bytes);
                    stored.parts += 1;
                }
                Ok(false) => return Err(Error::Overtaken),
                Err(Failure::TooLarge) => self.client.write_less_than(bytes)?,
                Err(failure) => return Err(failure.into()),
            }
        }
        Ok(())
    }

    /// Makes the snapshot the newest, together with other changes.
    pub(crate) async fn finish(
        self,
        newest: StoredSnapshot,
        older: Option<StoredSnapshot>,
        changes: Vec<RequestOp>,
    ) -> Result<(), Error> {
        let after = Snapshots { newest: Some(newest), older, ..self.snapshots };
        self.replace(Some(format::encode(&self.snapshots)), &after, changes).await
    }

    async fn replace(
        &self,
        before: Option<Bytes>,
        after: &Snapshots,
        mut changes: Vec<RequestOp>,
    ) -> Result<(), Error> {
        let key = self.client.keys.snapshots();
        changes.push(put(key.clone(), format::encode(after)));
        if self.client.write(self.conditions(before), changes).await? {
            return Ok(());
        }

        // The write may have succeeded at an endpoint that did not answer.
        let [found] = self.client.read([get(key)]).await?;
        if format::decode(&found)? != Some(*after) {
            return Err(Error::Overtaken);
        }
        Ok(())
    }

    fn conditions(&self, snapshots: Option<Bytes>) -> Vec<Compare> {
        vec![self.permission.clone(), keys::has(self.client.keys.snapshots(), snapshots)]
    }
}

/// Cuts what is written into parts.
struct PartWriter {
    part: Vec<u8>,
    sender: mpsc::Sender<Bytes>,
}

impl PartWriter {
    fn send(&mut self) -> io::Result<()> {
        let part = std::mem::take(&mut self.part).into();
        self.sender.blocking_send(part).map_err(|_| io::Error::other("the upload has ended"))
    }
}

impl Write for PartWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.part.len() == PART_BYTES {
            self.send()?;
        }
        let taken = bytes.len().min(PART_BYTES - self.part.len());
        self.part.extend_from_slice(&bytes[..taken]);
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads a snapshot; `None` if a part is missing or damaged.
///
/// All of it is fetched first: a reader that fails halfway, because etcd does, would stop the node.
pub(crate) async fn download(
    client: &Client,
    stored: &StoredSnapshot,
) -> Result<Option<SnapshotReader>, Error> {
    let mut parts = VecDeque::new();
    let mut checksum = 0;
    for number in 0..stored.parts {
        let [mut found] = client.read([get(client.keys.state_part(stored.id, number))]).await?;
        let Some(part) = found.pop() else { return Ok(None) };
        checksum = crc32c::crc32c_append(checksum, &part.value);
        parts.push_back(part.value);
    }
    Ok((checksum == stored.checksum).then(|| SnapshotReader::new(PartReader(parts))))
}

/// Reads parts one after the other, and frees each when it has been read.
struct PartReader(VecDeque<Bytes>);

impl io::Read for PartReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.0.pop_front_if(|part| part.is_empty()).is_some() {}
        self.0.front_mut().map_or(Ok(0), |part| part.reader().read(out))
    }
}
