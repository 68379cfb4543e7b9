//! Finds the tasks of a job by name.
//!
//! This is a hash table whose buckets are sorted, so that names that were chosen to collide cost a
//! logarithm, not a walk through all of them.

use crate::ids::TaskPosition;
use crate::job::TaskSpec;

/// The hash of a name, and its task.
type Entry = (u32, TaskPosition);

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Names {
    /// All tasks, ordered by the hash of their name, then by name, then by position.
    all: Vec<Entry>,
    /// Where each bucket begins in `all`, and where the last one ends. There is one for each task.
    starts: Vec<u32>,
    /// The names by position, without gaps. In the tasks, each would be two cache misses away.
    text: Vec<u8>,
    /// Where each name begins in `text`, and where the last one ends.
    offsets: Vec<usize>,
}

impl Names {
    pub(crate) fn new(tasks: &[TaskSpec]) -> Names {
        let (mut text, mut offsets) = (Vec::new(), Vec::with_capacity(tasks.len() + 1));
        let mut all = Vec::with_capacity(tasks.len());
        for (task, position) in tasks.iter().zip(0..) {
            offsets.push(text.len());
            text.extend_from_slice(task.name.as_bytes());
            all.push((hash(&task.name), position));
        }
        offsets.push(text.len());
        text.shrink_to_fit();
        all.sort_unstable_by_key(|(hash, position)| u64::from(*hash) << 32 | u64::from(*position));
        for same_hash in all.chunk_by_mut(|a, b| a.0 == b.0) {
            same_hash.sort_by_key(|(_, position)| &tasks[*position as usize].name);
        }
        let mut starts = vec![0; all.len() + 1];
        all.iter().for_each(|(hash, _)| starts[bucket(*hash, all.len()) + 1] += 1);
        (1..starts.len()).for_each(|at| starts[at] += starts[at - 1]);
        Names { all, starts, text, offsets }
    }

    /// The position of the first task with this name.
    pub(crate) fn position(&self, name: &str) -> Option<TaskPosition> {
        let wanted = hash(name);
        self.search(self.bucket(wanted), wanted, name)
    }

    /// [`Names::position`] for each of a few hundred names.
    ///
    /// Each step is done for all names before the next, so that the processor waits for their
    /// cache misses at the same time.
    pub(crate) fn positions(&self, names: &[&str]) -> Vec<Option<TaskPosition>> {
        let hashes: Vec<_> = names.iter().map(|name| hash(name)).collect();
        let buckets: Vec<_> = hashes.iter().map(|hash| self.bucket(*hash)).collect();
        let firsts: Vec<_> = buckets.iter().map(|bucket| bucket.first().copied()).collect();
        let position = |at: usize| match firsts[at]? {
            (hash, first) if hash == hashes[at] && self.name(first) == names[at].as_bytes() => {
                Some(first)
            }
            _ => self.search(buckets[at], hashes[at], names[at]),
        };
        (0..names.len()).map(position).collect()
    }

    fn bucket(&self, hash: u32) -> &[Entry] {
        let at = bucket(hash, self.all.len());
        let end = self.starts.get(at + 1).copied().unwrap_or_default();
        &self.all[self.starts[at] as usize..end as usize]
    }

    fn search(&self, bucket: &[Entry], wanted: u32, name: &str) -> Option<TaskPosition> {
        let order = |(hash, position): &Entry| {
            hash.cmp(&wanted).then_with(|| self.name(*position).cmp(name.as_bytes()))
        };
        let first = bucket.get(bucket.partition_point(|task| order(task).is_lt()))?;
        order(first).is_eq().then_some(first.1)
    }

    /// The tasks that have the name of an earlier one.
    pub(crate) fn repeated(&self) -> impl Iterator<Item = TaskPosition> {
        let pairs = self.all.iter().zip(self.all.iter().skip(1));
        pairs.filter(|(a, b)| a.0 == b.0 && self.name(a.1) == self.name(b.1)).map(|(_, b)| b.1)
    }

    fn name(&self, position: TaskPosition) -> &[u8] {
        &self.text[self.offsets[position as usize]..self.offsets[position as usize + 1]]
    }
}

/// Which of `count` buckets a hash is in. A larger hash is never in an earlier one.
fn bucket(hash: u32, count: usize) -> usize {
    ((u64::from(hash) * count as u64) >> 32) as usize
}

/// FNV-1a, and a multiplication that carries the last byte into the high bits.
fn hash(name: &str) -> u32 {
    let step = |hash: u32, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    name.bytes().fold(0x811c_9dc5, step).wrapping_mul(0x9e37_79b1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_with_the_same_hash_are_told_apart() {
        assert_eq!(hash("costarring"), hash("liquid"));
        let task = |name: &str| TaskSpec { name: name.to_owned(), ..TaskSpec::new(Vec::new()) };
        let tasks = ["liquid", "a", "costarring", "b", "a"].map(task);
        let names = Names::new(&tasks);
        let wanted = ["liquid", "a", "costarring", "b", "c"];
        let found = wanted.map(|name| names.position(name));
        assert_eq!(names.positions(&wanted), found);
        assert_eq!(found, [Some(0), Some(1), Some(2), Some(3), None]);
        assert_eq!(names.repeated().collect::<Vec<_>>(), [4]);
        assert_eq!(Names::new(&tasks[..2]).position("costarring"), None);
        assert_eq!(Names::new(&tasks[..1]).positions(&["costarring"]), [None]);
        assert_eq!(Names::new(&[]).position("a"), None);
    }
}
