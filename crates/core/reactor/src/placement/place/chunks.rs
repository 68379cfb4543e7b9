//! Splits the queued elements of a task into *chunks* of consecutive, interchangeable elements.
//!
//! Each retry is a separate chunk, because it avoids the node of its previous attempt and may need
//! more memory.

use model::NodeId;
use proto::record::Range;
use state_machine::TaskRun;

pub(super) struct Chunks<'a> {
    task: &'a TaskRun,
    /// The array position at which the search for queued elements continues. `None` if the search
    /// has passed the last possible position, `u32::MAX`.
    from: Option<u32>,
}

/// Consecutive queued elements that are interchangeable, and so can share one `Request`.
pub(super) struct Chunk {
    first: u32,
    /// The position in the array just after the chunk's last element.
    end: u64,
    /// The node of the previous attempt, if the chunk is a retry.
    pub(super) last_node: Option<NodeId>,
}

impl<'a> Chunks<'a> {
    /// Iterates over the task's queued elements, starting at position `from` in its array.
    pub(super) fn new(task: &'a TaskRun, from: u32) -> Chunks<'a> {
        Chunks { task, from: Some(from) }
    }

    /// Returns the next chunk of up to `len_max` elements, or `None` if the chunk would be empty.
    pub(super) fn next(&mut self, len_max: u64) -> Option<Chunk> {
        if len_max == 0 {
            return None;
        }
        let from = self.from?;
        let range = self.task.queued.ranges_from(from).next()?;
        let first = (*range.start()).max(from);

        let next_retry = self.task.retry_state.range(first..=*range.end()).next();
        let (last, last_node) = match next_retry {
            Some((ordinal, retry_state)) if *ordinal == first => (first, Some(retry_state.node)),
            Some((ordinal, _)) => (ordinal - 1, None),
            None => (*range.end(), None),
        };

        let end = (u64::from(last) + 1).min(u64::from(first) + len_max);
        self.from = u32::try_from(end).ok();
        Some(Chunk { first, end, last_node })
    }
}

impl Chunk {
    pub(super) fn first(&self) -> u32 {
        self.first
    }

    pub(super) fn len(&self) -> u64 {
        self.end - u64::from(self.first)
    }

    /// Removes `count` elements from the front and returns them.
    pub(super) fn split(&mut self, count: u64) -> Range {
        debug_assert!((1..=self.len()).contains(&count), "only the chunk's elements are placed");
        let end = u64::from(self.first) + count;
        let range = Range { first: self.first, last: (end - 1) as u32 };
        // Clamping `first` loses no element: `end` exceeds `u32::MAX` only if the chunk is now
        // empty.
        self.first = u32::try_from(end).unwrap_or(u32::MAX);
        range
    }
}
