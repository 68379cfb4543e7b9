//! The first attempt of each shape, in overall order, searchable by the free resources.
//!
//! The attempts are stored in rows of a few dozen. Each row knows the minimum that any of its
//! attempts needs, so that a row in which nothing fits is skipped at once. A thousand shapes take
//! only a few dozen rows. A tree would need fewer steps but more time.

use super::QueueKey;
use crate::resources::Resources;

/// The size at which a row is split in two.
const ROW_MAX: usize = 64;

/// The first attempt of every shape.
#[derive(Debug, Default)]
pub(super) struct Heads {
    /// The rows in order; none is empty.
    rows: Vec<Row>,
}

#[derive(Debug)]
struct Row {
    heads: Vec<(QueueKey, Resources)>,
    least: Resources,
}

impl Heads {
    /// The first attempt in overall order.
    pub(super) fn first(&self) -> Option<QueueKey> {
        self.rows.first()?.heads.first().map(|(key, _)| *key)
    }

    /// The first attempt that fits into `free`.
    pub(super) fn first_within(&self, free: Resources) -> Option<(QueueKey, Resources)> {
        let within = |wants: Resources| free.has_room(Resources::default(), wants);
        let rows = self.rows.iter().filter(|row| within(row.least));
        rows.flat_map(|row| &row.heads).find(|(_, wants)| within(*wants)).copied()
    }

    pub(super) fn insert(&mut self, key: QueueKey, wants: Resources) {
        let at = self.row_of(key);
        let Some(row) = self.rows.get_mut(at) else {
            return self.rows.push(Row::new(vec![(key, wants)]));
        };
        let inside = row.heads.partition_point(|(other, _)| *other < key);
        row.heads.insert(inside, (key, wants));
        row.least = least(row.least, wants);
        if row.heads.len() >= ROW_MAX {
            let rest = row.heads.split_off(ROW_MAX / 2);
            *row = Row::new(std::mem::take(&mut row.heads));
            self.rows.insert(at + 1, Row::new(rest));
        }
    }

    pub(super) fn remove(&mut self, key: QueueKey) {
        let at = self.row_of(key);
        let Some(row) = self.rows.get_mut(at) else { return };
        if let Ok(inside) = row.heads.binary_search_by_key(&key, |(other, _)| *other) {
            row.heads.remove(inside);
        }
        if row.heads.is_empty() {
            self.rows.remove(at);
        } else {
            *row = Row::new(std::mem::take(&mut row.heads));
        }
    }

    /// The row that contains this key or would contain it: the last one that begins at or before
    /// the key, or the first row.
    fn row_of(&self, key: QueueKey) -> usize {
        self.rows.partition_point(|row| row.heads[0].0 <= key).saturating_sub(1)
    }
}

impl Row {
    fn new(heads: Vec<(QueueKey, Resources)>) -> Row {
        let all = heads.iter().map(|(_, wants)| *wants);
        let least = all.reduce(least).unwrap_or_default();
        Row { heads, least }
    }
}

/// The minimum of each resource.
fn least(one: Resources, other: Resources) -> Resources {
    Resources {
        cpu_milli: one.cpu_milli.min(other.cpu_milli),
        memory_bytes: one.memory_bytes.min(other.memory_bytes),
    }
}
