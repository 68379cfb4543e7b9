//! What the calls that change many runs share: one look at the state, shared commits, and an answer for each id.
//!
//! Each run gets a command of its own, with its own entry in the audit log. The commands are sent without waiting for
//! each other, so the leader puts them into the same batches. One stored command for a list of runs would save no sync
//! beyond that, and every verb would need it.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;
use model::Purpose;
use node_services::run_control::RunControl;
use node_services::{Handle, Refused};
use proto::api::{RefusedId, RunOwner};
use tokio::sync::Semaphore;

use crate::auth::caller::Caller;
use crate::calls::{Service, checked_ids};
use crate::reply::refusal::{invalid, refused_id};

/// How many runs of one request are changed at once.
const GROUP_RUNS_MAX: usize = 1_024;
/// How many commands all requests together may have waiting, beyond one for each.
const COMMIT_SLOTS: usize = 4 * GROUP_RUNS_MAX;

/// Keeps large requests from filling the leader's queue, which would then refuse the changes of other owners.
#[derive(Clone)]
pub(crate) struct CommitSlots(Arc<Semaphore>);

/// The ids of a request.
pub(super) struct Ids {
    ids: Vec<String>,
    keep_going: bool,
}

/// What the caller must be allowed to do to each run.
#[derive(Clone, Copy)]
pub(super) enum Right {
    /// To see it. The change checks the rest.
    See,
    Cancel,
    Keep,
    /// To change it before its end, as its owner may. The text says what is refused otherwise.
    Own(&'static str),
}

/// The runs that the ids of a request refer to.
pub(super) struct Selection {
    /// It attributes changes to the caller, and reads without asking the leader again.
    handle: Handle,
    commit_slots: CommitSlots,
    entries: Vec<Entry>,
    keep_going: bool,
}

struct Entry {
    given: String,
    found: Result<Found, Refused>,
}

struct Found {
    id: String,
    other_owner: Option<RunOwner>,
}

/// An id for which the caller has the right.
pub(super) struct Located {
    /// As it is in the request.
    pub(super) given: String,
    /// With the number of its run.
    pub(super) id: String,
}

/// What became of the ids, in their order.
pub(super) struct Changed<T> {
    pub(super) done: Vec<T>,
    pub(super) refused: Vec<RefusedId>,
    /// The changed runs that are not the caller's own, each once.
    pub(super) other_owners: Vec<RunOwner>,
}

impl CommitSlots {
    pub(crate) fn new() -> CommitSlots {
        CommitSlots(Arc::new(Semaphore::new(COMMIT_SLOTS)))
    }
}

impl Ids {
    pub(super) fn list(ids: Vec<String>, keep_going: bool) -> Ids {
        Ids { ids, keep_going }
    }

    /// Those of a request that has either `id`, whose refusal fails the call, or `ids`.
    pub(super) fn one_or_list(id: String, ids: Vec<String>) -> Result<Ids, Refused> {
        if ids.is_empty() {
            return Ok(Ids { ids: vec![id], keep_going: false });
        }
        if !id.is_empty() {
            return Err(invalid("ids: cannot be given together with `id`"));
        }
        Ok(Ids { ids, keep_going: true })
    }
}

impl Service {
    /// Finds the runs of a request, and checks the caller's right to each.
    pub(super) async fn select(
        &self,
        caller: &Caller,
        ids: Ids,
        right: Right,
    ) -> Result<Selection, Refused> {
        let Ids { ids, keep_going } = ids;
        let ids = checked_ids(ids, proto::CHANGED_IDS_MAX)?;

        // From here on, this node's state has everything that was acknowledged before the request.
        self.handle.state().view().await?;
        let service = self.stale();

        let mut entries = Vec::new();
        let mut asking = caller.clone();
        for given in ids {
            let found = service.find_to_change(&asking, &given, right).await;
            asking.is_refusal_logged |= matches!(found, Err(Refused::Forbidden(_)));
            if !keep_going && let Err(refused) = found {
                return Err(refused);
            }
            entries.push(Entry { given, found });
            // A lookup in memory never waits, and would keep this thread from other requests.
            tokio::task::coop::consume_budget().await;
        }

        let handle = service.handle_for(caller);
        Ok(Selection { handle, commit_slots: service.commit_slots, entries, keep_going })
    }

    async fn find_to_change(
        &self,
        caller: &Caller,
        id: &str,
        right: Right,
    ) -> Result<Found, Refused> {
        let id = match right {
            Right::See => self.locate(caller, id).await?.1,
            Right::Cancel => self.locate_to_cancel(caller, id).await?,
            Right::Keep => {
                self.locate_own(caller, id, Purpose::Change, "keep another user's run").await?
            }
            Right::Own(what) => self.locate_own(caller, id, Purpose::Control, what).await?,
        };
        let other_owner = self.handle.runs().other_owner(&caller.observer(), &id).await?;
        Ok(Found { id, other_owner })
    }
}

impl Selection {
    /// Changes runs on behalf of the caller.
    pub(super) fn run_control(&self) -> RunControl<'_> {
        self.handle.run_control()
    }

    /// Calls `change` for each id that was not refused, for a group of them at a time.
    pub(super) async fn change_each<T, F: Future<Output = Result<T, Refused>>>(
        &self,
        change: impl Fn(Located) -> F,
    ) -> Result<Changed<T>, Refused> {
        let mut changed =
            Changed { done: Vec::new(), refused: Vec::new(), other_owners: Vec::new() };
        let mut named_runs = BTreeSet::new();
        let mut outage = None;
        for group in self.entries.chunks(GROUP_RUNS_MAX) {
            let slots = self.commit_slots.0.acquire_many(group.len() as u32 - 1).await;
            let mut changes = Vec::new();
            for entry in group {
                changes.push(entry.change(&change, outage.clone()));
            }
            let answers = join_all(changes).await;
            drop(slots);

            for (entry, answer) in group.iter().zip(answers) {
                match answer {
                    Ok(done) => {
                        changed.done.push(done);
                        if let Ok(Found { other_owner: Some(other), .. }) = &entry.found
                            && named_runs.insert(other.run)
                        {
                            changed.other_owners.push(other.clone());
                        }
                    }
                    Err(refused) if !self.keep_going => return Err(refused),
                    Err(refused) => {
                        changed.refused.push(refused_id(&entry.given, &refused));
                        // Each further group would wait for a leader again.
                        if matches!(refused, Refused::Unavailable(_)) {
                            outage = Some(refused);
                        }
                    }
                }
            }
        }
        Ok(changed)
    }
}

impl Entry {
    async fn change<T, F: Future<Output = Result<T, Refused>>>(
        &self,
        change: &impl Fn(Located) -> F,
        outage: Option<Refused>,
    ) -> Result<T, Refused> {
        let found = self.found.as_ref().map_err(Refused::clone)?;
        if let Some(outage) = outage {
            return Err(outage);
        }
        change(Located { given: self.given.clone(), id: found.id.clone() }).await
    }
}
