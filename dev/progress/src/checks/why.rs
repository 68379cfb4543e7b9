//! `why` tells the truth: without the obstacles that it names a task starts, and promises are kept.

use std::collections::BTreeMap;

use model::{Actor, Ending, NodeId, NotStarted, Outcome, Quota, RunId};
use proto::job::AttemptEnd;
use proto::record::{self, Report, command::Kind};
use query::{Reason, ReasonCode};
use reactor::placement::{Obstacle, PlacementInput, plan};
use state_machine::{Event, Node, State};

use super::room::{self, Held, Key, Need};
use crate::Fault;
use crate::cluster::{Cluster, Placed, apply, report};
use crate::draw::{LOCK, SECOND};

/// A task that starts slowly has its timeout that much later, and a stop takes a second.
const LATE_MS_MAX: u64 = 3 * SECOND;

const LACK_OF_ROOM: [ReasonCode; 4] =
    [ReasonCode::NoRoom, ReasonCode::Gang, ReasonCode::Headroom, ReasonCode::NodeBusy];

/// By when tasks were promised to start.
#[derive(Default)]
pub(super) struct Promises(BTreeMap<(RunId, u32), Promise>);

struct Promise {
    /// The element that was first in line.
    element: Key,
    at_ms: u64,
    priority: u32,
    /// What [`usable_nodes`] was. The promise says nothing about other nodes.
    nodes: Vec<NodeId>,
    /// The nodes that the task avoided. It may be late if it begins to avoid another.
    avoided: Vec<NodeId>,
}

fn avoided_nodes(cluster: &Cluster, task: (RunId, u32)) -> Vec<NodeId> {
    cluster.state().suspects(task).map_or(Vec::new(), |nodes| nodes.avoided.to_vec())
}

/// The nodes that take work, without those that a task avoids.
fn usable_nodes(cluster: &Cluster, task: (RunId, u32)) -> Vec<NodeId> {
    let avoided = avoided_nodes(cluster, task);

    // A pool's machines come and go all the time, and a promise has to hold meanwhile.
    let nodes = cluster.ready().filter(|node| !node.labels.contains_key(model::pool::LABEL));
    nodes.map(|node| node.id).filter(|id| !avoided.contains(id)).collect()
}

impl Promises {
    pub(super) fn check(&mut self, cluster: &mut Cluster, waiting: &[Need]) -> Result<(), Fault> {
        // A reboot takes a node out of service, like a drain.
        if cluster.state().nodes().values().any(|node| node.reboot.is_some()) {
            self.0.clear();
        }

        let mut highest = waiting.iter().map(|need| need.spec().priority).max();
        for event in &cluster.events {
            if let Event::Assigned { run, task, .. } = event {
                self.0.remove(&(*run, *task));
                highest = highest.max(
                    cluster.state().run(*run).map(|run| run.spec.tasks[*task as usize].priority),
                );
            }
        }
        self.0.retain(|task, promise| {
            highest == Some(promise.priority)
                && promise.nodes == usable_nodes(cluster, *task)
                && avoided_nodes(cluster, *task).iter().all(|id| promise.avoided.contains(id))
                && waiting.iter().any(|need| need.key() == promise.element)
        });
        if let Some(late) = self.0.values().find(|one| cluster.now_ms > one.at_ms + LATE_MS_MAX) {
            return Err(room::fault(
                &format!("broken promise: by {} ms", late.at_ms),
                cluster,
                late.element,
            ));
        }

        for need in waiting.iter().filter(|need| need.each[room::GPUS] > 0) {
            if let Some(promise) = self.0.values().find(|one| one.element == need.key()) {
                check_gpus_are_kept(cluster, need, promise.at_ms + LATE_MS_MAX)?;
            }
        }

        // Asking is expensive, so the leader's last plan tells where a promise is to be had.
        for need in waiting.iter().filter(|need| Some(need.spec().priority) == highest) {
            let is_certain =
                cluster.expected.iter().any(|one| one.is_certain && need.is_of(one.task));
            if is_certain && !self.0.contains_key(&(need.id, need.task)) {
                self.ask(cluster, need);
            }
        }
        Ok(())
    }

    fn ask(&mut self, cluster: &mut Cluster, need: &Need) {
        let is_promise = |one: &Reason| one.code == ReasonCode::Next && one.text.contains("within");
        let Some(reason) = cluster.why(&need.name()).into_iter().find(is_promise) else { return };
        cluster.trace(|| format!("why {}: {}", need.name(), reason.text));
        cluster.note("promises");
        let promise = Promise {
            element: need.key(),
            at_ms: reason.until_ms,
            priority: need.spec().priority,
            nodes: usable_nodes(cluster, (need.id, need.task)),
            avoided: avoided_nodes(cluster, (need.id, need.task)),
        };
        self.0.insert((need.id, need.task), promise);
    }
}

/// No new attempt takes a GPU that is needed for a promised start, if it may run beyond `by_ms`.
/// Most attempts end long before their timeouts, so the promise would rarely be broken in fact.
fn check_gpus_are_kept(cluster: &Cluster, need: &Need, by_ms: u64) -> Result<(), Fault> {
    let may_stay = |placed: &Placed| {
        let spec = placed.spec();
        let times_out = spec.timeout_ms > 0 && placed.since_ms() + spec.timeout_ms <= by_ms;
        let is_victim = spec.preemptible
            && spec.priority < need.spec().priority
            && cluster.state().sharing().may_preempt(&need.run.spec.owner);
        !times_out && !is_victim && spec.total_timeout_ms == 0 && placed.live.stop.is_none()
    };
    // A plan does not know which idle GPUs an exclusive task will get, and the next one reserves anew.
    let is_new = |placed: &Placed| {
        placed.live.placed_ms == cluster.now_ms && placed.at.counted == placed.spec().counted
    };
    let before = Held::by(cluster, |placed| may_stay(placed) && !is_new(placed));
    let after = Held::by(cluster, may_stay);

    let reservation = cluster.state().sharing().reservation((need.id, need.task));
    let is_taken = |node: &Node| {
        reservation.is_some_and(|one| one.nodes == [node.id])
            && before.count_on_gpus(node, need) > 0
            && after.count_on_gpus(node, need) == 0
    };
    if cluster.ready().any(is_taken) {
        return Err(room::fault("reserved GPU taken", cluster, need.key()));
    }
    Ok(())
}

pub(super) fn check(cluster: &mut Cluster, need: &Need) -> Result<(), Fault> {
    let reasons = cluster.why(&need.name());
    let has = |code| reasons.iter().any(|reason| reason.code == code);

    // There is nothing to take away from a task that no node could hold.
    if has(ReasonCode::BeingPlaced) || !Held::nothing(cluster).has_room(cluster.ready(), need) {
        return Ok(());
    }
    cluster.note("answers of why");
    let mut state = cluster.state().clone();
    let mut input = input_now(cluster);
    if LACK_OF_ROOM.into_iter().any(has) {
        keep_stranded_quota(cluster, &mut state, need);
    }
    // Tasks for which a quota or the lock is too small are in nobody's way, and must not get into it when that grows.
    for other in room::waiting(cluster.state()) {
        if !Held::nothing(cluster).is_within_limits(&other) {
            take_out_of_queue(&mut state, cluster.now_ms, other.id, need);
        }
    }
    for reason in &reasons {
        take_away(cluster, &mut state, &mut input, need, reason);
    }

    // Others may be first for what has become free. But if nobody takes it, something else is in the way.
    let before = kept_nodes(cluster.state(), &input);
    let is_kept_anew = kept_nodes(&state, &input)
        .iter()
        .any(|kept| !need.is_of(kept.task) && !before.iter().any(|old| old.covers(kept)));
    let preempts = !plan(&state, &input).preempted.is_empty();
    let moves = is_kept_anew || preempts || starts(&input, state.clone(), |_| true);

    for run in state.runs().clone().ids() {
        take_out_of_queue(&mut state, cluster.now_ms, run, need);
    }

    let lacks_room = LACK_OF_ROOM.into_iter().any(has);
    // Without the quota or the lock, the tasks that are ahead claim more.
    let is_behind = (has(ReasonCode::Quota) || has(ReasonCode::Locked))
        && (has(ReasonCode::Behind) || has(ReasonCode::FairShare));
    if (moves || lacks_room || is_behind) && starts(&input, state, |run| run == need.id) {
        Ok(())
    } else {
        Err(room::fault("incomplete answer of why", cluster, need.key()))
    }
}

/// Nodes that a plan keeps for a task.
struct Kept {
    task: (RunId, u32),
    nodes: Vec<NodeId>,
    /// Until this time, short tasks may still use them.
    from_ms: u64,
}

impl Kept {
    /// Whether `other` leaves to other tasks all that this does.
    fn covers(&self, other: &Kept) -> bool {
        self.task == other.task && self.nodes == other.nodes && self.from_ms <= other.from_ms
    }
}

/// What the next plan keeps.
fn kept_nodes(state: &State, input: &PlacementInput) -> Vec<Kept> {
    let expected = plan(state, input).expected.into_iter();
    let mut kept = Vec::from_iter(expected.map(|one| Kept {
        task: one.task,
        nodes: one.nodes,
        from_ms: one.at_ms,
    }));
    if state.nodes().keys().all(|id| input.nodes.contains_key(id)) {
        return kept;
    }

    // A gang that waits for a disconnected node keeps its other nodes without an expected start.
    let is_gang = |(id, task): (RunId, u32)| {
        state.run(id).is_some_and(|run| run.spec.tasks[task as usize].gang.is_some())
    };
    let explained = plan(state, &PlacementInput { explains: true, ..input.clone() });
    for obstacle in explained.obstacles.into_values().flatten() {
        if let Obstacle::Reserved { task, nodes } = obstacle
            && is_gang(task)
            && explained.expected.iter().all(|one| one.task != task)
        {
            kept.push(Kept { task, nodes, from_ms: 0 });
        }
    }
    kept
}

/// A child may use the quota of CPUs that it cannot borrow. It would lose that when the nodes of its
/// parents grow, so the quota grows by as much.
fn keep_stranded_quota(cluster: &Cluster, state: &mut State, need: &Need) {
    let owner = need.run.spec.owner.clone();
    let stranded_milli = Held::nothing(cluster).stranded_milli(need);
    let Some(limit_milli) = room::quota(state, &owner)[room::CPUS] else { return };
    if stranded_milli > 0 {
        let quota = Quota { cpu_milli: Some(limit_milli + stranded_milli), ..Quota::default() };
        let set = record::SetQuota { owner, quota: Some(quota.into()), ..Default::default() };
        apply(state, cluster.now_ms, Kind::SetQuota(set.into()));
    }
}

/// Takes the tasks of a run out of the queue, except for that of `need`.
fn take_out_of_queue(state: &mut State, now_ms: u64, id: RunId, need: &Need) {
    if id != need.id {
        apply(state, now_ms, Kind::HoldRun(record::HoldRun { run: id.0, ..Default::default() }));
        return;
    }

    // Canceling a task can queue a later one that needs it, so each is looked up in the new state.
    for task in (0..need.run.tasks.len() as u32).filter(|task| *task != need.task) {
        if state.run(id).is_some_and(|run| !run.tasks[task as usize].queued.is_empty()) {
            let cancel = record::Cancel { run: id.0, task: Some(task), ..Default::default() };
            apply(state, now_ms, Kind::Cancel(cancel));
        }
    }
}

fn take_away(
    cluster: &Cluster,
    state: &mut State,
    input: &mut PlacementInput,
    need: &Need,
    reason: &Reason,
) {
    let mut commit = |kind| _ = apply(state, cluster.now_ms, kind);
    match reason.code {
        ReasonCode::Quota => {
            let all = Some(Quota::NO_LIMIT);
            let counted = [(model::gpus::NAME.to_owned(), Quota::NO_LIMIT)].into();
            let quota = Some(
                Quota {
                    cpu_milli: all,
                    memory_bytes: all,
                    tasks: all,
                    counted,
                    ..Quota::default()
                }
                .into(),
            );
            commit(Kind::SetQuota(
                record::SetQuota {
                    owner: need.run.spec.owner.clone(),
                    quota,
                    ..Default::default()
                }
                .into(),
            ));
        }
        ReasonCode::Locked => {
            commit(Kind::SetLock(record::SetLock {
                name: LOCK.to_owned(),
                size: 1_000,
                ..Default::default()
            }));
        }
        ReasonCode::KeptFree => {
            for run in reason
                .text
                .split("run ")
                .skip(1)
                .filter_map(|rest| rest.split([',', ' ']).next()?.parse().ok())
            {
                take_out_of_queue(state, cluster.now_ms, RunId(run), need);
            }
        }
        ReasonCode::Preempts => {
            ends_of_victims(cluster, need.id).into_iter().map(Kind::Report).for_each(commit);
        }
        // The node gets more of everything. A reason without a node is about all of them.
        code if LACK_OF_ROOM.contains(&code) => {
            for node in
                cluster.ready().filter(|node| reason.node.is_empty() || node.name == reason.node)
            {
                input.nodes[&node.id].limits.tasks_max = u64::MAX;
                let labels = node.labels.clone().into_iter();
                commit(Kind::RegisterNode(record::RegisterNode {
                    node_id: node.id.to_bytes(),
                    name: node.name.clone(),
                    capacity: Some(proto::resources(
                        node.capacity.times(30),
                        &node.counted.times(30),
                    )),
                    labels: labels.map(|(key, value)| proto::job::Label { key, value }).collect(),
                    unmet_needs: node.unmet_needs.iter().map(ToString::to_string).collect(),
                    boot_id: node.boot_id.clone(),
                    supervisor_id: node.supervisor.to_bytes(),
                    ..Default::default()
                }));
            }
        }
        _ => {}
    }
}

/// What the nodes will report of the attempts that are being preempted for a run.
fn ends_of_victims(cluster: &Cluster, preemptor: RunId) -> Vec<Report> {
    let end = |Placed { attempt, live, .. }| {
        let (cause, _) = live.stop.filter(|(_, because)| because.actor == Actor::Run(preemptor))?;
        let ending = match live.started_us {
            0 => Ending::NotStarted(NotStarted::Withdrawn),
            _ => Ending::Exited { code: 0 },
        };
        let outcome = Outcome { stopped: Some(cause.for_node()), ..Outcome::from_ending(ending) };
        let end = AttemptEnd { attempt: Some(attempt.into()), outcome: Some(outcome.into()) };
        Some(Report { ends: vec![end], ..report(cluster, live.node) })
    };
    cluster.placed().into_iter().filter_map(end).collect()
}

/// The input of a plan for the moment that `why` speaks of. The time of the state may be earlier.
fn input_now(cluster: &Cluster) -> PlacementInput {
    PlacementInput { now_ms: cluster.now_ms, ..cluster.input(false) }
}

/// Whether the next plan places an element of such a run.
fn starts(input: &PlacementInput, mut state: State, is_it: impl Fn(RunId) -> bool) -> bool {
    let plan = plan(&state, input);
    let mut events = plan.commands().flat_map(|kind| apply(&mut state, input.now_ms, kind).events);
    events.any(|event| matches!(event, Event::Assigned { run, .. } if is_it(run)))
}
