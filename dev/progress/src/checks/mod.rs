//! What has to hold after each second. The checks do their own arithmetic, in [`room`].

mod awaited;
pub(crate) mod each_node;
pub(crate) mod plans;
mod pools;
mod room;
mod starts;
mod why;

use std::collections::BTreeMap;

use model::Attempt;
use state_machine::NodeLimits;

use crate::Fault;
use crate::cluster::{Cluster, Placed};
use crate::draw::Incident;
use crate::random::Random;
use crate::work::Programs;
use room::{Held, Need};

#[derive(Default)]
pub(crate) struct Checks {
    starts: starts::Starts,
    pools: pools::Pools,
    promises: why::Promises,
    /// The CPUs that each attempt had reserved at the last check, in thousandths.
    reserved_cpu_milli: Vec<(Attempt, u64)>,
    /// The sum of those over all seconds before the last check.
    reserved_cpu_ms: BTreeMap<Attempt, u64>,
}

impl Checks {
    /// Forgets the promises of `why` if the incident is a good reason for a delay.
    pub(crate) fn note_incident(&mut self, incident: Incident) {
        use Incident::{Move, NewLeader, Rerun, ShiftTime, Signal};
        if !matches!(incident, NewLeader | ShiftTime | Move | Signal | Rerun) {
            self.promises = why::Promises::default();
        }
    }

    pub(crate) fn check(
        &mut self,
        random: &Random,
        cluster: &mut Cluster,
        programs: &Programs,
    ) -> Result<(), Fault> {
        for (attempt, cpu_milli) in &self.reserved_cpu_milli {
            *self.reserved_cpu_ms.entry(*attempt).or_default() += cpu_milli;
        }
        self.reserved_cpu_milli = reserved_cpu_milli(cluster);
        if !cluster.hanging.is_empty() {
            // A start that hangs holds its room for longer than its timeout.
            self.promises = why::Promises::default();
        }

        let held = Held::by(cluster, |_| true);
        let waiting = room::waiting(cluster.state());
        self.starts.check(cluster, &held, &waiting)?;
        self.pools.check(cluster, &held, &waiting)?;
        self.promises.check(cluster, &waiting)?;
        each_node::check(cluster)?;
        awaited::check(cluster)?;
        if self.starts.fitting.keys().next().is_some() {
            cluster.note("seconds with room kept");
        }

        if waiting.is_empty() || !random.chance(200) {
            return Ok(());
        }
        let others: Vec<&Need> =
            waiting.iter().filter(|need| !programs.of(need.spec()).is_stream).collect();
        let need = if others.is_empty() || random.chance(300) {
            &waiting[0]
        } else {
            random.pick(&others)
        };
        why::check(cluster, need)
    }

    /// Whether all has run that can. That it has not is a fault at the `last` time of asking.
    pub(crate) fn is_settled(
        &mut self,
        cluster: &Cluster,
        programs: &Programs,
        last: bool,
    ) -> Result<bool, Fault> {
        self.starts.is_settled(cluster, programs, last)
    }

    /// The CPU time that has been reserved, without that of attempts which never started.
    fn charged_cpu_ms(&self, cluster: &Cluster) -> i64 {
        let share = |attempt: &Attempt, cpu_ms: u64| {
            if cluster.never_started.contains(attempt) { 0 } else { cpu_ms.cast_signed() }
        };
        let reserved = self.reserved_cpu_ms.iter().map(|(attempt, cpu_ms)| share(attempt, *cpu_ms));
        let loans = cluster.inherited_loans.iter();
        let moved =
            loans.map(|loan| share(&loan.borrower, loan.cpu_ms) - share(&loan.lender, loan.cpu_ms));
        reserved.chain(moved).sum()
    }

    pub(crate) fn check_usage(&self, cluster: &Cluster) -> Result<(), Fault> {
        let by = query::sharing::GroupBy::Owner;
        let now_ms = cluster.now_ms;
        let anybody = model::Observer::default();
        let usage =
            query::sharing::usage(&cluster.view, &cluster.history, 0..now_ms, by, &anybody, now_ms);
        let told: f64 = usage.rows.iter().map(|row| row.cpu_hours_reserved * 3_600.0).sum();
        let counted = self.charged_cpu_ms(cluster) as f64 / 1_000.0;
        if (told - counted).abs() < 0.01 {
            Ok(())
        } else {
            Err(format!("wrong usage: it has {told:.2} CPU seconds, and {counted} were reserved"))
        }
    }
}

/// An attempt that was given in advance has its room from its start, and any other from its placement.
fn reserved_cpu_milli(cluster: &Cluster) -> Vec<(Attempt, u64)> {
    let has_room =
        |one: &Placed| one.live.started_us > 0 || !cluster.in_advance.contains(&one.attempt);
    let with_room = cluster.placed().into_iter().filter(has_room);
    with_room.map(|one| (one.attempt, one.at.own().cpu_milli)).collect()
}

/// An element that has run out of memory is retried with twice as much if that could be had, and only then.
pub(crate) fn gets_more_memory(cluster: &Cluster, ended: &Placed) -> Result<(), Fault> {
    let state = cluster.state();
    let Placed { at, run, attempt, live } = ended;
    let mut need = Need::of(at.run, run, at.task, at.ordinal);
    need.each[room::MEMORY] = 2 * at.wants.memory_bytes;

    let idle = Held::nothing(cluster);
    let healthy = state.nodes().values().filter(|node| !node.is_degraded() || node.id == live.node);
    let mut nodes = healthy.chain(state.pools().open().map(|pool| &pool.template));
    let quota_bytes = state.sharing().quota(&run.spec.owner).and_then(|quota| quota.memory_bytes);
    let could = nodes.any(|node| idle.count_within(node, NodeLimits::default(), &need) > 0)
        && !run.tasks[at.task as usize].max_failed_exceeded
        && quota_bytes.is_none_or(|most| need.each[room::MEMORY] <= most);

    let raised_bytes = state
        .run(at.run)
        .map_or(0, |run| run.tasks[at.task as usize].raised_memory_bytes(at.ordinal));
    let gets_more = raised_bytes > live.raised_memory_bytes;
    if could == gets_more {
        Ok(())
    } else {
        Err(format!("more memory: {attempt} could have it: {could}, and gets it: {gets_more}"))
    }
}
