//! Collections that are empty most of the time.

use std::collections::VecDeque;
use std::fmt;
use std::ops::{Deref, DerefMut};

/// A queue that takes one word while it is empty, instead of four. A schedule has several of them, and
/// there may be a million idle schedules.
#[derive(Clone)]
#[allow(clippy::box_collection, reason = "the box is what makes it small")]
pub struct Sparse<T>(Option<Box<VecDeque<T>>>);

impl<T> Sparse<T> {
    /// Frees its memory if it has become empty.
    pub(crate) fn shrink(&mut self) {
        self.0.take_if(|queue| queue.is_empty());
    }

    /// Removes all items and returns them.
    pub(crate) fn take(&mut self) -> VecDeque<T> {
        self.0.take().map(|queue| *queue).unwrap_or_default()
    }
}

impl<T> Default for Sparse<T> {
    fn default() -> Sparse<T> {
        Sparse(None)
    }
}

impl<T: 'static> Deref for Sparse<T> {
    type Target = VecDeque<T>;

    fn deref(&self) -> &VecDeque<T> {
        self.0.as_deref().unwrap_or(const { &VecDeque::new() })
    }
}

impl<T: 'static> DerefMut for Sparse<T> {
    fn deref_mut(&mut self) -> &mut VecDeque<T> {
        self.0.get_or_insert_default()
    }
}

impl<T> FromIterator<T> for Sparse<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Sparse<T> {
        let queue = VecDeque::from_iter(items);
        Sparse((!queue.is_empty()).then(|| Box::new(queue)))
    }
}

impl<T: fmt::Debug + 'static> fmt::Debug for Sparse<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

impl<T: PartialEq + 'static> PartialEq for Sparse<T> {
    fn eq(&self, other: &Sparse<T>) -> bool {
        **self == **other
    }
}

impl<T: Eq + 'static> Eq for Sparse<T> {}
