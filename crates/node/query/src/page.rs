//! Lists the elements of a run by task and index, one page at a time.

use history::History;
use model::{RangeSet, TaskState};

use crate::element::known_statuses;
use crate::resolve::Resolved;
use crate::select::{StateFilter, selected};
use crate::status::{ElementPage, ElementPosition};
use crate::view::View;

/// Number of elements examined at once when filtering by state.
const SCANNED_MAX: u64 = 10_000;
/// Maximum number of such scans per page.
const SCANS_MAX: usize = 16;

/// Up to `limit` elements after `after` that are in one of these states, or in any state if there
/// are none.
pub fn elements(
    view: &View,
    history: &History,
    resolved: &Resolved,
    states: &[TaskState],
    after: Option<ElementPosition>,
    limit: usize,
) -> ElementPage {
    let mut page = ElementPage { resume_after: after, ..ElementPage::default() };
    for _ in 0..SCANS_MAX {
        let room = limit - page.elements.len();
        let part = scan(view, history, resolved, states, page.resume_after, room);
        page.elements.extend(part.elements);
        page.resume_after = part.resume_after;
        if page.resume_after.is_none() || page.elements.len() >= limit {
            break;
        }
    }
    page
}

/// Whether the selection contains this position. If not, it is from another list.
pub fn contains_position(resolved: &Resolved, position: ElementPosition) -> bool {
    let task = resolved.tasks.iter().find(|(task, _)| *task == position.task);
    task.is_some_and(|(_, ordinals)| ordinals.contains(position.ordinal))
}

fn scan(
    view: &View,
    history: &History,
    resolved: &Resolved,
    states: &[TaskState],
    after: Option<ElementPosition>,
    limit: usize,
) -> ElementPage {
    let mut page = ElementPage::default();
    let filter = StateFilter::new(states);
    let mut scan_budget =
        if states.is_empty() { limit as u64 } else { SCANNED_MAX.max(limit as u64) };

    for (task, ordinals) in &resolved.tasks {
        let from = match after {
            Some(position) if position.task > *task => continue,
            Some(position) if position.task == *task => match position.ordinal.checked_add(1) {
                Some(next) => next,
                None => continue,
            },
            _ => 0,
        };
        let mut rest = RangeSet::new();
        rest.extend_from(ordinals, from..=u32::MAX);
        let batch = rest.take_first(scan_budget);
        scan_budget -= batch.len();
        let Some(last_ordinal) = batch.last() else { continue };

        let mut found = if states.is_empty() {
            known_statuses(view, history, resolved, *task, &batch)
        } else {
            let scanned = resolved.only(*task, batch);
            // Request all scanned elements: queued ones come last, and would otherwise be cut off.
            let most = (SCANNED_MAX as usize).max(limit);
            let mut found = selected(view, history, &scanned, &filter, most).elements;
            found.sort_by_key(|status| status.element);
            found
        };

        let room = limit - page.elements.len();
        let is_cut = found.len() > room;
        found.truncate(room);
        let end = match found.last() {
            Some(status) if is_cut => {
                resolved.spec.tasks[*task as usize].indices().ordinal(status.element.index)
            }
            _ => Some(last_ordinal),
        };
        page.elements.extend(found);

        if is_cut || scan_budget == 0 || page.elements.len() >= limit {
            let is_last_task = resolved.tasks.last().is_some_and(|(last, _)| last == task);
            if is_cut || !rest.is_empty() || !is_last_task {
                page.resume_after = end.map(|ordinal| ElementPosition { task: *task, ordinal });
            }
            return page;
        }
    }
    page
}
