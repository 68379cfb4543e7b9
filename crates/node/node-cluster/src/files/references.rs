//! Finds the content that runs in history refer to. It reads only this node's disk, and blocks.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use files::{Hash, Store, StoredTree};
use history::{AttemptFact, History, Lookup};
use model::{Artifacts, RunId, TaskPosition, TaskState};
use state_machine::State;

/// The last checkpoint of each element that has not succeeded, from which a rerun may continue.
#[derive(Default)]
struct LastCheckpoints(BTreeMap<(RunId, TaskPosition, u32), Artifacts>);

impl LastCheckpoints {
    /// The attempts of an element must come in their order.
    fn note(&mut self, attempt: &AttemptFact) {
        let element = (attempt.run, attempt.task, attempt.ordinal);
        if attempt.state == Some(TaskState::Succeeded) {
            self.0.remove(&element);
        } else if let Some(stored) = attempt.outcome.results.checkpoint.as_deref() {
            self.0.insert(element, *stored);
        }
    }
}

/// The chunks of the artifacts and last checkpoints of all runs; `None` if some of history cannot be read.
pub(super) fn of_all_runs(history: &History, store: &Store) -> Option<HashSet<Hash>> {
    let mut seen = HashSet::new();
    let mut referenced = HashSet::new();
    let mut add = |artifacts: Artifacts| {
        for tree in trees_of(artifacts) {
            if store.has(&tree) && seen.insert(tree) {
                referenced.extend(chunks(store, tree));
            }
        }
    };

    let mut checkpoints = LastCheckpoints::default();
    for attempt in history.attempts_from(RunId(0)) {
        let attempt = attempt?;
        checkpoints.note(&attempt);
        if let Some(artifacts) = attempt.outcome.results.artifacts {
            add(artifacts);
        }
    }
    checkpoints.0.into_values().for_each(add);
    Some(referenced)
}

/// Marks the uploads and artifacts of the kept runs as in use, so that the disk limit leaves them.
pub(super) fn touch_kept(state: &State, history: &History, store: &Store) {
    let mut trees = BTreeSet::new();
    for run in query::kept_with_sources(state, history) {
        trees.extend(last_artifacts(history, run));
        trees.extend(uploads(history, run));
    }
    for hash in trees.into_iter().flat_map(|tree| chunks(store, tree)) {
        store.touch(&hash);
    }
}

/// The trees of the artifacts of the last attempt of each element, and of its last checkpoint unless it has succeeded.
pub(super) fn last_artifacts(history: &History, run: RunId) -> impl Iterator<Item = Hash> {
    let mut last = BTreeMap::new();
    let mut checkpoints = LastCheckpoints::default();
    for attempt in history.all_attempts(run) {
        checkpoints.note(&attempt);
        if let Some(artifacts) = attempt.outcome.results.artifacts {
            last.insert((attempt.task, attempt.ordinal), artifacts);
        }
    }
    last.into_values().chain(checkpoints.0.into_values()).flat_map(trees_of)
}

fn uploads(history: &History, run: RunId) -> Vec<Hash> {
    let Lookup::Found(job) = history.job(run) else { return Vec::new() };
    let tasks = proto::decode_job(&job).map(|job| job.tasks).unwrap_or_default();
    let uploads = tasks.iter().flat_map(|task| &task.files.uploads);
    uploads.flat_map(|upload| [upload.tree, upload.attributes]).flatten().collect()
}

fn trees_of(artifacts: Artifacts) -> impl Iterator<Item = Hash> {
    artifacts.attributes.into_iter().chain([artifacts.tree])
}

/// The chunks of a tree, as far as this node can tell.
fn chunks(store: &Store, tree: Hash) -> Vec<Hash> {
    match StoredTree::load(tree, |hash| store.read(hash)) {
        Ok(stored) => stored.all_chunks().into_iter().map(|(hash, _)| hash).collect(),
        Err(_) => vec![tree],
    }
}
