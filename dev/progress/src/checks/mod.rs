//! What has to hold after each second. The checks do their own arithmetic, in [`room`].

mod pools;
mod room;
mod starts;
mod why;

use state_machine::{Assigned, Run};

use crate::Fault;
use crate::clients::Clients;
use crate::cluster::{Cluster, find};
use crate::random::Random;
use room::{Held, Need};

#[derive(Default)]
pub(crate) struct Checks {
    starts: starts::Starts,
    pools: pools::Pools,
    promises: why::Promises,
    /// The CPUs that were reserved at the last check, in thousandths.
    reserved_cpu_milli: u64,
    /// The sum of the reserved CPUs over all seconds before the last check.
    reserved_cpu_ms: u64,
}

impl Checks {
    pub(crate) fn note_disruption(&mut self) {
        self.promises = why::Promises::default();
    }

    pub(crate) fn check(
        &mut self,
        random: &mut Random,
        cluster: &mut Cluster,
        clients: &Clients,
    ) -> Result<(), Fault> {
        self.reserved_cpu_ms += self.reserved_cpu_milli;
        self.reserved_cpu_milli = reserved_cpu_milli(cluster);

        let held = Held::by(cluster.state(), |_| true);
        let waiting = room::waiting(cluster.state());
        self.starts.check(cluster, &held, &waiting)?;
        self.pools.check(cluster, &held, &waiting)?;
        self.promises.check(cluster, &waiting)?;

        if waiting.is_empty() || clients.is_disrupted() || !random.chance(300) {
            return Ok(());
        }
        let others: Vec<&Need> =
            waiting.iter().filter(|need| !clients.work[&need.run].is_stream).collect();
        let need = if others.is_empty() || random.chance(300) {
            &waiting[0]
        } else {
            random.pick(&others)
        };
        why::check(cluster, need, &mut self.promises)
    }

    /// Whether all has run that can. That it has not is a fault at the `last` time of asking.
    pub(crate) fn is_settled(
        &mut self,
        cluster: &Cluster,
        clients: &Clients,
        last: bool,
    ) -> Result<bool, Fault> {
        self.starts.is_settled(cluster, clients, last)
    }

    pub(crate) fn check_usage(&self, cluster: &Cluster) -> Result<(), Fault> {
        let by = query::sharing::GroupBy::Owner;
        let now_ms = cluster.now_ms;
        let usage = query::sharing::usage(&cluster.view, &cluster.history, 0..now_ms, by, now_ms);
        let told: f64 = usage.rows.iter().map(|row| row.cpu_hours_reserved * 3_600.0).sum();
        let counted = self.reserved_cpu_ms as f64 / 1_000.0;
        if (told - counted).abs() < 0.01 {
            Ok(())
        } else {
            Err(format!("usage has {told:.2} CPU seconds, and {counted} were reserved"))
        }
    }
}

/// An attempt that was given in advance has its room from its start, and any other from its placement.
fn reserved_cpu_milli(cluster: &Cluster) -> u64 {
    let nodes = cluster.state().nodes().values();
    let all = nodes.flat_map(|node| node.assigned.keys().map(|seq| (node.id, *seq)));
    all.filter_map(|(node, seq)| find(cluster, node, seq))
        .filter(|(_, _, attempt, live)| {
            live.started_us > 0 || !cluster.in_advance.contains(attempt)
        })
        .map(|(at, ..)| at.wants.cpu_milli - at.loan.map_or(0, |loan| loan.cpu_milli))
        .sum()
}

/// An element that has run out of memory is retried if twice as much could be had, and only then.
pub(crate) fn gets_more_memory(cluster: &Cluster, run: &Run, at: &Assigned) -> Result<(), Fault> {
    let state = cluster.state();
    let mut need = Need::of(at.run, run);
    need.each[room::MEMORY] = 2 * at.wants.memory_bytes;
    let nothing = Held::default();
    let mut nodes = state.nodes().values().chain(state.pools().open().map(|pool| &pool.template));
    let could = nodes.any(|node| nothing.count_on(node, &need) > 0)
        && nothing.has_memory_in_quota(state, &need);
    let is_retried = state.run(at.run).is_some_and(|run| run.tasks[0].queued.contains(at.ordinal));
    if could == is_retried {
        Ok(())
    } else {
        Err(format!(
            "run {} is out of memory; more could be had: {could}, it is retried: {is_retried}",
            at.run
        ))
    }
}
