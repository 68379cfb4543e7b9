//! Adds up the attempts of ended runs, for the sums that history keeps.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use history::{History, Selection, UsageSum};
use model::RunId;

use super::past;
use super::usage::Reserved;
use crate::view::View;

/// Attempts are added up within a quarter of an hour, since the hours of every time zone begin with one.
/// An attempt that reaches into the next quarter stays apart.
const QUARTER_US: u64 = 15 * 60_000_000;
/// Beyond this many sums, attempts are added up whatever their time. That bounds the memory, and
/// only makes reports read their runs more often.
const SUMS_MAX: usize = 200_000;

/// The sums of ended runs, for [`History::update_sums`]; `None` if any of their records is damaged.
pub fn sum_up(history: &History, runs: &Selection) -> Option<Vec<(RunId, UsageSum)>> {
    let mut sums: Vec<(RunId, UsageSum)> = Vec::new();
    let damaged = past::visit_selected(&View::default(), history, runs, |run, job, attempts| {
        let mut positions = BTreeMap::new();
        for attempt in attempts {
            let Some(reserved) = Reserved::of_ended(job, &attempt) else { continue };
            let one = reserved.to_sum();
            let quarter = (sums.len() < SUMS_MAX).then_some(one.time_us.start / QUARTER_US);
            if quarter.is_some_and(|quarter| quarter != (one.time_us.end - 1) / QUARTER_US) {
                sums.push((run, one));
                continue;
            }

            let request = (one.resources.cpu_milli, one.resources.memory_bytes, one.gpu_milli);
            let position = *positions.entry((quarter, request)).or_insert(sums.len());
            match sums.get_mut(position) {
                Some((_, sum)) => merge(sum, &one),
                None => sums.push((run, one)),
            }
        }
    });
    (damaged == 0).then_some(sums)
}

fn merge(sum: &mut UsageSum, other: &UsageSum) {
    sum.attempts += other.attempts;
    sum.time_us.start = sum.time_us.start.min(other.time_us.start);
    sum.time_us.end = sum.time_us.end.max(other.time_us.end);
    sum.held_us = sum.held_us.saturating_add(other.held_us);
    sum.shared_cpu_ms = sum.shared_cpu_ms.saturating_add(other.shared_cpu_ms);
    sum.cpu_us = sum.cpu_us.saturating_add(other.cpu_us);

    let weight = other.held_us as f64 / sum.held_us.max(1) as f64;
    sum.memory_peak_bytes += (other.memory_peak_bytes - sum.memory_peak_bytes) * weight;
}
