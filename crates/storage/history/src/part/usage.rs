//! Estimates how much of a part belongs to a run, or to deleted ones.

use std::sync::atomic::Ordering;

use super::Part;
use crate::block::{Key, Kind, Meta};
use crate::fact::RunHead;
use crate::ranges::Ranges;

impl Part {
    /// The approximate size of a run in this part.
    pub(crate) fn bytes_of_run(&self, head: &RunHead) -> u64 {
        let run = head.run.0;
        let from = Key::of_run(run);
        let to = Key { run, ..Key::MAX };
        let share = |kind: Kind, rows_max: u64| -> u64 {
            let blocks = &self.blocks(kind)[self.within(kind, from, to)];
            let of = |meta: &Meta| {
                if meta.first.run == meta.last.run {
                    meta.bytes()
                } else {
                    // An estimate: the run's share of a block that has several.
                    let runs = (meta.last.run - meta.first.run + 1).min(u64::from(meta.rows));
                    let rows = (u64::from(meta.rows) / runs).clamp(1, rows_max.max(1));
                    meta.bytes() * rows / u64::from(meta.rows.max(1))
                }
            };
            blocks.iter().map(of).sum()
        };
        share(Kind::Attempts, head.profile.elements)
            + share(Kind::Spans, head.profile.elements)
            + share(Kind::Heads, 1)
            + share(Kind::Jobs, 1)
    }

    /// Estimates the deleted bytes after a start, when they have not been counted yet.
    pub(crate) fn estimate_dead_bytes(&self, deleted: &Ranges) {
        let kinds = [Kind::Attempts, Kind::Spans, Kind::Heads, Kind::Jobs];
        let metas = kinds.into_iter().flat_map(|kind| self.blocks(kind));
        let dead = metas.map(|meta| {
            let first = meta.first.run;
            let last = meta.last.run;
            let all = (last - first).saturating_add(1);
            meta.bytes() * deleted.count_in(first, last) / all
        });
        self.dead_bytes.store(dead.sum(), Ordering::Relaxed);
    }
}
