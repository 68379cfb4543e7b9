//! Keeps the files and lists that runs and registered jobs still need, and removes others in time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use files::{Error, Hash, Store};
use history::{History, Lookup, RunFilter};
use model::{Items, RunId};
use node_base::age_clock::AgeClock;
use state_machine::State;

use super::{Files, ItemLists, Nowhere, on_thread, references};
use crate::read::StateReader;

/// What is needed is touched several times within [`Store::IN_USE`], and so is never removed.
const INTERVAL: Duration = Duration::from_secs(Store::IN_USE.as_secs() / 5);
/// When to try again while it is unknown what is needed.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// How often the lists and artifacts of ended runs are searched for, or more often if files are kept
/// for less. Unused lists are kept for a week.
const ENDED_INTERVAL: Duration = Duration::from_secs(86_400);

/// How a control node knows what is needed.
pub struct Needs {
    pub state: StateReader,
    pub history: Arc<History>,
    pub lists: Arc<ItemLists>,
}

impl Files {
    /// Runs for ever. A control node also fetches what is needed and missing here. A node
    /// that only works has no `needs`, and can fetch everything again.
    pub async fn upkeep(self: Arc<Self>, needs: Option<Needs>, age_clock: Arc<AgeClock>) {
        let mut next_ended = Instant::now();
        loop {
            self.recent.clear();
            let files = self.clone();
            let age_clock = age_clock.clone();
            let pruned = match &needs {
                None => on_thread(move || prune(&files.store, &age_clock)).await,
                // Only a state that the leader has confirmed names everything that is needed.
                Some(needs) => match needs.state.view().await {
                    Ok(view) if !needs.history.is_copy_pending() => {
                        let with_ended = Instant::now() >= next_ended;
                        if with_ended {
                            next_ended = Instant::now() + ENDED_INTERVAL.min(self.keep);
                        }
                        needs.keep(files, view.state.clone(), with_ended, age_clock).await
                    }
                    _ => {
                        tokio::time::sleep(RETRY_INTERVAL).await;
                        continue;
                    }
                },
            };
            if let Err(error) = pruned {
                tracing::warn!(%error, "old files could not be removed");
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

fn prune(store: &files::Store, age_clock: &AgeClock) -> Result<(), Error> {
    store.prune(SystemTime::now(), age_clock.doubt())
}

impl Needs {
    /// Touches all that is needed before it removes or fetches anything, which may need room.
    async fn keep(
        &self,
        files: Arc<Files>,
        state: State,
        with_ended: bool,
        age_clock: Arc<AgeClock>,
    ) -> Result<(), Error> {
        let history = self.history.clone();
        let lists = self.lists.local.clone();

        let missing_lists = on_thread(move || {
            let mut trees = state.trees();
            let mut missing_lists = state.uploads();
            trees.extend(artifacts_of_unfinished_runs(&state, &history));
            trees.retain(|id| files::pull(*id, &Nowhere, &files.store).is_err());
            missing_lists.retain(|list| !lists.store.touch(&list.blob_sha256));
            if with_ended && lists.store.bytes() > 0 {
                visit_lists_of_ended_runs(&history, |list| {
                    _ = lists.store.touch(&list.blob_sha256)
                });
            }

            references::touch_kept(&state, &history, &files.store);
            if with_ended && files.store.bytes() > 0 && !history.is_incomplete() {
                let begun = SystemTime::now();
                if let Some(referenced) = references::of_all_runs(&history, &files.store) {
                    files.store.set_references(referenced, begun);
                }
            }

            prune(&files.store, &age_clock)?;
            prune(&lists.store, &age_clock)?;

            let mut last_error = None;
            for id in trees {
                if let Err(error) = files.fetch(id) {
                    last_error = Some(error);
                }
            }
            if let Some(error) = last_error {
                tracing::warn!(%error, "files that jobs need could not be fetched");
            }
            Ok(missing_lists)
        });

        self.lists.need(missing_lists.await?).await;
        Ok(())
    }
}

/// The items of a run are shown for as long as history has it.
fn visit_lists_of_ended_runs(history: &History, mut visit: impl FnMut(Items)) {
    let mut before = Some(RunId(u64::MAX));
    while let Some(page) = before.map(|before| history.list(&RunFilter::default(), before, 1_000)) {
        for head in page.heads {
            let Lookup::Found(job) = history.job(head.run) else { continue };
            let tasks = proto::decode_job(&job).map(|job| job.tasks).unwrap_or_default();
            tasks.iter().filter_map(|task| task.items).for_each(&mut visit);
        }
        before = page.next;
    }
}

/// The artifacts of the last attempt of each element, and its last checkpoint. The state has only those that a task needs.
fn artifacts_of_unfinished_runs(state: &State, history: &History) -> BTreeSet<Hash> {
    let mut trees = BTreeSet::new();
    for (id, run) in state.runs().iter() {
        if run
            .spec
            .tasks
            .iter()
            .all(|task| task.files.artifacts.is_empty() && task.checkpoint.is_none())
        {
            continue;
        }
        trees.extend(references::last_artifacts(history, id));
    }
    trees
}
