//! What fits starts within a bound, and nothing is passed for ever.

use std::collections::BTreeMap;

use model::RunId;
use state_machine::{Event, Node, State};

use super::room::{self, Held, Need};
use crate::Fault;
use crate::clients::{Clients, describe};
use crate::cluster::{Cluster, SECOND};
use crate::work::{LONGEST_S, Lasts};

/// How long a task may wait beside room on a node that keeps none for another, in milliseconds.
const UNRESERVED_MS_MAX: u64 = 2 * SECOND;
/// How long an attempt may wait on its node while there is other work, in milliseconds.
const IN_ADVANCE_MS_MAX: u64 = 8 * SECOND;
/// For this long nothing may be left to do before a world ends, in milliseconds.
const QUIET_MS: u64 = 30 * SECOND;

#[derive(Default)]
pub(super) struct Starts {
    /// Since when each element fits: anywhere, and on a node without a reservation.
    fits: [BTreeMap<(RunId, u32), u64>; 2],
    /// Since when attempts have waited on their nodes beside other work.
    parked: BTreeMap<(RunId, u32, u64), u64>,
    /// The longest that an element has run which has ended. No guess is far above that.
    longest_ms: u64,
    quiet_since_ms: Option<u64>,
}

/// The nodes that take work and answer.
pub(super) fn ready(cluster: &Cluster) -> std::vec::IntoIter<&Node> {
    let nodes = cluster.state().nodes().values().map(|node| &**node);
    nodes
        .filter(|node| node.takes_work() && cluster.view.is_ready(node.id))
        .collect::<Vec<_>>()
        .into_iter()
}

/// Whether a node keeps room for a task: by a reservation, or while attempts are stopped for it.
pub(super) fn keeps_room(state: &State, node: &Node) -> bool {
    let is_stopping = |at: &state_machine::Assigned| {
        state.run(at.run).is_some_and(|run| run.tasks[0].live[&at.ordinal].stop.is_some())
    };
    state.sharing().reservations().iter().any(|one| one.nodes.contains(&node.id))
        || node.assigned.values().any(is_stopping)
}

impl Starts {
    pub(super) fn check(
        &mut self,
        cluster: &mut Cluster,
        held: &Held,
        waiting: &[Need],
    ) -> Result<(), Fault> {
        let state = cluster.state();
        let now_ms = cluster.now_ms;
        for event in &cluster.events {
            if let Event::RunEnded { last, .. } = event {
                self.longest_ms = self.longest_ms.max(now_ms - last.started_us / 1000);
            }
        }

        let allowed = || waiting.iter().filter(|need| held.is_within_limits(state, need));
        let unreserved = || ready(cluster).filter(|node| !keeps_room(state, node));
        let anywhere = allowed().filter(|need| held.has_room(ready(cluster), need));
        let freely =
            allowed().filter(|need| !need.is_limited(state) && held.has_room(unreserved(), need));
        let key = |need: &Need| (need.run, need.ordinal);
        let waits = [
            room::durations(&mut self.fits[0], anywhere.map(key), now_ms),
            room::durations(&mut self.fits[1], freely.map(key), now_ms),
        ];

        // What blocks has to be as old as a guess is long, and a wrong guess may come in between.
        let bounds_ms = [
            4 * self.longest_ms.max(LONGEST_S * SECOND) + crate::BUSY_S * SECOND,
            UNRESERVED_MS_MAX,
        ];
        for (waits, bound_ms) in waits.iter().zip(bounds_ms) {
            if let Some(((run, _), ms)) = waits.iter().find(|(_, ms)| *ms > bound_ms) {
                let all = BTreeMap::from_iter(
                    waiting.iter().map(|need| (need.run, told(cluster, need.run))),
                );
                return Err(format!(
                    "run {run} has waited for {} s beside room that it could use: {all:?}",
                    ms / SECOND,
                ));
            }
        }

        let mut parked = Vec::new();
        if state.runs().len() > 1 {
            let prefetched =
                ready(cluster).flat_map(|node| &node.assigned).filter(|(_, at)| at.prefetched);
            parked.extend(prefetched.map(|(seq, at)| (at.run, at.ordinal, *seq)));
        }
        let parked = room::durations(&mut self.parked, parked.into_iter(), now_ms);
        if let Some(((run, ..), _)) = parked.iter().find(|(_, ms)| *ms > IN_ADVANCE_MS_MAX) {
            return Err(format!("run {run} is parked on a node behind long tasks"));
        }

        if !waits[0].is_empty() {
            cluster.note("seconds with room kept");
        }
        Ok(())
    }

    pub(super) fn is_settled(
        &mut self,
        cluster: &Cluster,
        clients: &Clients,
        last: bool,
    ) -> Result<bool, Fault> {
        let state = cluster.state();
        let ends = |run: &RunId| matches!(clients.work[run].lasts, Lasts::Between(..));
        let lasting = Held::by(state, |at| !ends(&at.run));
        let nodes = || ready(cluster).chain(room::future_machines(state));
        let could_run = |need: &Need| {
            let has_room = |need: &Need| {
                lasting.is_within_limits(state, need) && lasting.has_room(nodes(), need)
            };
            !clients.work[&need.run].is_stream
                && (has_room(need) || fits_on_parent(cluster, &lasting, need))
        };

        let starved = room::waiting(state).into_iter().find(could_run);
        if last && let Some(need) = &starved {
            let run = need.run;
            let task = describe(&need.spec);
            return Err(format!("run {run} has never started: {task}: {:?}", told(cluster, run)));
        }

        let mut placed = ready(cluster).flat_map(|node| node.assigned.values());
        let goes_on = placed.any(|at| ends(&at.run) && !clients.work[&at.run].is_stream);
        let is_quiet = starved.is_none() && !goes_on && !clients.is_disrupted();
        self.quiet_since_ms = is_quiet.then(|| self.quiet_since_ms.unwrap_or(cluster.now_ms));
        Ok(self.quiet_since_ms.is_some_and(|since_ms| cluster.now_ms >= since_ms + QUIET_MS))
    }
}

/// Whether a child fits if it borrows the CPU of its parent, and needs no other.
fn fits_on_parent(cluster: &Cluster, lasting: &Held, need: &Need) -> bool {
    let state = cluster.state();
    let parent =
        state.run(need.run).and_then(|run| state.run(run.spec.graph.parent?.attempt.element.run));
    let node = parent.and_then(|parent| Some(parent.tasks[0].live.get(&0)?.node));
    let mut rest = need.clone();
    rest.each[room::CPUS] -= 1_000;
    need.spec.gang.is_none()
        && rest.each[room::CPUS] == 0
        && lasting.is_within_limits(state, &rest)
        && lasting.has_room(ready(cluster).filter(|one| Some(one.id) == node), &rest)
}

fn told(cluster: &Cluster, run: RunId) -> Vec<String> {
    cluster.why(run).into_iter().map(|reason| reason.text).collect()
}
