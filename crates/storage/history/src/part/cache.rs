//! The decoded blocks that a part keeps in memory.
//!
//! It keeps two of each table. With only one, a page of a list that crosses the border between two blocks would have
//! both decoded again for each request.

use std::any::Any;
use std::sync::Arc;

use crate::block::Kind;

/// The rows of a block, whose type depends on its table.
type Rows = Arc<dyn Any + Send + Sync>;

/// For each kind, the offsets and rows of the two blocks that were cached last, the latest first.
#[derive(Debug, Default)]
pub(super) struct BlockCache([[Option<(u64, Rows)>; 2]; Kind::Index as usize]);

impl BlockCache {
    pub(super) fn get(&self, kind: Kind, offset: u64) -> Option<Rows> {
        let mut blocks = self.0[kind as usize].iter().flatten();
        blocks.find(|(cached, _)| *cached == offset).map(|(_, rows)| rows.clone())
    }

    pub(super) fn insert(&mut self, kind: Kind, offset: u64, rows: Rows) {
        // Another thread may have decoded the same block meanwhile.
        if self.get(kind, offset).is_none() {
            let [latest, older] = &mut self.0[kind as usize];
            *older = latest.replace((offset, rows));
        }
    }

    /// Frees all but the latest block of run heads.
    pub(super) fn forget_neighbors(&mut self) {
        let heads = self.0[Kind::Heads as usize][0].take();
        *self = BlockCache::default();
        self.0[Kind::Heads as usize][0] = heads;
    }
}
