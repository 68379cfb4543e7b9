//! The tasks of a run, in a list that is cheap to copy however long it is.
//!
//! Each batch copies the runs that it changes, because readers keep the earlier state.

use std::ops::{Index, IndexMut};
use std::sync::Arc;

use imbl::Vector;

/// Up to this many are copied one by one, which takes less memory than a persistent vector.
const FEW_MAX: usize = 8;

/// A list of tasks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tasks<T>(Store<T>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Store<T> {
    Few(Vec<T>),
    Many(Box<Vector<Arc<T>>>),
}

impl<T: Clone> Tasks<T> {
    /// A task for each key. Neighbours with the same key share their memory until they change.
    pub(crate) fn new<K: PartialEq>(
        keys: impl ExactSizeIterator<Item = K>,
        make: impl Fn(&K) -> T,
    ) -> Tasks<T> {
        if keys.len() <= FEW_MAX {
            return Tasks(Store::Few(keys.map(|key| make(&key)).collect()));
        }
        let mut last: Option<(K, Arc<T>)> = None;
        let shared = keys.map(|key| {
            let same = last.take().filter(|(other, _)| *other == key).map(|(_, task)| task);
            let task = same.unwrap_or_else(|| Arc::new(make(&key)));
            last.insert((key, task)).1.clone()
        });
        Tasks(Store::Many(Box::new(shared.collect())))
    }

    /// The number of tasks.
    #[expect(clippy::len_without_is_empty, reason = "a run has at least one task")]
    pub fn len(&self) -> usize {
        match &self.0 {
            Store::Few(tasks) => tasks.len(),
            Store::Many(tasks) => tasks.len(),
        }
    }

    /// The task at a position.
    pub fn get(&self, position: usize) -> Option<&T> {
        (position < self.len()).then(|| &self[position])
    }

    /// All tasks, in order.
    pub fn iter(&self) -> impl Iterator<Item = &T> + Clone {
        let (few, many) = match &self.0 {
            Store::Few(tasks) => (&tasks[..], None),
            Store::Many(tasks) => (&[][..], Some(tasks.iter())),
        };
        few.iter().chain(many.into_iter().flatten().map(Arc::as_ref))
    }
}

impl<T> Index<usize> for Tasks<T> {
    type Output = T;

    fn index(&self, position: usize) -> &T {
        match &self.0 {
            Store::Few(tasks) => &tasks[position],
            Store::Many(tasks) => &tasks[position],
        }
    }
}

impl<T: Clone> IndexMut<usize> for Tasks<T> {
    fn index_mut(&mut self, position: usize) -> &mut T {
        match &mut self.0 {
            Store::Few(tasks) => &mut tasks[position],
            Store::Many(tasks) => Arc::make_mut(&mut tasks[position]),
        }
    }
}
