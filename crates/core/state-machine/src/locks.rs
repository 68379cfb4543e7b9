//! Locks: limits on how many attempts in the whole cluster use something at once.
//!
//! An attempt holds its locks from its placement until its end is committed, so also while its node
//! does not answer.

use std::sync::Arc;

use imbl::OrdMap;
use model::Counted;

/// The sizes of locks, and how much of each is held.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Locks {
    /// Those that differ from 1.
    sizes: OrdMap<Arc<str>, u64>,
    held: OrdMap<Arc<str>, u64>,
}

impl Locks {
    /// The maximum number of locks whose size is set.
    pub const SIZES_MAX: usize = 10_000;

    /// The size of a lock; 1 unless another is set.
    pub fn size(&self, name: &str) -> u64 {
        self.sizes.get(name).copied().unwrap_or(1)
    }

    /// How much of a lock is held. It exceeds the size if that was reduced meanwhile.
    pub fn held(&self, name: &str) -> u64 {
        self.held.get(name).copied().unwrap_or(0)
    }

    /// How much of a lock is not held.
    pub fn free(&self, name: &str) -> u64 {
        self.size(name).saturating_sub(self.held(name))
    }

    /// How many more elements that each want these locks can get them.
    pub fn fit_count(&self, wants: &Counted) -> u64 {
        wants.iter().map(|(name, amount)| self.free(name) / amount).min().unwrap_or(u64::MAX)
    }

    /// The same locks, with nothing held.
    pub fn unheld(&self) -> Locks {
        Locks { sizes: self.sizes.clone(), held: OrdMap::new() }
    }

    /// The locks whose size is set, by name.
    pub fn sizes(&self) -> impl ExactSizeIterator<Item = (&str, u64)> {
        self.sizes.iter().map(|(name, size)| (&**name, *size))
    }

    /// The locks that are held, by name.
    pub fn all_held(&self) -> impl Iterator<Item = (&str, u64)> {
        self.held.iter().map(|(name, held)| (&**name, *held))
    }

    /// Takes the locks of this many elements. The planner does so on its own copy.
    pub fn take(&mut self, wants: &Counted, elements: u64) {
        if elements == 0 {
            return;
        }
        for (name, amount) in wants.iter() {
            let held = self.held.entry(name.into()).or_default();
            *held = held.saturating_add(amount.saturating_mul(elements));
        }
    }

    /// Gives back the locks of one element.
    pub fn release(&mut self, wants: &Counted) {
        for (name, amount) in wants.iter() {
            match self.held.get_mut(name) {
                Some(held) if *held > amount => *held -= amount,
                _ => _ = self.held.remove(name),
            }
        }
    }

    pub(crate) fn set_size(&mut self, name: &str, size: u64) {
        match size {
            1 => _ = self.sizes.remove(name),
            _ => _ = self.sizes.insert(name.into(), size),
        }
    }
}
