//! Registered jobs with schedules, and locks.
//!
//! Whoever leads and whatever the clocks show, each tick is in the ledger once each time that the
//! clock passes it, none runs twice, none is lost inside its window, and runs that must not overlap never do. The expected
//! ticks are computed here, and must never be taken from the code that is tested.

mod clients;
mod due;
mod grid;
mod ledger;
mod locks;
mod triggers;

use std::collections::{BTreeMap, BTreeSet};

use model::{RunId, ScheduleId, TickOutcome, TickRecord, Trigger};
use proto::record::{Batch, Command, command::Kind};
use reactor::control::LeaderId;
use state_machine::{Applied, Event};

use super::{SECOND, World, note};
use crate::Ticks;
use due::Author;
pub(super) use ledger::Ledger;
use ledger::TickRun;
pub(super) use locks::LockSizes;
pub(super) use triggers::Taken;

/// What has happened in all incarnations. Unlike the oracle, it never returns to an earlier state.
#[derive(Debug, Default)]
pub(super) struct Schedules {
    clients: clients::Clients,
    /// The earliest time that each leader may have gone by while it led.
    led_since_ms: BTreeMap<LeaderId, u64>,
    skews: BTreeMap<usize, RecentSkew>,
    runs: BTreeMap<RunId, TickRun>,
    /// The incarnation in which each tick has last run, unless that was on request.
    ran: BTreeMap<((ScheduleId, u64), u64), u16>,
    placed_with: locks::PlacedWith,
    pub(super) ticks: Ticks,
}

/// A control part may go by its clock as it was, until a jump has lasted this long.
const SETTLE_US: u64 = 15 * SECOND;

/// The error of a host's clock, as its control part has seen it lately.
#[derive(Debug, Default)]
struct RecentSkew {
    last_ms: i64,
    last_since_us: u64,
    lowest_ms: i64,
}

impl RecentSkew {
    /// Takes a reading, and returns how far behind it the control part's time may be.
    fn lag_ms(&mut self, skew_ms: i64, now_us: u64) -> u64 {
        if skew_ms != self.last_ms {
            (self.last_ms, self.last_since_us) = (skew_ms, now_us);
            self.lowest_ms = self.lowest_ms.min(skew_ms);
        } else if now_us - self.last_since_us > SETTLE_US {
            self.lowest_ms = skew_ms;
        }
        skew_ms.abs_diff(self.lowest_ms)
    }
}

impl World {
    /// Records a reading of a control part's wall clock.
    pub(super) fn note_leader_clock(&mut self, host: usize, unix_ms: u64) {
        let recent = self.schedules.skews.entry(host).or_default();
        let unix_ms = unix_ms - recent.lag_ms(self.hosts[host].skew_ms, self.now_us);
        let Some(leader) = self.hosts[host].leads_as else { return };
        let since_ms = self.schedules.led_since_ms.entry(leader).or_insert(unix_ms);
        *since_ms = unix_ms.min(*since_ms);
    }

    /// Checks what a batch has done to schedules.
    pub(super) fn check_ticks(&mut self, leader: LeaderId, batch: &Batch, applied: &Applied) {
        if !self.profile.schedules {
            return;
        }
        self.note_lock_sizes(batch, applied);
        if let Err(what) = self.check_triggers(batch, applied) {
            return self.broken(what);
        }
        for event in &applied.events {
            if let Event::Tick(entry) | Event::PausedTick(entry) = event {
                let TickRecord { schedule, tick, count, trigger, outcome, run, .. } = &**entry;
                let at_ms = tick.at_ms;
                note!(self, "ledger: {schedule} {at_ms} × {count}, {trigger}: {outcome} {run:?}");
                count_entry(&mut self.schedules.ticks, entry);
            }
        }
        let author = Author {
            leader,
            since_ms: self.schedules.led_since_ms.get(&leader).copied().unwrap_or_default(),
            is_sole_voter: self.profile.sole_voter,
            stamp_ms: self.oracle.state.time_ms(),
        };
        match self.oracle.ledger.apply(batch, applied, author) {
            Ok(started) => started.into_iter().for_each(|run| self.tick_ran(run)),
            Err(what) => return self.broken(what),
        }
        for event in &applied.events {
            let Event::RunCreated { run } = event else { continue };
            let source = self.oracle.runs.get(run).and_then(|run| run.spec.source.as_ref());
            let tick_ms = source.map(|source| source.tick_ms).filter(|ms| *ms > 0);
            if tick_ms != self.schedules.runs.get(run).map(|run| run.tick_ms) {
                self.broken(format!("run {run} is for tick {tick_ms:?}, but not in the ledger"));
            }
        }
        let is_rewind = |command: &Command| matches!(command.kind, Some(Kind::RewindSchedules(_)));
        let has_rewound = batch.commands.iter().any(is_rewind);
        self.schedules.ticks.rewinds += u64::from(has_rewound);
        self.oracle.ledger.due.follow_rewinds(&self.oracle.state, has_rewound);
        if let Some(what) = self.oracle.ledger.hole(&self.oracle.state) {
            self.broken(what);
        }
    }

    /// Records the run of a tick. A restored cluster may repeat only ticks that were still to come
    /// by the clock of the restore.
    fn tick_ran(&mut self, run: TickRun) {
        let TickRun { tick_ms, trigger, .. } = run;
        if !matches!(trigger, Trigger::Manual | Trigger::Backfill) {
            let current = self.incarnations.current();
            let before = self.schedules.ran.insert((run.of.clone(), tick_ms), current);
            let is_known = tick_ms <= self.oracle.ledger.due.restored_ms;
            if before.is_some_and(|before| before == current || is_known) {
                self.broken(format!("tick {tick_ms} of {} runs a second time", run.of.0));
            }
        }
        self.schedules.runs.insert(run.run, run);
    }

    /// Checks the running processes against overlap policies and locks.
    pub(super) fn check_exclusion(&mut self) {
        if !self.profile.schedules {
            return;
        }
        let live = self.processes.live().filter(|process| !self.outlives_its_lease(process));
        let live: Vec<_> = live.collect();
        let runs: BTreeSet<RunId> = live.iter().map(|of| of.attempt.element.run).collect();
        let runs: Vec<_> = runs.iter().filter_map(|run| self.schedules.runs.get(run)).collect();
        let overlap = runs.iter().find_map(|later| {
            let earlier = runs.iter().find(|earlier| later.excludes(earlier))?;
            let (of, earlier, later) = (&later.of.0, earlier.run, later.run);
            Some(format!("processes of the runs {earlier} and {later} of {of} live at once"))
        });
        if let Some(what) = overlap.or_else(|| self.exceeded_lock(&live)) {
            self.broken(what);
        }
    }
}

fn count_entry(ticks: &mut Ticks, entry: &TickRecord) {
    let of = match (entry.outcome, entry.trigger) {
        (TickOutcome::Ran, Trigger::Schedule) => &mut ticks.on_time,
        (TickOutcome::Ran, Trigger::Failover) => &mut ticks.failed_over,
        (TickOutcome::Ran, Trigger::CatchUp) => &mut ticks.caught_up,
        (TickOutcome::Ran, Trigger::Manual | Trigger::Backfill) => &mut ticks.requested,
        (TickOutcome::Overlap, _) => &mut ticks.overlapped,
        (TickOutcome::Replaced, _) => &mut ticks.replaced,
        (TickOutcome::Window | TickOutcome::Max, _) => &mut ticks.missed,
        (TickOutcome::Restore, _) => &mut ticks.unknown,
        _ => return,
    };
    *of += 1;
}
