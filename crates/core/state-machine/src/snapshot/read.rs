//! Splits a snapshot, read in chunks of any size, into items.

use model::level;
use prost::Message;
use proto::record::{SnapshotItem, snapshot_item::Kind};

use super::SnapshotError;
use super::builder::{StateBuilder, UnsuccessfulByTask};
use crate::state::State;

/// The maximum size of an item, in bytes. A job with its environment is far smaller.
const ITEM_BYTES_MAX: usize = 64 << 20;
/// The maximum size of a length prefix, in bytes.
const LENGTH_BYTES_MAX: usize = 10;

/// An item and the remaining bytes.
type Split<'a> = (&'a [u8], &'a [u8]);

/// Reads a snapshot chunk by chunk.
#[derive(Debug, Default)]
pub struct Reader {
    /// The bytes of an incomplete item.
    rest: Vec<u8>,
    items: u64,
    ended: bool,
    builder: StateBuilder,
}

impl Reader {
    /// Creates a reader.
    pub fn new() -> Reader {
        Reader::default()
    }

    /// Reads the next chunk.
    pub fn push(&mut self, chunk: &[u8]) -> Result<(), SnapshotError> {
        self.rest.extend_from_slice(chunk);
        let rest = std::mem::take(&mut self.rest);
        let mut left = &rest[..];
        while let Some((item, following)) = self.split(left)? {
            self.read_item(item)?;
            left = following;
        }
        self.rest = left.to_vec();
        Ok(())
    }

    /// Returns the state after the last chunk.
    pub fn finish(self) -> Result<State, SnapshotError> {
        self.finish_with_unsuccessful().map(|(state, _)| state)
    }

    /// Like [`Reader::finish`], with the history data in the snapshot.
    pub fn finish_with_unsuccessful(self) -> Result<(State, UnsuccessfulByTask), SnapshotError> {
        if !self.ended || !self.rest.is_empty() {
            return Err(SnapshotError::Truncated { item: self.items });
        }
        let items = self.items;
        self.builder.finish().map_err(|why| malformed(items, why))
    }

    /// Splits off the first item; `None` if it is incomplete.
    fn split<'a>(&self, bytes: &'a [u8]) -> Result<Option<Split<'a>>, SnapshotError> {
        let mut following = bytes;
        let length = match prost::decode_length_delimiter(&mut following) {
            Ok(length) => length,
            Err(_) if bytes.len() < LENGTH_BYTES_MAX => return Ok(None),
            Err(error) => return Err(malformed(self.items, error.to_string())),
        };
        if length > ITEM_BYTES_MAX {
            return Err(malformed(self.items, format!("it claims {length} bytes")));
        }
        Ok(following.split_at_checked(length))
    }

    fn read_item(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        let item = self.items;
        let fault = |why: String| malformed(item, why);
        if self.ended {
            return Err(fault("it follows the end of the snapshot".to_owned()));
        }
        let kind = SnapshotItem::decode(bytes).map_err(|error| fault(error.to_string()))?.kind;
        match kind {
            Some(Kind::Header(header)) if header.level > level::HIGHEST => {
                return Err(SnapshotError::TooNew { level: header.level });
            }
            Some(Kind::End(end)) if end.items == self.items => self.ended = true,
            Some(kind) => self.builder.add(kind, item == 0).map_err(fault)?,
            None => return Err(fault("its kind is unknown".to_owned())),
        }
        self.items += 1;
        Ok(())
    }
}

fn malformed(item: u64, why: String) -> SnapshotError {
    SnapshotError::Malformed { item, why }
}
