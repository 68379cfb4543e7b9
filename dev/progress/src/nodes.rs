//! The nodes: they start what has room, and report what their tasks do.

use std::collections::BTreeMap;

use model::{Attempt, Element, Ending, NodeId, NotStarted, Outcome, StopCause, TaskState};
use proto::job::{AttemptEnd, AttemptStart};
use proto::record::{Report, command::Kind};
use state_machine::{ActiveAttempt, Assigned, Event, Run};

use crate::Fault;
use crate::clients::Clients;
use crate::cluster::{Cluster, SECOND, find, report};
use crate::random::Random;
use crate::work::Lasts;

pub(crate) struct Nodes {
    /// Whether a node on which something has just ended gets work in advance.
    prefetches: bool,
    /// How long elements have run before their last checkpoint.
    saved_ms: BTreeMap<Element, u64>,
}

/// The attempts on the nodes that answer.
fn attempts(cluster: &Cluster) -> Vec<(NodeId, u64)> {
    let nodes = cluster.state().nodes().values().filter(|node| cluster.view.is_ready(node.id));
    nodes.flat_map(|node| node.assigned.keys().map(|seq| (node.id, *seq))).collect()
}

impl Nodes {
    pub(crate) fn new(random: &mut Random) -> Nodes {
        Nodes { prefetches: random.chance(300), saved_ms: BTreeMap::new() }
    }

    pub(crate) fn report_starts(&self, cluster: &mut Cluster, clients: &Clients) {
        for (node, seq) in attempts(cluster) {
            let Some((at, _, attempt, live)) = find(cluster, node, seq) else { continue };
            let is_slow =
                clients.work[&at.run].starts_slowly && !cluster.in_advance.contains(&attempt);
            let is_due = !is_slow || cluster.now_ms >= live.placed_ms + SECOND;
            if live.started_us == 0 && !at.prefetched && is_due {
                cluster.trace(|| format!("{attempt} starts on {}", cluster.view.node_name(node)));
                let start = AttemptStart {
                    attempt: Some(attempt.into()),
                    started_us: cluster.now_ms * 1000,
                };
                cluster
                    .commit(Kind::Report(Report { starts: vec![start], ..report(cluster, node) }));
            }
        }
    }

    pub(crate) fn report_ends(
        &mut self,
        cluster: &mut Cluster,
        clients: &Clients,
    ) -> Result<(), Fault> {
        cluster.prefetching.clear();
        for (node, seq) in attempts(cluster) {
            let Some((at, run, attempt, live)) = find(cluster, node, seq) else { continue };
            let Some(outcome) = self.outcome(cluster, clients, &at, &run, attempt, &live) else {
                continue;
            };

            cluster
                .trace(|| format!("{attempt} ends: {} {:?}", outcome.describe(), outcome.stopped));
            if self.prefetches {
                cluster.prefetching.insert(node);
            }
            let is_periodic = outcome.is_checkpointed() && live.stop.is_none();
            let is_out_of_memory = outcome.exceeded_memory();
            let before = cluster.events.len();
            let end = AttemptEnd { attempt: Some(attempt.into()), outcome: Some(outcome.into()) };
            cluster.commit(Kind::Report(Report { ends: vec![end], ..report(cluster, node) }));

            if is_periodic {
                cluster.note("periodic checkpoints");
                check_goes_on(attempt, &cluster.events[before..])?;
            }
            if is_out_of_memory {
                cluster.note("out of memory");
                crate::checks::gets_more_memory(cluster, &run, &at)?;
            }
        }
        Ok(())
    }

    /// How an attempt ends now, if it does.
    fn outcome(
        &mut self,
        cluster: &Cluster,
        clients: &Clients,
        at: &Assigned,
        run: &Run,
        attempt: Attempt,
        live: &ActiveAttempt,
    ) -> Option<Outcome> {
        let spec = &run.spec.tasks[0];
        let work = &clients.work[&at.run];
        let asked = live.stop.as_ref().map(|(cause, _)| cause.for_node());
        if live.succeeded.is_some() {
            return None;
        }
        if live.started_us == 0 {
            let stopped =
                asked.or(cluster.withdrawn.contains(&attempt).then_some(StopCause::Drain));
            let returned = Outcome::from_ending(Ending::NotStarted(NotStarted::Withdrawn));
            return stopped.map(|_| Outcome { stopped, ..returned });
        }

        let ran_ms = cluster.now_ms - live.started_us / 1000;
        let all_ms = ran_ms + self.saved_ms.get(&attempt.element).copied().unwrap_or(0);
        let is_done = match work.lasts {
            Lasts::ForEver => false,
            Lasts::UntilEnded(job) => job.is_some_and(|job| !cluster.state().runs().contains(job)),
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
            None if is_done => return Some(outcome),
            None if spec.timeout_ms > 0 && all_ms >= spec.timeout_ms => Some(StopCause::Timeout),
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
        Err(format!("a periodic checkpoint of {attempt} stops it, or its children"))
    }
}
