//! The nodes: they start what has room, and report what their tasks do.

use std::collections::BTreeMap;

use model::{Attempt, Element, Ending, NodeId, NotStarted, Outcome, StopCause, TaskState};
use proto::job::{AttemptEnd, AttemptStart};
use proto::record::{Report, command::Kind};
use state_machine::Event;

use crate::Fault;
use crate::clients::Clients;
use crate::cluster::{Cluster, Placed, report};
use crate::draw::{SECOND, Scenario, Setting, setup};
use crate::incidents::shared_directory;
use crate::work::Lasts;

pub(crate) struct Nodes<'a> {
    scenario: &'a Scenario,
    /// How long elements have run before their last checkpoint.
    saved_ms: BTreeMap<Element, u64>,
}

/// The attempts on the nodes that answer.
fn attempts(cluster: &Cluster) -> Vec<(NodeId, u64)> {
    let nodes = cluster.state().nodes().values().filter(|node| cluster.view.is_ready(node.id));
    nodes.flat_map(|node| node.assigned.keys().map(|seq| (node.id, *seq))).collect()
}

fn start_hangs(cluster: &Cluster, placed: &Placed) -> bool {
    let needs_directory = shared_directory().includes(placed.spec());
    needs_directory && cluster.hanging.contains(&placed.live.node) && !placed.at.prefetched
}

/// Lets the nodes on which a start has hung for a while report the shared directory.
fn notice_hangs(cluster: &mut Cluster) {
    let need = shared_directory().to_string();
    for (node, seq) in attempts(cluster) {
        let Some(placed) = cluster.find(node, seq) else { continue };
        let has_hung = start_hangs(cluster, &placed)
            && placed.live.started_us == 0
            && cluster.now_ms >= placed.live.placed_ms + 3 * SECOND;
        if has_hung && !cluster.registration(node).unmet_needs.contains(&need) {
            cluster.registration(node).unmet_needs.push(need.clone());
            cluster.report_condition(node);
        }
    }
}

impl<'a> Nodes<'a> {
    pub(crate) fn new(scenario: &'a Scenario) -> Nodes<'a> {
        Nodes { scenario, saved_ms: BTreeMap::new() }
    }

    pub(crate) fn report_starts(&self, cluster: &mut Cluster) {
        for (node, seq) in attempts(cluster) {
            let Some(placed) = cluster.find(node, seq) else { continue };
            let work = self.scenario.programs.of(placed.spec());
            if start_hangs(cluster, &placed) {
                continue;
            }
            let Placed { at, attempt, live, .. } = placed;
            let is_slow = work.starts_slowly && !cluster.in_advance.contains(&attempt);
            let is_due = !is_slow || cluster.now_ms >= live.placed_ms + SECOND;
            if live.started_us == 0 && !at.prefetched && is_due {
                let start = AttemptStart {
                    attempt: Some(attempt.into()),
                    started_us: cluster.now_ms * 1000,
                    has_printed: false,
                };
                cluster
                    .commit(Kind::Report(Report { starts: vec![start], ..report(cluster, node) }));
            }
        }
    }

    pub(crate) fn report_ends(
        &mut self,
        cluster: &mut Cluster,
        clients: &Clients<'_>,
    ) -> Result<(), Fault> {
        cluster.prefetching.clear();
        if !cluster.hanging.is_empty() {
            notice_hangs(cluster);
        }
        for (node, seq) in attempts(cluster) {
            let Some(placed) = cluster.find(node, seq) else { continue };
            let Some(outcome) = self.outcome(cluster, clients, &placed) else { continue };
            let attempt = placed.attempt;

            // A node on which something has just ended gets work in advance.
            if self.scenario.has(Setting::Prefetch) {
                cluster.prefetching.insert(node);
            }
            let is_periodic = outcome.is_checkpointed() && placed.live.stop.is_none();
            let may_wait = is_periodic && has_lost_gpu(cluster, node, seq);
            let is_out_of_memory = outcome.exceeded_memory();
            if outcome.is_unreachable() {
                cluster.note("starts that were given up");
            }
            let before = cluster.events.len();
            let end = AttemptEnd { attempt: Some(attempt.into()), outcome: Some(outcome.into()) };
            cluster.commit(Kind::Report(Report { ends: vec![end], ..report(cluster, node) }));

            if is_periodic && !may_wait {
                cluster.note("periodic checkpoints");
                check_goes_on(attempt, &cluster.events[before..])?;
            }
            if is_out_of_memory {
                cluster.note("out of memory");
                crate::checks::gets_more_memory(cluster, &placed)?;
            }
        }
        Ok(())
    }

    /// How an attempt ends now, if it does.
    fn outcome(
        &mut self,
        cluster: &Cluster,
        clients: &Clients<'_>,
        placed: &Placed,
    ) -> Option<Outcome> {
        let Placed { at, attempt, live, .. } = placed;
        let spec = placed.spec();
        let work = self.scenario.programs.of(spec);
        let is_on_bad_node = work.has_bad_node && live.node == setup::node_id(1);
        let asked = live.stop.as_ref().map(|(cause, _)| cause.for_node());
        if live.succeeded.is_some() {
            return None;
        }
        if live.started_us == 0 {
            if is_on_bad_node && work.starts_slowly && asked.is_none() {
                let missing = NotStarted::NotFound("no such file".to_owned());
                return Some(Outcome::from_ending(Ending::NotStarted(missing)));
            }
            let node = cluster.state().node(live.node)?;
            if start_hangs(cluster, placed) && node.unmet_need_of(spec).is_some() && asked.is_none()
            {
                let hung = NotStarted::Unreachable("its directory hangs".to_owned());
                return Some(Outcome::from_ending(Ending::NotStarted(hung)));
            }
            let stopped = asked.or(cluster.withdrawn.contains(attempt).then_some(StopCause::Drain));
            let returned = Outcome::from_ending(Ending::NotStarted(NotStarted::Withdrawn));
            return stopped.map(|_| Outcome { stopped, ..returned });
        }

        let ran_ms = cluster.now_ms - live.started_us / 1000;
        let all_ms = ran_ms + self.saved_ms.get(&attempt.element).copied().unwrap_or(0);
        let used_ms = ran_ms + placed.run.tasks[at.task as usize].progress.get(at.ordinal).ran_ms;
        let is_done = match work.lasts {
            Lasts::ForEver => false,
            Lasts::UntilEnded(_) => {
                let awaited = clients.awaited.get(&attempt.element);
                awaited
                    .is_some_and(|run| run.is_none_or(|run| !cluster.state().runs().contains(run)))
            }
            Lasts::Between(least, most) => {
                let mixed = splitmix::mix(at.run.0 << 16 | u64::from(at.ordinal));
                all_ms >= (least + mixed % (most - least + 1)) * SECOND
            }
        };

        let every_ms = spec.checkpoint.as_ref().map(|own| own.every_ms).filter(|ms| *ms > 0);
        let mut outcome = Outcome {
            started_us: live.started_us,
            ended_us: cluster.now_ms * 1000,
            ..Outcome::from_ending(Ending::Exited { code: 0 })
        };
        if at.wants.memory_bytes < work.memory_bytes && asked.is_none() {
            let memory_limit_bytes = at.wants.memory_bytes;
            outcome.usage = model::Usage {
                oom: Some(model::Oom::Limit),
                memory_limit_bytes,
                ..Default::default()
            }
            .into();
            return Some(Outcome { ending: Ending::Signaled { signal: 9 }, ..outcome });
        }

        outcome.stopped = match asked {
            Some(cause) => Some(cause),
            None if is_on_bad_node || (is_done && attempt.number <= work.failures) => {
                return Some(Outcome { ending: Ending::Exited { code: 1 }, ..outcome });
            }
            None if is_done => {
                if placed.run.spec.tasks.iter().any(|task| task.graph.each.is_some()) {
                    outcome.results.items = Some("a\nb\nc\n".into());
                }
                return Some(outcome);
            }
            None if spec.timeout_ms > 0 && used_ms >= spec.timeout_ms => Some(StopCause::Timeout),
            None if every_ms.is_some_and(|ms| ran_ms >= ms) => Some(StopCause::Checkpoint),
            None => return None,
        };
        if outcome.stopped == Some(StopCause::Checkpoint) {
            self.saved_ms.insert(attempt.element, all_ms);
            let stored = model::Artifacts { tree: [1; 32], attributes: None, files: 1, bytes: 1 };
            outcome.results =
                model::Results { checkpoint: Some(stored.into()), ..Default::default() }.into();
        }
        Some(outcome)
    }
}

/// Every few seconds, the nodes whose tasks have asked for a reboot come back from it.
pub(crate) fn reboot(cluster: &mut Cluster) {
    if !cluster.now_ms.is_multiple_of(4 * SECOND) {
        return;
    }
    for placed in cluster.placed() {
        let id = placed.live.node;
        let reboot = cluster.state().node(id).and_then(|node| node.reboot);
        let is_asked = reboot.is_some_and(|one| one.seq == placed.live.seq && !one.has_booted);
        if is_asked && placed.live.succeeded.is_some() && cluster.view.is_ready(id) {
            cluster.note("reboots");
            cluster.restart(id);
        }
    }
}

/// Whether an assignment holds a GPU that its next attempt cannot get, since that is drained or missing.
fn has_lost_gpu(cluster: &Cluster, node: NodeId, seq: u64) -> bool {
    let Some(node) = cluster.state().node(node) else { return false };
    let usable = Vec::from_iter(node.gpus().usable_for(model::gpus::WHOLE));
    node.assigned.get(&seq).is_some_and(|at| at.gpus.iter().any(|gpu| !usable.contains(&gpu)))
}

/// A periodic checkpoint is followed by the next attempt at once, and ends nothing else.
fn check_goes_on(attempt: Attempt, events: &[Event]) -> Result<(), Fault> {
    let is_next =
        |event: &Event| matches!(event, Event::Assigned { run, .. } if *run == attempt.element.run);
    let is_cancel = |event: &Event| {
        matches!(
            event,
            Event::Stop { .. } | Event::ElementsEnded { state: TaskState::Canceled, .. }
        )
    };
    if events.iter().any(is_next) && !events.iter().any(is_cancel) {
        Ok(())
    } else {
        Err(format!("stop at a checkpoint: {attempt} or its children do not go on"))
    }
}
