//! The replicated state. It holds what decisions need and nothing that can be looked up elsewhere.
//!
//! All maps are persistent, so a clone only copies a few pointers. Planners and readers get a view
//! of their own without blocking commits.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::{ClusterId, Items, JobId, JobSpec, NodeId, Parent, RunId, TaskPosition, TaskSpec};

use crate::access::Access;
use crate::answer::AppliedJob;
use crate::cluster_time::ClusterTime;
use crate::extensions::Outlast;
use crate::jobs::{Alerts, JobVersion, Jobs, Webhooks};
use crate::kept_runs::KeptRuns;
use crate::keys::{IdempotencyKeys, KeyHash};
use crate::locks::Locks;
use crate::members::{JoinToken, JoinTokenId, Members};
use crate::node::{Drain, Node};
use crate::pools::Pools;
use crate::queue::{Queue, Shape, timeout_ms};
use crate::run::{ActiveAttempt, Child, ChildKey, Run};
use crate::runs::{Runs, StoredRun};
use crate::secrets::NamedSecrets;
use crate::sharing::Sharing;
use crate::staged::Staged;
use crate::timers::{self, Timer, Timers};
use crate::token::{Token, Tokens};
use crate::track_records::TrackRecords;
use crate::turns::Turns;

/// The replicated state of a cluster.
#[derive(Clone, Debug, Default)]
pub struct State {
    pub(crate) cluster: Option<Cluster>,
    pub(crate) is_recovering: bool,
    pub(crate) is_rehearsal: bool,
    pub(crate) outlast: Outlast,
    /// The highest level of any applied batch.
    pub(crate) level: u32,
    pub(crate) applied: u64,
    pub(crate) time_ms: u64,
    pub(crate) cluster_time: ClusterTime,
    pub(crate) last_run: RunId,
    /// The last run that the latest restore or recovery knew of.
    pub(crate) last_restored_run: RunId,
    pub(crate) runs: Runs,
    /// Named runs, by name.
    pub(crate) names: OrdSet<(Arc<str>, RunId)>,
    pub(crate) graphs: GraphIndex,
    pub(crate) kept_runs: KeptRuns,
    pub(crate) staged: Staged,
    pub(crate) queue: Queue,
    /// The number of elements that wait for a node or for their next retry.
    pub(crate) waiting: u64,
    pub(crate) timers: Timers,
    pub(crate) nodes: OrdMap<NodeId, Arc<Node>>,
    /// Whatever is among the `unmet_needs` of any node.
    pub(crate) unmet_needs: OrdSet<model::UnfitFor>,
    /// The nodes that have a `planned_drain`.
    pub(crate) planned_drains: OrdSet<NodeId>,
    pub(crate) keys: IdempotencyKeys,
    pub(crate) tokens: Tokens,
    pub(crate) access: Access,
    pub(crate) members: Members,
    pub(crate) jobs: Jobs,
    pub(crate) webhooks: Webhooks,
    pub(crate) alerts: Alerts,
    /// Of each job that has or had a webhook or a watch.
    pub(crate) triggers: OrdMap<JobId, Arc<crate::jobs::triggers::Triggers>>,
    pub(crate) secrets: NamedSecrets,
    pub(crate) locks: Locks,
    pub(crate) pools: Pools,
    pub(crate) sharing: Sharing,
    pub(crate) track_records: TrackRecords,
    /// The highest epoch of any removed node.
    pub(crate) epoch_floor: u64,
}

/// What connects the runs that are graphs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GraphIndex {
    /// Their number.
    pub(crate) count: u64,
    /// Each run that another one waits for, with that other one.
    pub(crate) followers: OrdSet<(RunId, RunId)>,
    /// Those of these pairs in which single elements are awaited.
    pub(crate) element_followers: OrdSet<(RunId, RunId)>,
    /// The runs with children that have not ended.
    pub(crate) parents: OrdSet<RunId>,
    /// The runs that take turns within their job.
    pub(crate) turns: Turns,
}

impl GraphIndex {
    pub(crate) fn insert(&mut self, id: RunId, run: &Run) {
        let Some(graph) = &run.graph else { return };
        self.count += 1;
        self.turns.insert(id, &run.spec);
        self.followers.extend(run.spec.graph.after.iter().map(|after| (after.run, id)));
        let element_wise = run.spec.graph.after.iter().filter(|after| after.is_element_wise());
        self.element_followers.extend(element_wise.map(|after| (after.run, id)));
        if !graph.children.live().is_empty() {
            self.parents.insert(id);
        }
    }

    /// Removes a run that has no children left.
    pub(crate) fn remove(&mut self, id: RunId, run: &Run) {
        self.count -= u64::from(run.graph.is_some());
        self.turns.remove(id, &run.spec);
        for after in &run.spec.graph.after {
            self.followers.remove(&(after.run, id));
            self.element_followers.remove(&(after.run, id));
        }
    }
}

/// The identity of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// Its id.
    pub id: ClusterId,
    /// Raised by every restore and recovery; the upper 16 bits of every fence.
    pub incarnation: u16,
}

impl Cluster {
    /// The lowest epoch of a node in this incarnation; all epochs of earlier incarnations are below
    /// it.
    pub(crate) fn epoch_min(self) -> u64 {
        u64::from(self.incarnation.saturating_sub(1)) << 32
    }
}

impl State {
    /// Creates the state before the first batch.
    pub fn new() -> State {
        State::default()
    }

    /// The cluster's identity; `None` before it is created.
    pub fn cluster(&self) -> Option<Cluster> {
        self.cluster
    }

    /// Whether a recovery is in progress: tasks from before may still be running, so nothing is
    /// placed.
    pub fn is_recovering(&self) -> bool {
        self.is_recovering
    }

    /// Whether this incarnation only tries a snapshot out. Its recovery never ends, so nothing is
    /// placed, and its schedules do not tick.
    pub fn is_rehearsal(&self) -> bool {
        self.is_rehearsal
    }

    /// Whether a run is from an earlier incarnation, in which it may have got further than this state knows.
    pub fn is_restored(&self, run: RunId) -> bool {
        run <= self.last_restored_run
    }

    /// How long attempts may outlast an outage.
    pub fn outlast(&self) -> Outlast {
        self.outlast
    }

    /// How much longer than a lease a recovery from this state has to wait, in milliseconds.
    ///
    /// Any attempt may have got the longest extension later. Those from before the maximum was lowered
    /// still count, and so do those that an unfinished recovery is waiting for.
    pub fn wait_after_recovery_ms(&self) -> u64 {
        let allowed_ms = model::Extension::longest(self.outlast.max_ms).wait_ms();
        let granted = self.nodes.values().map(|node| node.extensions.longest_wait_ms());
        let granted_ms = granted.max().unwrap_or(0);
        allowed_ms.max(granted_ms).max(self.outlast.recovery_wait_ms)
    }

    /// The nodes in clouds that may still run tasks of a former incarnation. Those have no lease, so a
    /// recovery lasts until each such node has stopped them and is registered, or is removed.
    pub fn unpruned_nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes
            .values()
            .map(|node| &**node)
            .filter(|node| node.is_lost && node.cloud().is_some())
    }

    /// The level that a binary needs to read this state.
    pub fn level(&self) -> u32 {
        self.level
    }

    /// The journal index of the last applied batch.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    /// The time of the last applied batch, Unix milliseconds.
    pub fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// The id of the latest run; 0 if there has been none.
    pub fn last_run(&self) -> RunId {
        self.last_run
    }

    /// The run that `owner` created with this idempotency key, as long as the key is remembered.
    pub fn run_by_idempotency_key(&self, owner: &str, key: &str) -> Option<RunId> {
        if key.is_empty() { None } else { Some(self.keys.get(KeyHash::of(owner, key))?.run) }
    }

    /// The runs that have not ended.
    pub fn runs(&self) -> &Runs {
        &self.runs
    }

    /// Returns a run that has not ended.
    pub fn run(&self, run: RunId) -> Option<Arc<Run>> {
        self.runs.get(run)
    }

    /// The runs that are kept for good.
    pub fn kept_runs(&self) -> &KeptRuns {
        &self.kept_runs
    }

    /// Whether any run is a graph.
    pub fn has_graphs(&self) -> bool {
        self.graphs.count > 0
    }

    /// The runs with children that have not ended.
    pub fn parents(&self) -> &OrdSet<RunId> {
        &self.graphs.parents
    }

    /// An attempt that has a token, with its ordinal, if it is the current one of its element.
    pub fn current_attempt(&self, parent: Parent) -> Option<(u32, &ActiveAttempt)> {
        let element = parent.attempt.element;
        let run = self.runs.get_if_decoded(element.run)?;
        let spec = run.spec.tasks.get(element.task as usize);
        let spec = spec.filter(|spec| spec.has_token())?;
        let ordinal = spec.indices().ordinal(element.index)?;
        let live = run.tasks[element.task as usize].live.get(&ordinal)?;
        ((live.number, live.fence) == (parent.attempt.number, parent.fence))
            .then_some((ordinal, live))
    }

    /// The latest run with this job name that has not ended.
    pub fn latest_named(&self, name: &str) -> Option<RunId> {
        let name: Arc<str> = name.into();
        let (found, run) = self.names.get_prev(&(name.clone(), RunId::MAX))?;
        (*found == name).then_some(*run)
    }

    /// All runs with this job name that have not ended, latest first.
    pub fn runs_named(&self, name: &str) -> impl Iterator<Item = RunId> + use<'_> {
        let name: Arc<str> = name.into();
        let all = (name.clone(), RunId(0))..=(name, RunId::MAX);
        self.names.range(all).rev().map(|(_, run)| *run)
    }

    /// The number of runs of this owner that have not ended.
    pub fn owner_run_count(&self, owner: &str) -> u64 {
        self.runs.use_of(owner).runs
    }

    /// The tasks that have elements to place, in order.
    pub fn queue(&self) -> &Queue {
        &self.queue
    }

    /// The number of elements that wait for a node or for their next retry.
    pub fn waiting(&self) -> u64 {
        self.waiting
    }

    /// Everything that is due at a certain time.
    pub fn timers(&self) -> &Timers {
        &self.timers
    }

    /// The API tokens. The data directory's own token is not among them.
    pub fn tokens(&self) -> &Tokens {
        &self.tokens
    }

    /// The members of the cluster and its join tokens.
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// The registered jobs.
    pub fn jobs(&self) -> &Jobs {
        &self.jobs
    }

    /// Who gets in without a token.
    pub fn access(&self) -> &Access {
        &self.access
    }

    /// Whether the token that a version was applied with is still valid, or its author could still apply it.
    /// Its user must also be the account that it was applied for.
    pub fn is_authorized(&self, version: &JobVersion) -> bool {
        if self.access.replacement(version.other_user(), version.applied_ms).is_some() {
            return false;
        }
        version.token.is_empty()
            || self.valid_token(&version.token, self.time_ms).is_some()
            || (self.access.rights_by_id(&version.token))
                .is_some_and(|rights| rights.may_author(&version.definition().job))
    }

    /// The cluster's time when a node's wall clock shows `wall_ms`. Unlike [`State::time_ms`], it also
    /// advances while nothing is committed.
    pub fn time_at(&self, wall_ms: u64) -> u64 {
        self.cluster_time.time_at(wall_ms).max(self.time_ms)
    }

    /// The hash of a token's text with this number, if that text works when a node's wall clock shows `wall_ms`.
    pub fn token_hash(&self, id: &str, generation: u32, wall_ms: u64) -> Option<&[u8]> {
        let now_ms = self.time_at(wall_ms);
        self.valid_token(id, now_ms)?.hash_of(generation, now_ms)
    }

    /// A token that is valid at the cluster's time `now_ms`, or at that of the state if that is later.
    /// An expired one is usually deleted at once, but is kept while the time may be wrong.
    pub fn valid_token(&self, id: &str, now_ms: u64) -> Option<&Arc<Token>> {
        let token = self.tokens.get(id)?;
        let has_expired = (1..=now_ms.max(self.time_ms)).contains(&token.expires_ms);
        (!(has_expired && self.keeps_expired())).then_some(token)
    }

    /// The version that a job has once a definition with this digest is applied. The same
    /// definition is a new version only if the current one has lost its author.
    pub fn next_version(&self, job: &JobId, digest: &[u8]) -> AppliedJob {
        let current = self.jobs.get(job).map(|job| job.current());
        let is_same = current.is_some_and(|now| now.digest == digest && self.is_authorized(now));
        let version = current.map_or(0, |current| current.number) + u64::from(!is_same);
        AppliedJob { version, changed: !is_same }
    }

    /// The settings for alerts, and those that have ended last.
    pub fn alerts(&self) -> &Alerts {
        &self.alerts
    }

    /// The alerts that wait for the leader to post them.
    pub fn webhooks(&self) -> &Webhooks {
        &self.webhooks
    }

    /// The named secrets.
    pub fn secrets(&self) -> &NamedSecrets {
        &self.secrets
    }

    /// The locks.
    pub fn locks(&self) -> &Locks {
        &self.locks
    }

    /// The pools.
    pub fn pools(&self) -> &Pools {
        &self.pools
    }

    /// How the cluster is shared.
    pub fn sharing(&self) -> &Sharing {
        &self.sharing
    }

    /// The owners of unfinished runs.
    pub fn owners(&self) -> impl Iterator<Item = &str> {
        self.runs.owners()
    }

    /// The uploaded lists and files that runs and registered jobs refer to.
    pub fn uploads(&self) -> BTreeSet<Items> {
        let mut uploads = BTreeSet::new();
        self.visit_uploading_jobs(|job| {
            uploads.extend(job.tasks.iter().flat_map(TaskSpec::uploads))
        });
        uploads
    }

    /// The trees of files that runs and registered jobs need.
    pub fn trees(&self) -> BTreeSet<[u8; 32]> {
        let mut trees = BTreeSet::new();
        self.visit_uploading_jobs(|job| {
            let uploads = job.tasks.iter().flat_map(|task| &task.files.uploads);
            trees.extend(uploads.flat_map(|upload| [upload.tree, upload.attributes]).flatten());
        });
        for (_, run) in self.runs.iter() {
            trees.extend(run.kept_artifacts());
        }
        trees
    }

    fn visit_uploading_jobs(&self, mut visit: impl FnMut(&JobSpec)) {
        for (_, run) in self.runs.iter() {
            visit(&run.spec);
        }
        let versions = self.jobs.iter().flat_map(|(_, job)| &job.versions);
        for version in versions.filter(|version| version.has_uploads) {
            visit(&version.definition().job);
        }
    }

    /// All nodes with a worker part.
    pub fn nodes(&self) -> &OrdMap<NodeId, Arc<Node>> {
        &self.nodes
    }

    /// Returns a node with a worker part.
    pub fn node(&self, node: NodeId) -> Option<&Node> {
        self.nodes.get(&node).map(|node| &**node)
    }

    /// The name of a node, with or without a worker part.
    pub fn node_name(&self, node: NodeId) -> Option<&str> {
        let member = || self.members.get(node).map(|member| member.name.as_str());
        self.node(node).map(|node_entry| node_entry.name.as_str()).or_else(member)
    }

    /// The drain of a node, with or without a worker part.
    pub fn drain(&self, node: NodeId) -> Option<&Drain> {
        match self.node(node) {
            Some(node_entry) => node_entry.drain.as_ref(),
            None => self.members.get(node)?.drain.as_ref(),
        }
    }

    /// Sets or clears the drain of a node; returns the previous one.
    pub(crate) fn set_drain(&mut self, node: NodeId, drain: Option<Drain>) -> Option<Drain> {
        match self.node_mut(node) {
            Some(node_entry) => std::mem::replace(&mut node_entry.drain, drain),
            None => self.members.set_drain(node, drain),
        }
    }

    /// Adds an API token, and the timer for its expiry.
    pub(crate) fn insert_token(&mut self, token: Token) {
        if let Some(timer) = token.timer() {
            self.timers.set(timer);
        }
        self.tokens.insert(token);
    }

    /// Adds a join token, and the timer for its expiry.
    pub(crate) fn insert_join_token(&mut self, id: JoinTokenId, token: JoinToken) {
        self.timers.set(Timer::JoinToken { at_ms: token.expires_ms, id });
        self.members.insert_token(id, token);
    }

    /// Removes a join token before it expires.
    pub(crate) fn remove_join_token(&mut self, id: JoinTokenId) {
        let Some(token) = self.members.join_token(id) else { return };
        self.timers.clear(&Timer::JoinToken { at_ms: token.expires_ms, id });
        self.members.remove_token(id);
    }

    /// Removes all members and join tokens.
    pub(crate) fn clear_members(&mut self) {
        for (id, token) in self.members.join_tokens() {
            self.timers.clear(&Timer::JoinToken { at_ms: token.expires_ms, id });
        }
        self.members.clear();
    }

    pub(crate) fn run_mut(&mut self, run: RunId) -> Option<&mut Run> {
        self.runs.get_mut(run)
    }

    /// Adds a child to a run, or updates it.
    pub(crate) fn set_child(&mut self, parent: RunId, key: ChildKey, child: Child) {
        let Some(graph) = self.runs.get_mut(parent).and_then(|run| run.graph.as_mut()) else {
            return;
        };
        graph.children.set(key, child);
        if graph.children.live().is_empty() {
            self.graphs.parents.remove(&parent)
        } else {
            self.graphs.parents.insert(parent)
        };
    }

    /// Makes a change to a run after which another time limit may apply to it.
    pub(crate) fn change_run_limit(&mut self, id: RunId, change: impl FnOnce(&mut Run)) {
        let Some(run) = self.runs.get_mut(id) else { return };
        let before = timers::run_limit(id, run);
        change(run);
        let after = timers::run_limit(id, run);
        if before != after {
            if let Some(timer) = &before {
                self.timers.clear(timer);
            }
            if let Some(timer) = after {
                self.timers.set(timer);
            }
        }
    }

    pub(crate) fn node_mut(&mut self, node: NodeId) -> Option<&mut Node> {
        self.nodes.get_mut(&node).map(Arc::make_mut)
    }

    /// Adds a run and updates all indexes.
    pub(crate) fn insert_run(&mut self, id: RunId, run: StoredRun, index_entry: &RunIndexEntry) {
        if !index_entry.name.is_empty() {
            self.names.insert((index_entry.name.as_str().into(), id));
        }
        self.waiting += index_entry.waiting;
        if let StoredRun::Touched(run, _) = &run {
            self.graphs.insert(id, run);
        }
        self.runs.insert(id, &index_entry.owner, run);

        let needs_tasks = !self.unmet_needs.is_empty() || !self.planned_drains.is_empty();
        let decoded = if needs_tasks { self.run(id) } else { None };
        for (shape, task, timeout_ms) in &index_entry.queued {
            let times = self.sharing.times_of_task((id, *task));
            let mut shape = shape.clone().after(times).in_queue((id, *task));
            if let Some(run) = &decoded {
                shape = self.shape_for_nodes(shape, &run.spec.tasks[*task as usize]);
            }
            self.queue.insert(shape, (id, *task), *timeout_ms);
        }
    }

    /// Removes a run, its index entries and its timers.
    pub(crate) fn remove_run(&mut self, id: RunId) -> Option<Arc<Run>> {
        let run = self.runs.remove(id)?;
        let spec = &run.spec;
        if !spec.name.is_empty() {
            self.names.remove(&(spec.name.as_str().into(), id));
        }
        for timer in timers::of_run(self.level, id, &run) {
            self.timers.clear(&timer);
        }
        self.sharing.run_times.end_run(id);
        self.track_records.end_run(id, &run);
        self.graphs.remove(id, &run);
        Some(run)
    }
}

/// The data by which a run is indexed in [`State`].
#[derive(Debug, Default)]
pub(crate) struct RunIndexEntry {
    pub(crate) name: String,
    pub(crate) owner: String,
    /// The tasks that have elements to place, with their timeouts.
    queued: Vec<(Shape, TaskPosition, u64)>,
    /// The number of waiting elements.
    waiting: u64,
}

impl RunIndexEntry {
    pub(crate) fn new(run: &Run) -> RunIndexEntry {
        let tasks = run.tasks.iter().zip(0..).filter(|(task, _)| !task.queued.is_empty());
        let queued = tasks.map(|(_, task)| task).filter(|task| run.can_place_more(*task));
        let entry = |task| {
            let spec = &run.spec.tasks[task as usize];
            (Shape::of(&run.spec, spec), task, timeout_ms(spec))
        };
        RunIndexEntry {
            name: run.spec.name.clone(),
            owner: run.spec.owner.clone(),
            queued: queued.map(entry).collect(),
            waiting: run.tasks.iter().map(|task| task.waiting()).sum(),
        }
    }
}
