//! The ledger of a job as users see it: the entries in history, and before them the ranges that
//! paused schedules are still adding to, which are in the state.

use history::{History, LogPage, Position, TickFilter};
use model::TickRecord;

use crate::view::View;

/// The index in the position of a range that is in the state. It comes after every journal entry.
const IN_STATE: u64 = u64::MAX;

/// At most `limit` entries before this position, latest first.
pub fn ledger_page(
    view: &View,
    history: &History,
    filter: &TickFilter,
    before: Option<Position>,
    limit: usize,
) -> LogPage<TickRecord> {
    let before = before.unwrap_or((IN_STATE, u32::MAX));
    let schedules = view.state.jobs().get(&filter.job).map_or(&[][..], |job| &job.schedules);
    let ranges = schedules.iter().enumerate().rev().filter_map(|(position, schedule)| {
        let is_wanted = filter.schedule.as_deref().is_none_or(|name| *name == *schedule.name);
        let at = (IN_STATE, position as u32);
        let range = schedule.paused_ticks()?;
        (is_wanted && at < before).then(|| (at, range.clone()))
    });
    let mut records: Vec<_> = ranges.take(limit).collect();
    if records.len() == limit {
        return LogPage { next: records.last().map(|(at, _)| *at), records, damaged: 0 };
    }
    // History may be ahead of the view, and have one of its ranges already.
    let before = before.min((view.state.applied() + 1, 0));
    let page = history.ticks(filter, Some(before), limit - records.len());
    records.extend(page.records);
    LogPage { records, ..page }
}
