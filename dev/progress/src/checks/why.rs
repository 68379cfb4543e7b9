//! `why` tells the truth: without the obstacles that it names a task starts, and promises are kept.

use std::collections::BTreeMap;

use model::{Actor, Ending, NotStarted, Outcome, Quota, RunId};
use proto::job::AttemptEnd;
use proto::record::{self, Report, command::Kind};
use query::{Reason, ReasonCode};
use reactor::placement::{PlacementInput, Plan, plan};
use state_machine::{Event, State};

use super::room::{Held, Need};
use super::starts::ready;
use crate::Fault;
use crate::cluster::{Cluster, SECOND, apply, find, report};
use crate::work::LOCK;

/// A task that starts slowly has its timeout that much later, and a stop takes a second.
const LATE_MS_MAX: u64 = 3 * SECOND;

/// By when elements were promised to start, with their priority.
#[derive(Default)]
pub(super) struct Promises(BTreeMap<(RunId, u32), (u64, u32)>);

impl Promises {
    pub(super) fn check(&mut self, cluster: &Cluster, waiting: &[Need]) -> Result<(), Fault> {
        let placed = cluster.events.iter().filter_map(|event| match event {
            Event::Assigned { run, .. } => Some(cluster.state().run(*run)?.spec.tasks[0].priority),
            _ => None,
        });
        let highest = placed.chain(waiting.iter().map(|need| need.spec.priority)).max();
        self.0.retain(|element, (_, priority)| {
            highest == Some(*priority)
                && waiting.iter().any(|need| (need.run, need.ordinal) == *element)
        });
        match self.0.iter().find(|(_, (at_ms, _))| cluster.now_ms > at_ms + LATE_MS_MAX) {
            Some(((run, _), (at_ms, _))) => {
                Err(format!("run {run} was promised to start by {at_ms} ms"))
            }
            None => Ok(()),
        }
    }
}

pub(super) fn check(
    cluster: &mut Cluster,
    need: &Need,
    promises: &mut Promises,
) -> Result<(), Fault> {
    let reasons = cluster.why(need.run);
    let has = |code| reasons.iter().any(|reason| reason.code == code);
    let promise =
        reasons.iter().find(|one| one.code == ReasonCode::Next && one.text.contains("within"));
    if let Some(promise) = promise {
        promises
            .0
            .entry((need.run, need.ordinal))
            .or_insert((promise.until_ms, need.spec.priority));
        cluster.note("promises");
    }

    // There is nothing to take away from a task that no node could hold.
    if has(ReasonCode::BeingPlaced) || !Held::default().has_room(ready(cluster), need) {
        return Ok(());
    }
    cluster.note("answers of why");
    let mut state = cluster.state().clone();
    for reason in &reasons {
        take_away(cluster, &mut state, need, reason);
    }

    // Others may be first for what has become free. But if nobody takes it, something else is in the way.
    let reserved = |state: &State| {
        Vec::from_iter(plan_now(cluster, state).expected.into_iter().map(|one| one.task.0))
    };
    let before = reserved(cluster.state());
    let is_kept_anew = reserved(&state).iter().any(|run| *run != need.run && !before.contains(run));
    let preempts = !plan_now(cluster, &state).preempted.is_empty();
    let moves = is_kept_anew || preempts || starts(cluster, state.clone(), |_| true);

    for other in state.runs().clone().ids().filter(|id| *id != need.run) {
        apply(
            &mut state,
            cluster.now_ms,
            Kind::HoldRun(record::HoldRun { run: other.0, ..Default::default() }),
        );
    }

    let lacks_room = has(ReasonCode::NoRoom) || has(ReasonCode::Gang);
    // Without the quota or the lock, the tasks that are ahead claim more.
    let is_behind = (has(ReasonCode::Quota) || has(ReasonCode::Locked)) && has(ReasonCode::Behind);
    if (moves || lacks_room || is_behind) && starts(cluster, state, |run| run == need.run) {
        Ok(())
    } else {
        let texts: Vec<&str> = reasons.iter().map(|reason| reason.text.as_str()).collect();
        Err(format!("run {} does not start without what `why` names: {texts:?}", need.run))
    }
}

fn take_away(cluster: &Cluster, state: &mut State, need: &Need, reason: &Reason) {
    let mut commit = |kind| _ = apply(state, cluster.now_ms, kind);
    match reason.code {
        ReasonCode::Quota => {
            let all = Some(Quota::NO_LIMIT);
            let quota =
                Some(Quota { cpu_milli: all, memory_bytes: all, ..Quota::default() }.into());
            commit(Kind::SetQuota(
                record::SetQuota { owner: need.owner.clone(), quota, ..Default::default() }.into(),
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
                commit(Kind::HoldRun(record::HoldRun { run, ..Default::default() }));
            }
        }
        ReasonCode::Preempts => {
            ends_of_victims(cluster, need.run).into_iter().map(Kind::Report).for_each(commit);
        }
        // The node gets more of everything. A reason without a node is about all of them.
        ReasonCode::NoRoom | ReasonCode::Gang => {
            for node in
                ready(cluster).filter(|node| reason.node.is_empty() || node.name == reason.node)
            {
                let labels = node.labels.clone().into_iter();
                commit(Kind::RegisterNode(record::RegisterNode {
                    node_id: node.id.to_bytes(),
                    name: node.name.clone(),
                    capacity: Some(proto::resources(
                        node.capacity.times(30),
                        &node.counted.times(30),
                    )),
                    labels: labels.map(|(key, value)| proto::job::Label { key, value }).collect(),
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
    let nodes = cluster.state().nodes().values();
    let places = nodes.flat_map(|node| node.assigned.keys().map(|seq| (node.id, *seq)));
    let end = |(node, seq)| {
        let (_, _, attempt, live) = find(cluster, node, seq)?;
        let (cause, _) = live.stop.filter(|(_, because)| because.actor == Actor::Run(preemptor))?;
        let ending = match live.started_us {
            0 => Ending::NotStarted(NotStarted::Withdrawn),
            _ => Ending::Exited { code: 0 },
        };
        let outcome = Outcome { stopped: Some(cause.for_node()), ..Outcome::from_ending(ending) };
        let end = AttemptEnd { attempt: Some(attempt.into()), outcome: Some(outcome.into()) };
        Some(Report { ends: vec![end], ..report(cluster, node) })
    };
    places.filter_map(end).collect()
}

/// A plan for the moment that `why` speaks of. The time of the state may be earlier.
fn plan_now(cluster: &Cluster, state: &State) -> Plan {
    plan(state, &PlacementInput { now_ms: cluster.now_ms, ..cluster.input(false) })
}

/// Whether the next plan places an element of such a run.
fn starts(cluster: &Cluster, mut state: State, is_it: impl Fn(RunId) -> bool) -> bool {
    let plan = plan_now(cluster, &state);
    let mut events =
        plan.commands().flat_map(|kind| apply(&mut state, cluster.now_ms, kind).events);
    events.any(|event| matches!(event, Event::Assigned { run, .. } if is_it(run)))
}
