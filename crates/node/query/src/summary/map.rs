//! The state of each element of a task as ranges, and one number for each.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use history::{ElementRecord, History, StateSet};
use model::{Indices, Outcome, RangeSet, Refused, TaskState};

use crate::element::older_runs;
use crate::live::shown_state;
use crate::resolve::Resolved;
use crate::view::View;

/// The elements in one map.
const ELEMENTS_MAX: u32 = 1_000_000;

/// What is measured of the last attempt of an element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    /// How long it ran, in microseconds.
    Time,
    /// Its peak of memory, in bytes.
    Memory,
}

/// A part of a task.
#[derive(Clone, Debug)]
pub struct Map {
    /// The indices of the whole task.
    pub indices: Indices,
    /// The number of elements in this part.
    pub count: u32,
    /// Their ordinals by state, in order.
    pub states: BTreeMap<TaskState, Vec<RangeInclusive<u32>>>,
    /// For each the measure, or 0 if it has not ended with an attempt. Empty without a measure.
    pub values: Vec<u64>,
}

/// The elements of the selected task from the ordinal `from` on.
pub fn map(
    view: &View,
    history: &History,
    resolved: &Resolved,
    from: u32,
    measure: Option<Measure>,
) -> Result<Map, Refused> {
    let [(task, _)] = resolved.tasks[..] else {
        return Err(Refused::invalid("a map shows one task"));
    };
    let indices = resolved.spec.tasks[task as usize].indices();
    let count = indices.count().saturating_sub(from).min(ELEMENTS_MAX);
    if count == 0 {
        return Err(Refused::invalid(format!("from: the task has {} elements", indices.count())));
    }
    let part = from..=from + (count - 1);

    let mut cells = Cells { from, states: vec![TaskState::Succeeded; count as usize] };
    let mut values = vec![0; if measure.is_some() { count as usize } else { 0 }];
    let mut set = |range: RangeInclusive<u32>, state, value| {
        let cells = cells.set(range, state);
        if let Some(values) = values.get_mut(cells) {
            values.fill(value);
        }
    };

    let older = older_runs(view, history, resolved);
    // Most elements succeed, and history can skip those: what nothing else accounts for has succeeded.
    let wanted = if measure.is_none() && older.is_empty() {
        StateSet::NOT_SUCCEEDED
    } else {
        StateSet::FINAL
    };
    let ordinals = RangeSet::from_iter([part.clone()]);
    for run in older.iter().rev().chain([&resolved.run]) {
        for record in history.elements(*run, task, &ordinals, wanted) {
            match record {
                ElementRecord::Attempt(attempt) => {
                    let value = measure.map_or(0, |measure| measure.of(&attempt.outcome));
                    let state = attempt.state.unwrap_or(TaskState::Unknown);
                    set(attempt.ordinal..=attempt.ordinal, state, value);
                }
                ElementRecord::Ended(range, end) => set(range, end.state, 0),
                ElementRecord::Damaged(range) => set(range, TaskState::Unknown, 0),
            }
        }
    }

    if let Some(run) = resolved.run_in_state(view) {
        let live = &run.tasks[task as usize];
        for range in live.blocked.ranges() {
            set(range, TaskState::Waiting, 0);
        }
        for range in live.queued.ranges().chain(live.delayed.ranges()) {
            set(range, TaskState::Queued, 0);
        }
        for (&ordinal, attempt) in live.live.range(part) {
            set(ordinal..=ordinal, shown_state(view, attempt.node, attempt.state()), 0);
        }
    }
    Ok(Map { indices, count, states: cells.ranges(), values })
}

impl Measure {
    fn of(self, outcome: &Outcome) -> u64 {
        match (self, outcome.usage.memory_peak_bytes) {
            (Measure::Time, _) if outcome.started_us == 0 => 0,
            (Measure::Time, _) => outcome.ended_us.saturating_sub(outcome.started_us),
            (Measure::Memory, 0) => outcome.memory_peak_bytes,
            (Measure::Memory, of_all) => of_all,
        }
    }
}

/// The state of each element from an ordinal on.
struct Cells {
    from: u32,
    states: Vec<TaskState>,
}

impl Cells {
    /// Returns the cells that these ordinals have.
    fn set(&mut self, ordinals: RangeInclusive<u32>, state: TaskState) -> std::ops::Range<usize> {
        let cell = |ordinal: u64| {
            (ordinal.saturating_sub(u64::from(self.from)) as usize).min(self.states.len())
        };
        let cells = cell(u64::from(*ordinals.start()))..cell(u64::from(*ordinals.end()) + 1);
        self.states[cells.clone()].fill(state);
        cells
    }

    fn ranges(&self) -> BTreeMap<TaskState, Vec<RangeInclusive<u32>>> {
        let mut ranges = BTreeMap::<_, Vec<_>>::new();
        let mut first = self.from;
        for equal in self.states.chunk_by(|a, b| a == b) {
            let last = first + (equal.len() as u32 - 1);
            ranges.entry(equal[0]).or_default().push(first..=last);
            first = last.wrapping_add(1);
        }
        ranges
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_clipped_to_the_part() {
        let mut cells = Cells { from: 10, states: vec![TaskState::Succeeded; 10] };
        for ordinals in [0..=3, 8..=11, 15..=15, 19..=u32::MAX, 30..=40] {
            cells.set(ordinals, TaskState::Failed);
        }
        let ranges = cells.ranges();
        assert_eq!(ranges[&TaskState::Failed], [10..=11, 15..=15, 19..=19]);
        assert_eq!(ranges[&TaskState::Succeeded], [12..=14, 16..=18]);
    }
}
