//! The tasks of jobs that are too large for one record, between their first part and their submit.
//!
//! They cannot be kept like lists of items, outside of the journal: every control node needs them to
//! apply the next batch.

use bytes::Bytes;
use imbl::OrdMap;
use proto::record::{StageTasks, StagedTasks};

use crate::answer::Refusal;
use crate::cluster_time::Shift;

/// The maximum size of all parts, in bytes.
const BYTES_MAX: usize = 128 << 20;
/// How long a part is kept if its job is not submitted, in milliseconds.
const KEPT_MS: u64 = 120_000;

/// The parts by their id and number, each with the time of its arrival.
#[derive(Clone, Debug, Default)]
pub(crate) struct Staged(OrdMap<(u64, u32), (u64, Bytes)>);

impl Staged {
    /// Stores a part. Storing it again changes nothing but its time.
    pub(crate) fn add(&mut self, stage: &StageTasks, at_ms: u64) -> Result<(), Refusal> {
        let StagedTasks { id, parts } = proto::required(stage.before, "before")?;
        let others = self.0.iter().filter(|(key, _)| **key != (id, parts));
        if others.map(|(_, (_, part))| part.len()).sum::<usize>() + stage.part.len() > BYTES_MAX {
            return Err(Refusal::Full { what: "large jobs on their way" });
        }
        self.0.insert((id, parts), (at_ms, stage.part.clone()));
        Ok(())
    }

    /// Removes the parts of a job, and returns them joined unless one is missing.
    pub(crate) fn take(&mut self, StagedTasks { id, parts }: StagedTasks) -> Option<Vec<u8>> {
        let found = (0..parts).map(|part| self.0.remove(&(id, part)).map(|(_, part)| part));
        Some(found.collect::<Option<Vec<Bytes>>>()?.concat())
    }

    /// Removes the parts that have waited too long.
    pub(crate) fn remove_expired(&mut self, now_ms: u64) {
        if self.0.values().any(|(at_ms, _)| at_ms.saturating_add(KEPT_MS) < now_ms) {
            let kept =
                self.0.iter().filter(|(_, (at_ms, _))| at_ms.saturating_add(KEPT_MS) >= now_ms);
            self.0 = kept.map(|(key, part)| (*key, part.clone())).collect();
        }
    }

    pub(crate) fn shift(&mut self, shift: Shift) {
        let shifted =
            self.0.iter().map(|(key, (at_ms, part))| (*key, (shift.moved(*at_ms), part.clone())));
        self.0 = shifted.collect();
    }

    /// All parts with their times.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (StageTasks, u64)> + '_ {
        self.0.iter().map(|(&(id, parts), (at_ms, part))| {
            (StageTasks { before: Some(StagedTasks { id, parts }), part: part.clone() }, *at_ms)
        })
    }
}
