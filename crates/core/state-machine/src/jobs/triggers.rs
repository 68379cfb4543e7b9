//! What a job remembers for its webhook and its watch.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet, Vector};
use model::{Cause, JobId, RunId};
use proto::job::TriggerEvent;
use proto::record::{FailedKey, WatchState};
use sha2::{Digest, Sha256};

/// What stands for a key or a delivery.
pub type Hash = [u8; 16];

/// The hash of a key, or of what the repeats of a delivery have in common.
pub fn hash(bytes: &[u8]) -> Hash {
    let mut short = Hash::default();
    short.copy_from_slice(&Sha256::digest(bytes)[..size_of::<Hash>()]);
    short
}

/// The state of the triggers of one job. It outlasts the versions of the job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Triggers {
    /// Who has paused them, and why.
    pub paused: Option<Cause>,
    /// The latest deliveries and keys, oldest first.
    pub events: Vector<Arc<TriggerEvent>>,
    /// How far its watch has got.
    pub watch: WatchState,
    /// The keys that have had their run.
    pub keys: OrdSet<Hash>,
    /// The same for deliveries, and those by their time.
    pub(crate) deliveries: OrdMap<Hash, RunId>,
    pub(crate) by_age: Vector<(u64, Hash)>,
    /// The latest keys whose runs have failed, and for which none has succeeded since, oldest first.
    pub failed_keys: Vec<FailedKey>,
    /// The job that had them before a rename. `renamed_from` alone does not tell, since a copy of the file has it too.
    pub former_job: Option<JobId>,
}

impl Triggers {
    /// How many events are kept, and how many failed keys.
    pub(crate) const EVENTS_MAX: usize = 100;

    /// When the next look is due, Unix milliseconds; `None` during one, in a pause, and without a watch.
    pub fn next_look_ms(&self) -> Option<u64> {
        let WatchState { every_ms, run, ended_ms, .. } = self.watch;
        (every_ms > 0 && run == 0 && self.paused.is_none())
            .then(|| ended_ms.saturating_add(every_ms))
    }

    /// Notes that the run which a trigger has started for a key has failed.
    pub(crate) fn note_failed_key(&mut self, key: Hash, run: RunId) {
        if self.failed_keys.len() >= Triggers::EVENTS_MAX {
            self.failed_keys.remove(0);
        }
        self.failed_keys.push(FailedKey { key: key.to_vec(), run: run.0 });
    }

    pub(crate) fn note(&mut self, event: TriggerEvent) {
        self.events.push_back(Arc::new(event));
        if self.events.len() > Triggers::EVENTS_MAX {
            self.events.pop_front();
        }
    }
}
