//! Rebuilds the state from the items of a snapshot and derives what the snapshot leaves out.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{ClusterId, Counted, NodeId, RunId, SupervisorId, TaskPosition};
use proto::record::{
    FreshRun, RunTask, SnapshotHeader, SnapshotKey, SnapshotNode, SnapshotReboot, SnapshotTimer,
    TaskPlaced, TouchedRun, UnsuccessfulElements, snapshot_item::Kind,
};

use super::fields::{self, ItemResult};
use super::jobs;
use super::run_builder::RunBuilder;
use crate::cluster_time::ClusterTime;
use crate::command;
use crate::extensions::{Extensions, Outlast};
use crate::keys::{KeyAnswer, KeyHash, OwnerHash};
use crate::node::{Assigned, Drain, Node, Reboot};
use crate::run::Run;
use crate::runs::StoredRun;
use crate::state::{Cluster, RunIndexEntry, State};
use crate::timers::{self, TaskTimer, Timer};

/// History data in a snapshot: the unsuccessful elements of runs that have not ended.
pub type UnsuccessfulByTask = BTreeMap<(RunId, TaskPosition), UnsuccessfulElements>;

/// The highest index that is accepted. Fences hold 48 bits of the index, so this leaves enough room
/// for the journal to continue.
const APPLIED_MAX: u64 = 1 << 47;

#[derive(Debug, Default)]
pub(super) struct StateBuilder {
    state: State,
    /// The run whose tasks are being read.
    current: Option<RunBuilder>,
    /// The assignments by node and number.
    assigned: BTreeMap<(NodeId, u64), Assigned>,
    unsuccessful: UnsuccessfulByTask,
}

impl StateBuilder {
    pub(super) fn add(&mut self, kind: Kind, is_first: bool) -> ItemResult {
        if is_first != matches!(kind, Kind::Header(_)) {
            return Err("the header must be the first item and occur only once".to_owned());
        }

        // These items belong to the current run, and any other item completes it.
        match kind {
            Kind::Task(task) => return self.task(task),
            Kind::RetryState(retry_state) => {
                return self.current_run()?.add_retry_state(retry_state);
            }
            Kind::Placed(placed) => return self.placed(placed),
            Kind::Progress(progress) => return self.current_run()?.add_progress(progress),
            Kind::QueuedLater(later) => return self.current_run()?.add_queued_later(later),
            _ => self.finish_run()?,
        }

        match kind {
            Kind::Header(header) => self.header(&header),
            Kind::Node(node) => self.node(node),
            Kind::Fresh(fresh) => self.fresh(&fresh),
            Kind::Run(run) => self.run(run),
            Kind::Key(key) => self.key(key),
            Kind::Timer(timer) => self.timer(timer),
            Kind::Token(token) => self.token(&token),
            Kind::Access(item) => crate::access::snapshot::add(&mut self.state.access, *item),
            Kind::Member(member) => self.member(&member),
            Kind::FormerWorker(member) => self.former_worker(&member),
            Kind::JoinToken(token) => self.join_token(&token),
            Kind::RevokedNode(revoked) => self.revoked(&revoked),
            Kind::Version(version) => jobs::add_version(&mut self.state, version),
            Kind::Schedule(schedule) => jobs::add_schedule(&mut self.state, schedule),
            Kind::Webhook(webhook) => jobs::add_webhook(&mut self.state, webhook),
            Kind::Triggers(item) => crate::triggers::snapshot::add(&mut self.state, *item),
            Kind::Alerts(item) => jobs::add_alerts(&mut self.state, *item),
            Kind::Secret(secret) => jobs::add_secret(&mut self.state, secret),
            Kind::Lock(lock) => jobs::add_lock(&mut self.state, &lock),
            Kind::Pool(pool) => crate::pools::snapshot::add(&mut self.state.pools, *pool),
            Kind::Sharing(item) => self.add_sharing(*item),
            Kind::TrackRecord(item) => crate::avoidance::snapshot::add(&mut self.state, item),
            Kind::KeptRun(item) => self.state.kept_runs.add_snapshot_item(item),
            Kind::Staged(staged) => {
                let added = self.state.staged.add(&staged.part.unwrap_or_default(), staged.at_ms);
                added.map_err(|refusal| refusal.to_string())
            }
            _ => Err("the number of items does not match".to_owned()),
        }
    }

    /// The runs are read before this.
    fn add_sharing(&mut self, item: proto::record::SnapshotSharing) -> Result<(), String> {
        if let Some((task, times)) = crate::sharing::snapshot::add(&mut self.state.sharing, item)? {
            if !self.state.runs.contains(task.0) {
                return Err("run times belong to a run that is not there".to_owned());
            }
            self.state.set_run_times(task, times);
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<(State, UnsuccessfulByTask), String> {
        self.finish_run()?;
        for ((id, seq), assigned) in std::mem::take(&mut self.assigned) {
            let node = self.state.node_mut(id).ok_or("something is placed on an unknown node")?;
            if seq > node.last_seq {
                return Err("an assignment is numbered above the last one".to_owned());
            }
            node.restore(seq, assigned);
        }
        if !self.state.nodes.values().all(|node| node.has_all_lenders()) {
            return Err("an attempt has borrowed from one that is not there".to_owned());
        }

        for (id, stored) in self.state.runs.stored() {
            if let StoredRun::Touched(run, _) = stored
                && let Some(other) = self.state.dangling_link(id, run)
            {
                return Err(format!("run {id} waits for run {other}, which is not there"));
            }
        }

        self.state.sharing.holdings = self.state.count_holdings();
        if let Some(fault) = self.state.duplicate_drain().or(self.state.stale_reservation()) {
            return Err(fault.to_owned());
        }
        for node in self.state.nodes.values() {
            let epoch_min = self.state.cluster.map_or(0, Cluster::epoch_min);
            if let Some(fault) =
                node.fault(epoch_min).or_else(|| self.state.unstopped_after_drain(node))
            {
                return Err(format!("node {}: {fault}", node.name));
            }
        }
        Ok((self.state, self.unsuccessful))
    }

    fn header(&mut self, header: &SnapshotHeader) -> ItemResult {
        if header.applied > APPLIED_MAX || header.last_webhook > u64::MAX / 2 {
            return Err("the journal index or the id of a webhook is out of range".to_owned());
        }
        let state = &mut self.state;
        state.applied = header.applied;
        state.time_ms = header.time_ms;
        state.cluster_time = header.time.map(ClusterTime::from_message).unwrap_or_default();
        state.outlast = header.outlast.map(Outlast::from_message).unwrap_or_default();
        state.level = header.level;
        state.last_run = RunId(header.last_run);
        state.last_restored_run = RunId(header.last_restored_run);
        state.epoch_floor = header.epoch_floor;
        state.webhooks.last_id = header.last_webhook;
        if !header.cluster_id.is_empty() {
            let id =
                ClusterId::from_bytes(&header.cluster_id).ok_or("the cluster id is invalid")?;
            let incarnation =
                u16::try_from(header.incarnation).map_err(|_| "the incarnation is out of range")?;
            state.cluster = Some(Cluster { id, incarnation });
            state.is_recovering = header.is_recovering;
            state.is_rehearsal = header.is_rehearsal;
        }
        Ok(())
    }

    fn node(&mut self, item: SnapshotNode) -> ItemResult {
        let register = item.node.ok_or("a node has no description")?;
        let id = fields::node_id(&register.node_id)?;

        let drain = item.drain.map(|because| Drain {
            because: because.into(),
            since_ms: item.drain_since_ms,
            until_ms: item.drain_until_ms,
            stops: item.drain_stops,
        });
        if let Some(drain) = &drain
            && !drain.stops
            && let Some(until_ms) = drain.until_ms
        {
            self.state.timers.set(Timer::Drain { at_ms: until_ms, node: id });
        }

        let drained_gpu =
            |one: proto::record::DrainGpu| (one.gpu, one.because.unwrap_or_default().into());
        let capacity = register.capacity.ok_or("a node has no capacity")?;
        let node = Node {
            id,
            name: register.name,
            counted: Counted::from(&capacity),
            capacity: capacity.into(),
            labels: register.labels.into_iter().map(|label| (label.key, label.value)).collect(),
            version: register.version,
            containment: register.containment,
            host: register.host,
            missing_gpus: model::GpuSet(register.missing_gpus),
            gpu_slices: model::GpuSet(register.gpu_slices),
            boot_id: register.boot_id,
            reboot: item.reboot.map(|SnapshotReboot { seq, has_booted, until_ms }| Reboot {
                seq,
                has_booted,
                until_ms,
            }),
            processor: item.processor.map(Arc::new),
            supervisor: SupervisorId::from_bytes(&register.supervisor_id)
                .ok_or("the supervisor id is invalid")?,
            epoch: item.epoch,
            lease_ms: register.lease_ms,
            hello: register.hello,
            is_lost: item.is_lost,
            extensions: item.extensions.map(Extensions::from_message).unwrap_or_default(),
            last_seq: item.last_seq,
            retained_seq_max: item.retained_seq_max,
            drain,
            planned_drain: item.planned_drain.map(Into::into),
            drained_gpus: item.drained_gpus.into_iter().map(drained_gpu).collect(),
            degraded: Some(register.degraded).filter(|why| !why.is_empty()),
            unmet_needs: crate::unmet_needs::read(&register.unmet_needs),
            failed_gpus: model::GpuSet(item.failed_gpus),
            missing_directories: crate::unmet_needs::read(&item.missing_directories),
            unavailable_since_ms: item.unavailable_since_ms,
            ..Node::default()
        };
        // Nodes come before runs, whose shapes depend on this.
        self.state.unmet_needs.extend(node.unmet_needs.iter().cloned());
        if let Some(timer) = node.planned_drain_timer() {
            self.state.planned_drains.insert(id);
            self.state.timers.set(timer);
        }
        if let Some(timer) = node.reboot_timer() {
            self.state.timers.set(timer);
        }

        match self.state.nodes.insert(id, Arc::new(node)) {
            None => Ok(()),
            Some(_) => Err("a node occurs twice".to_owned()),
        }
    }

    fn fresh(&mut self, fresh: &FreshRun) -> ItemResult {
        let id = self.new_run(fresh.run)?;
        let run = fields::run(id, &fresh.job, fresh.submitted_ms)?;
        if run.graph.is_some() {
            return Err(format!("run {id} is a graph, but has no state"));
        }
        self.timers(id, &run);
        let stored = StoredRun::fresh(fresh.submitted_ms, &fresh.job);
        self.state.insert_run(id, stored, &RunIndexEntry::new(&run));
        Ok(())
    }

    fn run(&mut self, item: TouchedRun) -> ItemResult {
        self.current = Some(RunBuilder::new(self.new_run(item.run)?, item)?);
        Ok(())
    }

    fn current_run(&mut self) -> Result<&mut RunBuilder, String> {
        self.current.as_mut().ok_or_else(|| "it belongs to no run".to_owned())
    }

    fn task(&mut self, mut item: RunTask) -> ItemResult {
        let position = item.task;
        let unsuccessful = item.unsuccessful.take();
        let run = self.current_run()?;
        run.add_task(item)?;
        let task = (run.id(), position);
        self.unsuccessful.extend(unsuccessful.map(|elements| (task, elements)));
        Ok(())
    }

    fn placed(&mut self, item: TaskPlaced) -> ItemResult {
        let placed = self.current_run()?.add_placed(item)?;
        for (assignment, assigned) in placed {
            if self.assigned.insert(assignment, assigned).is_some() {
                return Err("two elements share an assignment".to_owned());
            }
        }
        Ok(())
    }

    /// Adds the current run to the state and derives its timers and its place in the queue.
    fn finish_run(&mut self) -> ItemResult {
        let Some(run) = self.current.take() else { return Ok(()) };
        let (id, run) = run.finish()?;
        self.timers(id, &run);
        for (task, position) in run.tasks.iter().zip(0..) {
            let locks = &run.spec.tasks[position as usize].locks;
            self.state.locks.take(locks, task.live.len() as u64);
            let delayed = task.retry_state.iter().filter(|(_, retry_state)| retry_state.due_ms > 0);
            for (ordinal, retry_state) in delayed {
                self.state.timers.add_retry(retry_state.due_ms, id, position, *ordinal);
            }
        }
        let index_entry = RunIndexEntry::new(&run);
        self.state.insert_run(id, StoredRun::touched(run), &index_entry);
        self.state.runs.encode_held();
        Ok(())
    }

    fn key(&mut self, key: SnapshotKey) -> ItemResult {
        let half = |hash: Vec<u8>, of: &str| {
            hash.try_into().map_err(|_| format!("the hash of a {of} has the wrong length"))
        };
        let payload_hash = half(key.payload_hash, "payload")?;
        let key_hash = KeyHash(half(key.key_hash, "key")?);
        if self.state.keys.get(key_hash).is_some() {
            return Err("an idempotency key occurs twice".to_owned());
        }
        let owner = OwnerHash(key.owner_hash);
        let answer = KeyAnswer { payload_hash, run: RunId(key.run), at_ms: key.at_ms, owner };
        self.state.keys.insert(key_hash, answer);
        Ok(())
    }

    fn token(&mut self, token: &proto::record::Token) -> ItemResult {
        let token = command::token::read(token).map_err(|refusal| refusal.to_string())?;
        let tokens = &self.state.tokens;
        if tokens.is_named(&token.name) || tokens.get(&token.id).is_some() {
            return Err("a token occurs twice".to_owned());
        }
        self.state.insert_token(token);
        Ok(())
    }

    fn member(&mut self, item: &proto::record::Member) -> ItemResult {
        let (node, member) = self.read_new_member(item)?;
        self.state.members.set(node, member);
        Ok(())
    }

    fn former_worker(&mut self, item: &proto::record::Member) -> ItemResult {
        let (node, member) = self.read_new_member(item)?;
        self.state.members.add_former_worker(node, member.into());
        Ok(())
    }

    fn read_new_member(
        &self,
        item: &proto::record::Member,
    ) -> Result<(model::NodeId, crate::Member), String> {
        let (node, mut member) =
            command::member::read(item).map_err(|refusal| refusal.to_string())?;
        if self.state.members.get(node).is_some() {
            return Err("a member occurs twice".to_owned());
        }
        let drain = item.drain.clone();
        member.drain = drain.map(|because| Drain {
            because: because.into(),
            since_ms: item.drain_since_ms,
            until_ms: None,
            stops: false,
        });
        if !item.key_hash.is_empty() {
            let key_hash = command::member::read_key_hash(&item.key_hash);
            member.key_hash = Some(key_hash.map_err(|refusal| refusal.to_string())?);
        }
        Ok((node, member))
    }

    fn join_token(&mut self, token: &proto::record::JoinToken) -> ItemResult {
        let (id, token) =
            command::member::read_token(token).map_err(|refusal| refusal.to_string())?;
        if self.state.members.join_token(id).is_some() {
            return Err("a join token occurs twice".to_owned());
        }
        self.state.insert_join_token(id, token);
        Ok(())
    }

    fn revoked(&mut self, revoked: &proto::record::RevokedNode) -> ItemResult {
        let node = fields::node_id(&revoked.node_id)?;
        if self.state.members.get(node).is_some() {
            return Err("a removed node is still a member".to_owned());
        }
        self.state.members.restore_revoked(node, revoked.until_ms);
        Ok(())
    }

    fn timer(&mut self, timer: SnapshotTimer) -> ItemResult {
        let purpose = match timer {
            SnapshotTimer { of_run: true, .. } => TaskTimer::Run,
            SnapshotTimer { of_begin: true, .. } => TaskTimer::Begin,
            SnapshotTimer { of_approval: true, .. } => TaskTimer::Approval,
            SnapshotTimer { of_absence: true, .. } => TaskTimer::Absence,
            SnapshotTimer { of_queued_later: true, .. } => TaskTimer::QueuedLater,
            SnapshotTimer { total: true, .. } => TaskTimer::Total,
            _ => TaskTimer::Pending,
        };
        let run = RunId(timer.run);
        if !self.state.runs.contains(run) {
            return Err("a timer is for an unknown run".to_owned());
        }
        let SnapshotTimer { at_ms, task, .. } = timer;
        self.state.timers.set(Timer::Task { at_ms, run, task, purpose });
        Ok(())
    }

    /// Sets the timers of a run that are not due yet.
    fn timers(&mut self, id: RunId, run: &Run) {
        let State { timers, time_ms, level, .. } = &mut self.state;
        for timer in timers::of_run(*level, id, run).filter(|timer| timer.at_ms() > *time_ms) {
            timers.set(timer);
        }
    }

    fn new_run(&self, id: u64) -> Result<RunId, String> {
        let id = RunId(id);
        if id <= self.state.last_run && !self.state.runs.contains(id) {
            Ok(id)
        } else {
            Err(format!("run {id} occurs twice, or its number is above the last one"))
        }
    }
}
