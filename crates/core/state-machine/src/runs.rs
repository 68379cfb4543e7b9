//! The runs that have not ended.
//!
//! A run that has not changed since it was submitted is stored as its encoded job, which takes a
//! tenth of the memory, so that a million different jobs can be queued. It is decoded at the first
//! change. A run that is held before it has started is encoded again (see [`HeldRun`]).

use std::fmt;
use std::sync::Arc;

use imbl::OrdMap;
use model::RunId;

use crate::held_run::HeldRun;
use crate::queue_limits::{self, QueueUse};
use crate::run::Run;

/// The runs that have not ended, by id.
#[derive(Clone, Default)]
pub struct Runs {
    by_id: OrdMap<RunId, StoredRun>,
    bytes: u64,
    by_owner: OrdMap<Arc<str>, QueueUse>,
    /// The latest run, decoded, while it is unchanged. It is usually placed a moment later.
    latest: Option<(RunId, Arc<Run>)>,
    /// The held runs that the current batch has created, held or decoded.
    decoded_held: Vec<RunId>,
}

/// Without the decoded run, which is a cache and no part of the state.
impl fmt::Debug for Runs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Runs")
            .field("by_id", &self.by_id)
            .field("bytes", &self.bytes)
            .field("by_owner", &self.by_owner)
            .finish()
    }
}

#[derive(Clone)]
pub(crate) enum StoredRun {
    /// An unchanged run: the time of its submission in 8 bytes, followed by the encoded job.
    Fresh(Arc<[u8]>),
    /// A run that has changed since its submission, and the size of its encoded form in bytes.
    Touched(Arc<Run>, u64),
    /// The same for a held run that is stored as its job.
    Held(Arc<HeldRun>, u64),
}

/// A held run looks the same in either form, because the form is no part of the state.
impl fmt::Debug for StoredRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StoredRun::Fresh(bytes) => f.debug_tuple("Fresh").field(bytes).finish(),
            StoredRun::Touched(_, bytes) | StoredRun::Held(_, bytes) => {
                f.debug_tuple("Touched").field(&self.to_run()).field(bytes).finish()
            }
        }
    }
}

impl StoredRun {
    /// An unchanged run, from an encoded job that is known to be valid.
    pub(crate) fn fresh(submitted_ms: u64, job: &[u8]) -> StoredRun {
        StoredRun::Fresh([&submitted_ms.to_le_bytes()[..], job].concat().into())
    }

    /// A run that has changed since its submission.
    pub(crate) fn touched(run: Run) -> StoredRun {
        let bytes = size(&run);
        StoredRun::Touched(Arc::new(run), bytes)
    }

    /// The same, if the encoded job is at hand.
    pub(crate) fn touched_from(run: Run, job: &[u8]) -> StoredRun {
        StoredRun::Touched(Arc::new(run), 8 + job.len() as u64)
    }

    fn bytes(&self) -> u64 {
        match self {
            StoredRun::Fresh(bytes) => bytes.len() as u64,
            StoredRun::Touched(_, bytes) | StoredRun::Held(_, bytes) => *bytes,
        }
    }

    fn to_run(&self) -> Arc<Run> {
        match self {
            StoredRun::Touched(run, _) => run.clone(),
            StoredRun::Held(held, _) => Arc::new(held.decode()),
            StoredRun::Fresh(bytes) => {
                let (submitted_ms, job) = split_fresh(bytes);
                let run = proto::decode_job(job)
                    .ok()
                    .and_then(|spec| Run::new(Arc::new(spec), submitted_ms));
                Arc::new(run.expect("the job was valid when it was submitted"))
            }
        }
    }
}

/// The size that a run would have if it were unchanged.
fn size(run: &Run) -> u64 {
    8 + proto::encoded_job_len(&run.spec) as u64
}

/// Splits an unchanged run into the time of its submission and the encoded job.
pub(crate) fn split_fresh(bytes: &[u8]) -> (u64, &[u8]) {
    let (time, job) =
        bytes.split_first_chunk().expect("an unchanged run begins with 8 bytes of time");
    (u64::from_le_bytes(*time), job)
}

impl Runs {
    /// The number of runs.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether there are no runs.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// The total size of the encoded jobs, in bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Why there is no room for another run of `owner`, whose encoded job has `job_bytes`.
    pub fn refuses(&self, owner: &str, job_bytes: u64) -> Option<String> {
        let all = QueueUse { runs: self.len() as u64, bytes: self.bytes + job_bytes };
        queue_limits::refusal(owner, self.use_of(owner), all)
    }

    /// Whether there is no room for a run of any owner.
    pub(crate) fn is_full(&self) -> bool {
        self.len() as u64 >= QueueUse::MAX.runs || self.bytes >= QueueUse::MAX.bytes
    }

    pub(crate) fn owners(&self) -> impl Iterator<Item = &str> {
        self.by_owner.keys().map(|owner| &**owner)
    }

    pub(crate) fn use_of(&self, owner: &str) -> QueueUse {
        self.by_owner.get(owner).copied().unwrap_or_default()
    }

    /// Whether `run` exists.
    pub fn contains(&self, run: RunId) -> bool {
        self.by_id.contains_key(&run)
    }

    /// Returns a run.
    pub fn get(&self, run: RunId) -> Option<Arc<Run>> {
        match &self.latest {
            Some((id, latest)) if *id == run => Some(latest.clone()),
            _ => self.by_id.get(&run).map(StoredRun::to_run),
        }
    }

    /// Returns a run if it has changed since its submission. That needs no decoding, except once
    /// for a held run, which then stays decoded.
    pub fn get_if_decoded(&self, run: RunId) -> Option<&Run> {
        match self.by_id.get(&run)? {
            StoredRun::Touched(run, _) => Some(run),
            StoredRun::Held(held, _) => Some(held.as_run()),
            StoredRun::Fresh(_) => None,
        }
    }

    /// The number of runs that are in memory in decoded form.
    pub fn decoded_count(&self) -> usize {
        let is_decoded = |stored: &&StoredRun| match stored {
            StoredRun::Fresh(_) => false,
            StoredRun::Touched(..) => true,
            StoredRun::Held(held, _) => held.is_decoded(),
        };
        self.by_id.values().filter(is_decoded).count()
    }

    /// The ids of all runs, in order.
    pub fn ids(&self) -> impl DoubleEndedIterator<Item = RunId> + '_ {
        self.by_id.keys().copied()
    }

    /// All runs, in order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (RunId, Arc<Run>)> + '_ {
        self.by_id.iter().map(|(id, stored)| (*id, stored.to_run()))
    }

    /// The runs that are graphs, in order. No run is decoded, so a held one may be missing if it has
    /// no children, and waits for no other run and no approval.
    pub fn graphs(&self) -> impl Iterator<Item = (RunId, &Run)> {
        self.by_id.iter().filter_map(|(id, stored)| match stored {
            StoredRun::Touched(run, _) if run.graph.is_some() => Some((*id, &**run)),
            _ => None,
        })
    }

    /// Each rerun, with the run that it repeats.
    pub fn reruns(&self) -> impl Iterator<Item = (RunId, RunId)> {
        self.by_id.iter().filter_map(|(id, stored)| match stored {
            StoredRun::Touched(run, _) => Some((*id, run.rerun_of?)),
            StoredRun::Fresh(_) | StoredRun::Held(..) => None,
        })
    }

    /// The runs with ids below `before`, latest first.
    pub fn before(&self, before: RunId) -> impl Iterator<Item = (RunId, Arc<Run>)> + '_ {
        self.by_id.range(..before).rev().map(|(id, stored)| (*id, stored.to_run()))
    }

    pub(crate) fn stored(&self) -> impl Iterator<Item = (RunId, &StoredRun)> {
        self.by_id.iter().map(|(id, stored)| (*id, stored))
    }

    pub(crate) fn insert(&mut self, run: RunId, owner: &str, stored: StoredRun) {
        let own = match self.by_owner.get_mut(owner) {
            Some(own) => own,
            None => self.by_owner.entry(owner.into()).or_default(),
        };
        own.runs += 1;
        own.bytes += stored.bytes();

        self.bytes += stored.bytes();
        if matches!(&stored, StoredRun::Touched(new, _) if new.held.is_some()) {
            self.note_held(run);
        }
        self.by_id.insert(run, stored);
    }

    /// Has [`Self::encode_held`] look at a run.
    pub(crate) fn note_held(&mut self, run: RunId) {
        self.decoded_held.push(run);
    }

    /// Stores the held runs that have just changed as their jobs, where that loses nothing.
    pub(crate) fn encode_held(&mut self) {
        for id in std::mem::take(&mut self.decoded_held) {
            if let Some(StoredRun::Touched(run, bytes)) = self.by_id.get(&id)
                && let Some(held) = HeldRun::of(run)
            {
                let stored = StoredRun::Held(Arc::new(held), *bytes);
                self.by_id.insert(id, stored);
            }
        }
    }

    /// Keeps the decoded form of a run that was just inserted unchanged.
    pub(crate) fn set_latest(&mut self, id: RunId, run: Run) {
        self.latest = Some((id, Arc::new(run)));
    }

    pub(crate) fn get_mut(&mut self, run: RunId) -> Option<&mut Run> {
        let stored = self.by_id.get_mut(&run)?;
        if let StoredRun::Held(..) = stored {
            self.decoded_held.push(run);
        }
        if !matches!(stored, StoredRun::Touched(..)) {
            let latest = self.latest.take_if(|(id, _)| *id == run);
            let decoded = latest.map_or_else(|| stored.to_run(), |(_, latest)| latest);
            *stored = StoredRun::Touched(decoded, stored.bytes());
        }
        match stored {
            StoredRun::Touched(run, _) => Some(Arc::make_mut(run)),
            StoredRun::Fresh(_) | StoredRun::Held(..) => None,
        }
    }

    /// Replaces a run whose job is the same. An unchanged one takes only the time of its submission.
    pub(crate) fn replace(&mut self, id: RunId, run: Run) {
        self.latest.take_if(|(latest, _)| *latest == id);
        if run.held.is_some() {
            self.note_held(id);
        }
        let Some(stored) = self.by_id.get_mut(&id) else { return };
        *stored = match stored {
            StoredRun::Fresh(bytes) => StoredRun::fresh(run.submitted_ms, split_fresh(bytes).1),
            StoredRun::Touched(_, bytes) | StoredRun::Held(_, bytes) => {
                StoredRun::Touched(Arc::new(run), *bytes)
            }
        };
    }

    /// Updates the size of a run whose job has changed.
    pub(crate) fn measure_again(&mut self, run: RunId) {
        if let Some(StoredRun::Touched(run, bytes)) = self.by_id.get_mut(&run) {
            let before = std::mem::replace(bytes, size(run));
            self.bytes = self.bytes - before + *bytes;
            if let Some(own) = self.by_owner.get_mut(run.spec.owner.as_str()) {
                own.bytes = own.bytes - before + *bytes;
            }
        }
    }

    pub(crate) fn remove(&mut self, run: RunId) -> Option<Arc<Run>> {
        let stored = self.by_id.remove(&run)?;
        self.latest.take_if(|(id, _)| *id == run);
        self.bytes -= stored.bytes();

        let removed = stored.to_run();
        let owner = removed.spec.owner.as_str();
        if let Some(own) = self.by_owner.get_mut(owner) {
            own.runs -= 1;
            own.bytes -= stored.bytes();
            if own.runs == 0 {
                self.by_owner.remove(owner);
            }
        }
        Some(removed)
    }
}

#[cfg(test)]
mod tests {
    use model::{JobSpec, TaskSpec};

    use super::*;

    #[test]
    fn the_owner_of_the_most_bytes_is_refused_until_its_run_ends() {
        let mut runs = Runs::default();
        for (id, owner, mib) in [(1, "ann", 1700), (2, "ann", 1), (3, "bob", 100)] {
            let tasks = vec![TaskSpec::new(vec!["true".into()])];
            let job = JobSpec { owner: owner.to_owned(), tasks, ..JobSpec::default() };
            let run = Run::new(Arc::new(job), 0).unwrap();
            runs.insert(RunId(id), owner, StoredRun::Touched(Arc::new(run), mib << 20));
        }
        assert!(runs.refuses("ann", 100).is_some());
        assert_eq!(runs.refuses("bob", 100), None);
        assert!(runs.refuses("cy", 300 << 20).is_some());

        runs.remove(RunId(1));
        assert_eq!(runs.refuses("ann", 100), None);
    }
}
