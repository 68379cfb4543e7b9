//! What elements with checkpoints carry from one attempt to the next.

use std::ops::RangeInclusive;

use imbl::OrdMap;
use model::{Artifacts, NodeId, Outcome};
use proto::{InvalidField, record};

/// How far an element has got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The last checkpoint that was stored.
    pub checkpoint: Option<Artifacts>,
    /// How much of its timeout it has used before that checkpoint, in milliseconds.
    pub ran_ms: u64,
    /// The node that its current attempt is being moved to.
    pub moves_to: Option<NodeId>,
    /// Whether its latest checkpoint could not be stored.
    pub is_latest_unstored: bool,
    /// Whether its periodic checkpoints are off, until a requested one is stored.
    pub skips_periodic: bool,
}

/// The progress of the unfinished elements of a task, by ordinal. Most tasks have none, and then it
/// takes one pointer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskProgress(Option<Box<OrdMap<u32, Progress>>>);

impl Progress {
    /// The progress after an attempt that is followed by another. A retry after a failure has the
    /// whole timeout again, as in any task.
    pub(crate) fn after(self, outcome: &Outcome, has_failed: bool) -> Progress {
        let Some(stored) = outcome.results.checkpoint.as_deref() else {
            let ran_ms = if has_failed { 0 } else { self.ran_ms };
            return Progress { ran_ms, moves_to: None, ..self };
        };
        let ran_ms = outcome.ended_us.saturating_sub(outcome.started_us) / 1000;
        let ran_ms = self.ran_ms.saturating_add(ran_ms);
        Progress { checkpoint: Some(*stored), ran_ms, ..Progress::default() }
    }

    /// Notes a checkpoint that could not be stored. A task exits for each periodic checkpoint, so it
    /// would repeat the same interval until it has lost too many attempts. One more is tried if the
    /// element can afford that, because the cause may have been a reboot.
    pub(crate) fn note_unstored(&mut self, has_losses_left: bool) {
        self.skips_periodic = self.is_latest_unstored || !has_losses_left;
        self.is_latest_unstored = true;
    }

    pub(crate) fn to_message(self, ordinal: u32) -> record::Progress {
        record::Progress {
            ordinal,
            checkpoint: self.checkpoint.map(Into::into),
            ran_ms: self.ran_ms,
            node_id: self.moves_to.map(|node| node.to_bytes()).unwrap_or_default(),
            is_latest_unstored: self.is_latest_unstored,
            skips_periodic: self.skips_periodic,
        }
    }

    pub(crate) fn from_message(message: record::Progress) -> Result<Progress, InvalidField> {
        Ok(Progress {
            checkpoint: message.checkpoint.map(Artifacts::try_from).transpose()?,
            ran_ms: message.ran_ms,
            moves_to: NodeId::from_bytes(&message.node_id),
            is_latest_unstored: message.is_latest_unstored,
            skips_periodic: message.skips_periodic,
        })
    }
}

impl TaskProgress {
    /// That of an element; the default if it has none.
    pub fn get(&self, ordinal: u32) -> Progress {
        self.0.as_ref().and_then(|all| all.get(&ordinal)).copied().unwrap_or_default()
    }

    /// The elements that have any, in order.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &Progress)> {
        self.0.iter().flat_map(|all| all.iter()).map(|(ordinal, progress)| (*ordinal, progress))
    }

    /// The trees that the next attempts need.
    pub(crate) fn trees(&self) -> impl Iterator<Item = [u8; 32]> {
        let checkpoints = self.iter().filter_map(|(_, progress)| progress.checkpoint);
        checkpoints.flat_map(|stored| stored.attributes.into_iter().chain([stored.tree]))
    }

    pub(crate) fn set(&mut self, ordinal: u32, progress: Progress) {
        if progress == Progress::default() {
            self.remove(ordinal..=ordinal)
        } else {
            _ = self.0.get_or_insert_default().insert(ordinal, progress);
        }
    }

    pub(crate) fn remove(&mut self, ordinals: RangeInclusive<u32>) {
        let Some(all) = &mut self.0 else { return };
        for ordinal in all.range(ordinals).map(|(ordinal, _)| *ordinal).collect::<Vec<_>>() {
            all.remove(&ordinal);
        }
        self.0.take_if(|all| all.is_empty());
    }
}
