//! Writes a snapshot from a view of the state and the item lists.

use std::collections::BTreeMap;
use std::io::Read;

use blobs::{Fault, hex};
use machine::State;
use machine::snapshot::UnsuccessfulLookup;
use model::{Items, ItemsKind};

use super::format::{self, End, Head, Kind, MAGIC, PART_MAX};

/// Writing has stopped because the receiver is gone or a list could not be read to its end.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Aborted;

/// Receives the snapshot in chunks of any size.
pub(crate) type Sink<'a> = &'a mut dyn FnMut(Vec<u8>) -> Result<(), Aborted>;

/// Opens a list after verifying its hash.
pub(crate) type OpenList<'a> = &'a dyn Fn(Items) -> Result<Box<dyn Read>, Fault>;

/// Writes a snapshot. Blocks.
pub(crate) fn write(
    head: &Head,
    state: &State,
    unsuccessful: UnsuccessfulLookup<'_>,
    lists: OpenList<'_>,
    sink: Sink<'_>,
) -> Result<(), Aborted> {
    sink(MAGIC.to_vec())?;
    let mut parts = Parts { sink, number: 0, seed: 0 };
    parts.seed =
        parts.put(Kind::Head, &serde_json::to_vec(head).expect("a head can be serialized"))?;
    for piece in machine::snapshot::encode_with_unsuccessful(state, unsuccessful) {
        for piece in piece.chunks(PART_MAX) {
            parts.put(Kind::State, piece)?;
        }
    }
    let mut end = End::default();
    for (blob, kind) in referenced_lists(state) {
        match parts.list(lists, Items { blob_sha256: blob, kind })? {
            Ok(()) => end.lists += 1,
            Err(fault) => {
                let list = hex(&blob);
                tracing::error!(%list, %fault, "a list of items that a run names is not in the snapshot");
                end.missing.push(list);
            }
        }
    }
    parts.put(Kind::End, &serde_json::to_vec(&end).expect("an end can be serialized"))?;
    Ok(())
}

/// The lists that live runs and registered jobs need.
pub(super) fn referenced_lists(state: &State) -> BTreeMap<[u8; 32], ItemsKind> {
    state.uploads().into_iter().map(|items| (items.blob_sha256, items.kind)).collect()
}

struct Parts<'a> {
    sink: Sink<'a>,
    number: u64,
    seed: u32,
}

impl Parts<'_> {
    /// Writes a part and returns its checksum.
    fn put(&mut self, kind: Kind, body: &[u8]) -> Result<u32, Aborted> {
        let (bytes, crc) = format::part(kind, self.number, body, self.seed);
        self.number += 1;
        (self.sink)(bytes)?;
        Ok(crc)
    }

    fn list(&mut self, lists: OpenList<'_>, items: Items) -> Result<Result<(), Fault>, Aborted> {
        let mut bytes = match lists(items) {
            Ok(bytes) => bytes,
            Err(fault) => return Ok(Err(fault)),
        };
        self.put(Kind::List, &items.blob_sha256)?;
        let mut piece = vec![0; PART_MAX];
        loop {
            let count = match bytes.read(&mut piece) {
                Ok(0) => return Ok(Ok(())),
                Ok(count) => count,
                Err(error) => {
                    // Part of the list has been written already, so the snapshot ends here.
                    tracing::error!(list = %hex(&items.blob_sha256), %error, "a list cannot be read on");
                    return Err(Aborted);
                }
            };
            self.put(Kind::Bytes, &piece[..count])?;
        }
    }
}
