//! `when_full: fail`: finds the elements that end, instead of waiting, because no node has room for
//! them.

use model::RangeSet;
use proto::record::Range;
use state_machine::TaskRun;

/// The most ranges of one task that a plan rejects. The next plan goes on from there.
const RANGES_MAX: usize = 1024;

/// The elements from ordinal `from` on, at most `most`, that have never been placed.
pub(crate) fn never_placed(task: &TaskRun, from: u32, most: u64) -> Vec<Range> {
    let mut never_placed = RangeSet::new();
    never_placed.extend_from(&task.queued, from..=u32::MAX);
    task.retry_state.range(from..).for_each(|(ordinal, _)| _ = never_placed.remove(*ordinal));
    let mut ranges = proto::ranges(&never_placed.take_first(most));
    ranges.truncate(RANGES_MAX);
    ranges
}
