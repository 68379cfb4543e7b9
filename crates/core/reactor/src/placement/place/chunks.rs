//! Splits the queued elements of a task into chunks that may be placed on one node. An element that
//! has been tried before is a chunk of its own, because it prefers another node than its last.

use model::NodeId;
use proto::record::Range;
use state_machine::TaskRun;

pub(crate) struct Chunks<'a> {
    task: &'a TaskRun,
    /// The next ordinal to look at. `None` after the largest possible ordinal.
    from: Option<u32>,
}

/// Consecutive ordinals.
pub(crate) struct Chunk {
    first: u32,
    /// One past the last ordinal.
    end: u64,
    /// The node of the previous attempt, for a chunk of one element.
    pub(crate) last_node: Option<NodeId>,
}

impl<'a> Chunks<'a> {
    /// The chunks from this ordinal on.
    pub(crate) fn new(task: &'a TaskRun, from: u32) -> Chunks<'a> {
        Chunks { task, from: Some(from) }
    }

    /// Returns the next chunk, with at most `most` elements. `None` at the end, or if `most` is 0.
    pub(crate) fn next(&mut self, most: u64) -> Option<Chunk> {
        let from = self.from.filter(|_| most > 0)?;
        let range = self.task.queued.ranges_from(from).next()?;
        let first = (*range.start()).max(from);
        let tried = self.task.retry_state.range(first..=*range.end()).next();
        let (last, last_node) = match tried {
            Some((ordinal, retry_state)) if *ordinal == first => (first, Some(retry_state.node)),
            Some((ordinal, _)) => (ordinal - 1, None),
            None => (*range.end(), None),
        };
        let end = (u64::from(last) + 1).min(u64::from(first) + most);
        self.from = u32::try_from(end).ok();
        Some(Chunk { first, end, last_node })
    }
}

impl Chunk {
    pub(crate) fn first(&self) -> u32 {
        self.first
    }

    pub(crate) fn len(&self) -> u64 {
        self.end - u64::from(self.first)
    }

    /// Removes `count` elements from the front and returns them.
    pub(crate) fn split(&mut self, count: u64) -> Range {
        let end = u64::from(self.first) + count;
        let range = Range { first: self.first, last: (end - 1) as u32 };
        // This overflows only after the largest possible ordinal, when the chunk is empty.
        self.first = u32::try_from(end).unwrap_or(u32::MAX);
        range
    }
}
