//! The large trees that were read last.
//!
//! Whoever reads one file of a tree usually reads more, each with a request of its own. The list has to be checked and
//! decoded whole, which must not be repeated for each of them.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::chunk::Hash;
use crate::error::Error;
use crate::store::Store;
use crate::tree::{ENTRIES_MAX, StoredTree};

/// A smaller tree is read again, which costs about as much as one of its files.
const ENTRIES_MIN: usize = 100;
const TREES_MAX: usize = 16;

/// Decoded trees, which together have no more entries than one tree may have.
#[derive(Debug, Default)]
pub struct RecentTrees {
    /// The one that was needed last comes last.
    trees: Mutex<VecDeque<Arc<StoredTree>>>,
}

impl RecentTrees {
    /// The tree with this id. It calls `load` unless the tree is recent and `store` still has its list.
    pub fn get(
        &self,
        id: Hash,
        store: &Store,
        load: impl FnOnce() -> Result<StoredTree, Error>,
    ) -> Result<Arc<StoredTree>, Error> {
        let known = self.lock().iter().find(|stored| stored.id == id).cloned();
        let stored = match known {
            Some(stored) if stored.own_chunks.keys().all(|hash| store.touch(hash)) => stored,
            _ => Arc::new(load()?),
        };
        if stored.tree.entry_count() >= ENTRIES_MIN {
            self.remember(stored.clone());
        }
        Ok(stored)
    }

    /// Frees the memory of all.
    pub fn clear(&self) {
        self.lock().clear();
    }

    fn remember(&self, stored: Arc<StoredTree>) {
        let mut trees = self.lock();
        trees.retain(|other| other.id != stored.id);
        trees.push_back(stored);
        while trees.len() > TREES_MAX
            || trees.iter().map(|stored| stored.tree.entry_count()).sum::<usize>() > ENTRIES_MAX
        {
            trees.pop_front();
        }
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Arc<StoredTree>>> {
        self.trees.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::time::Duration;

    use super::*;
    use crate::{Entry, Sink, StoreLimits, Tree};

    #[test]
    fn a_large_tree_is_decoded_once_while_it_is_recent_and_stored() {
        let dir = tempfile::TempDir::new().unwrap();
        let keep = Duration::from_secs(60);
        let limits = StoreLimits { bytes_max: 1 << 30, reserve_bytes: 0, keep, is_durable: false };
        let store = Store::open(dir.path(), limits).unwrap();
        let put = |entries: usize| {
            let mut tree = Tree::default();
            (0..entries).for_each(|n| tree.insert(n.to_string().as_bytes(), Entry::Dir).unwrap());
            let stored = tree.store().unwrap();
            store.put(stored.own_chunks.into_values().collect()).unwrap();
            stored.id
        };
        let recent = RecentTrees::default();
        let loads = Cell::new(0);
        let get = |id| {
            let stored = recent.get(id, &store, || {
                loads.set(loads.get() + 1);
                StoredTree::load(id, |hash| store.read(hash))
            });
            stored.map(|stored| stored.tree.entry_count()).ok()
        };

        let id = put(1_000);
        assert!((0..100).all(|_| get(id) == Some(1_000)));
        assert_eq!(loads.take(), 1);

        for more in 0..TREES_MAX {
            get(put(ENTRIES_MIN + more));
        }
        loads.take();
        assert_eq!((get(id), loads.take()), (Some(1_000), 1), "the others have replaced it");

        std::fs::remove_file(store.path_of(&id)).unwrap();
        assert_eq!(get(id), None);
    }
}
