//! What keeps a fleet busy: schedules, arrays, graphs, locks, gangs, and a long task on the machine of each event.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use checker::jobs::{self, Kind};
use checker::ticks::Schedules;
use checker::{Clients, Incidents, Node as _, StopOnDrop, TaskLog, Verdict, witness};
use testkit::{Rng, pause};

use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::polling;

/// Schedules work again within a minute after a clock has been corrected.
const TICK_TIMEOUT: Duration = Duration::from_secs(60);

/// Work that is going on.
pub(crate) struct Work<'a> {
    fleet: &'a Fleet,
    task_log: &'a TaskLog,
    clients: Clients<'a, Machine>,
    /// The runs whose tasks write to the witness.
    witnessed: Mutex<Vec<(u64, Kind)>>,
}

/// Keeps the fleet busy while `events` runs. Then waits for the end of all work, and fails unless it is as it must be.
pub(crate) fn during(fleet: &Fleet, rng: &mut Rng, events: impl FnOnce(&Work<'_>, &mut Rng)) {
    let mut task_log = TaskLog::below(&fleet.site.shared());
    // It is deleted with the site, so a fleet that is kept after a failure still has it.
    let log_dir = task_log.keep();
    let clients = Clients::new(&fleet.machines, &log_dir);
    let work = Work { fleet, task_log: &task_log, clients, witnessed: Mutex::default() };
    let schedules = Schedules::apply(&fleet.machines[0], &log_dir);

    let (is_over, mut of_clients) = (AtomicBool::new(false), rng.fork());
    std::thread::scope(|scope| {
        let _over = StopOnDrop(&is_over);
        scope.spawn(|| work.submit_until(&is_over, &mut of_clients));
        events(&work, rng);
    });
    work.judge(schedules, rng);
}

impl Work<'_> {
    /// Runs a task on a machine from before `event` until after it. Returns how often the task has started.
    pub(crate) fn with_long_task(
        &self,
        machine: &Machine,
        rng: &mut Rng,
        event: impl FnOnce(),
    ) -> usize {
        let run = self.clients.submit_waiting(&machine.node_id().unwrap(), rng);
        polling::within(Machine::LEASE * 2, || {
            if self.task_log.starts(run) > 0 {
                return Ok(());
            }
            let why = self.fleet.machines[0].try_run(&format!("windlass why {run}"))?;
            Err(format!("the long task has not started on {}: {why}", machine.name))
        });
        event();
        self.task_log.release(run);
        self.task_log.starts(run)
    }

    /// Waits until a tick has run that is due from now on.
    pub(crate) fn until_tick(&self) {
        let clock = self.fleet.site.clock();
        let from_ms = clock.now_ms();
        polling::within(TICK_TIMEOUT, || {
            // A wrong clock may have run ticks of the future.
            let since = from_ms..=clock.now_ms();
            let seen = witness::read(self.task_log.path());
            if seen.iter().filter_map(|line| line.tick_ms).any(|tick_ms| since.contains(&tick_ms)) {
                return Ok(());
            }
            let schedules = self.fleet.machines[0].try_run("windlass schedule ls")?;
            Err(format!("no tick has run since the event:\n{schedules}"))
        });
    }

    fn submit_until(&self, is_over: &AtomicBool, rng: &mut Rng) {
        while !is_over.load(Ordering::Relaxed) {
            for kind in [Kind::Graph, Kind::Locked, Kind::Gang] {
                let (job, key) = (kind.job(self.task_log.path()), rng.from(0, u64::MAX));
                let run = self.clients.submit_until_acknowledged(&job, &key.to_string(), rng);
                self.witnessed.lock().unwrap().push((run, kind));
                self.clients.submit(rng);
                pause(rng.ms(1_500, 3_500));
            }
        }
    }

    fn judge(self, schedules: Schedules, rng: &mut Rng) {
        let machines = &self.fleet.machines;
        let ledger = schedules.end(&machines[0], &self.fleet.site.clock().skipped_ms());
        let incidents = Incidents::default();
        let verdict = Verdict::once_all_ended(machines, self.task_log, &incidents);
        verdict.assert_no_node_lost();
        println!("{}", verdict.check(&self.clients.accepted.into_inner().unwrap(), rng));

        let seen = witness::read(self.task_log.path());
        println!("{}", ledger.check(&seen));
        jobs::check(&self.witnessed.into_inner().unwrap(), &seen, machines);
    }
}
