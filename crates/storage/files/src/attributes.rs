//! The times and modes of the entries of a tree.
//!
//! They differ between two checkouts of the same files, so they are not part of the tree and its hash.
//! They are the only file of another tree, which is stored, copied and removed like any.
//!
//! ```text
//! file    "windlass attributes" 1 | the hash of the tree | one row for each of its entries, in order
//! row     mode 2 | seconds since 1970 8 | nanoseconds 4
//! ```
//!
//! The highest bit of a mode says that a task has written the entry. Readers ignore bits that they do not know.

use std::collections::BTreeMap;

use bytes::{Buf, Bytes};

use crate::chunk::{self, CHUNK_BYTES, Hash};
use crate::error::Error;
use crate::tree::{Attributes, Entry, StoredTree, Tree};

const MAGIC: &[u8] = b"windlass attributes\x01";
const NAME: &[u8] = b"attributes";
const ROW_BYTES: usize = 14;
/// The mode of an entry that has no attributes, such as a directory above a destination.
const NO_MODE: u16 = u16::MAX;
const WRITTEN: u16 = 1 << 15;

impl StoredTree {
    /// The tree with the attributes of this one's entries, and the chunks of its file.
    pub fn store_attributes(&self) -> Result<(StoredTree, BTreeMap<Hash, Bytes>), Error> {
        let mut file = [MAGIC, &self.id].concat();
        for (_, _, attributes) in self.tree.entries_with_attributes() {
            let Attributes { mode, modified: (seconds, nanoseconds), is_written } = attributes
                .unwrap_or(Attributes { mode: NO_MODE, modified: (0, 0), is_written: false });
            let mode = if is_written { mode | WRITTEN } else { mode };
            file.extend(mode.to_le_bytes());
            file.extend(seconds.to_le_bytes());
            file.extend(nanoseconds.to_le_bytes());
        }
        let parts: Vec<_> = file
            .chunks(CHUNK_BYTES)
            .map(|part| (chunk::hash(part), Bytes::copy_from_slice(part)))
            .collect();
        let chunks = parts.iter().map(|(hash, _)| *hash).collect();
        let mut tree = Tree::default();
        tree.insert(NAME, Entry::File { is_executable: false, bytes: file.len() as u64, chunks })?;
        Ok((tree.store()?, parts.into_iter().collect()))
    }

    /// Gives its entries the times and modes in the tree with this id. `read` returns a chunk whose
    /// hash it has checked. After an error, it is as it was.
    pub fn load_attributes(
        &mut self,
        id: Hash,
        mut read: impl FnMut(&Hash) -> Result<Bytes, Error>,
    ) -> Result<(), Error> {
        let foreign = || Error::Invalid("its `attributes` are not those of its `tree`".to_owned());
        let head = [MAGIC, &self.id].concat();
        let rows_bytes = ROW_BYTES * self.tree.entries().count();
        let stored = StoredTree::load(id, &mut read)?.tree;
        if stored.entries().count() != 1 || stored.size().1 != (head.len() + rows_bytes) as u64 {
            return Err(foreign());
        }
        let parts = stored.chunks().map(|(hash, _)| read(&hash));
        let file = parts.collect::<Result<Vec<_>, _>>()?.concat();
        let rows = file.strip_prefix(&head[..]).filter(|rows| rows.len() == rows_bytes);
        self.tree.set_attributes(rows.ok_or_else(foreign)?.chunks(ROW_BYTES).map(|mut row| {
            let mode = row.get_u16_le();
            let seconds = row.get_i64_le();
            let attributes = Attributes::new(mode.into(), seconds, row.get_u32_le());
            (mode != NO_MODE)
                .then_some(Attributes { is_written: mode & WRITTEN != 0, ..attributes })
        }));
        Ok(())
    }
}
