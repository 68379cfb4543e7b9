//! Schedules, triggers, graphs, locks and gangs under each kind of disruption, on either journal, with disks that drop what was
//! not synced. A disruption lasts until work has gone on in spite of it.

use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use checker::jobs::{self, Kind};
use checker::ticks::Schedules;
use checker::{Clients, Node as _, StopOnDrop, TaskLog, Verdict, any, witness};
use testkit::etcd::Etcd;
use testkit::{Rng, find_within, pause};

use super::triggers::Triggers;
use super::{KeepOnFailure, cluster, minutes};
use crate::disruptions::Disruptions;
use crate::machine::{LEASE, Machine};
use crate::network::Network;

/// A leader is replaced, and then waits for the lease of a node that has just been given the task.
const GOES_ON_WITHIN: Duration = LEASE.saturating_mul(6);

#[test]
fn work_goes_on_and_keeps_its_rules_with_the_built_in_journal() {
    check(false);
}

#[test]
fn work_goes_on_and_keeps_its_rules_with_the_journal_in_etcd() {
    check(true);
}

fn check(is_on_etcd: bool) {
    let (mut rng, mut task_log, network) = (Rng::new(), TaskLog::new(), Network::new());
    let kept = KeepOnFailure(&mut task_log);
    let (task_log, etcd_host) = (&*kept.0, network.host(21));
    let etcd = is_on_etcd.then(|| etcd_host.within(|| Etcd::start_at(etcd_host.addr)));
    let machines = cluster(&network, task_log, |mut machine| {
        machine.journal =
            etcd.as_ref().filter(|_| machine.is_control()).map(|etcd| etcd.address("w"));
        machine.with_own_disk()
    });
    let schedules = Schedules::apply(&machines[0], task_log.path());
    let mut triggers = Triggers::apply(&machines[0], task_log.path());
    let mut disruptions = Disruptions::new(&network, &machines);
    disruptions.etcd = Some(etcd_host.addr);
    let (runs, is_over) = (Mutex::new(Vec::new()), AtomicBool::new(false));
    let submit = |clients: &Clients<'_, Machine>, kind: Kind, rng: &mut Rng| {
        let key = format!("key-{}", rng.from(0, u64::MAX));
        let run = clients.submit_until_acknowledged(&kind.job(task_log.path()), &key, rng);
        runs.lock().unwrap().push((run, kind));
        run
    };
    let mut luck = rng.fork();
    std::thread::scope(|scope| {
        let _over = StopOnDrop(&is_over);
        scope.spawn(|| {
            let clients = Clients::new(&machines, task_log.path());
            while !is_over.load(Ordering::Relaxed) {
                submit(
                    &clients,
                    *any(&[Kind::Graph, Kind::Locked, Kind::Gang], &mut luck),
                    &mut luck,
                );
                triggers.send(&clients, &mut luck);
                pause(luck.ms(1_000, 3_000));
            }
        });
        let length = Duration::from_secs_f64(minutes().unwrap_or(0.0) * 60.0);
        disruptions.hold_each(length, &mut rng, |controls, rng| {
            let (begun, begun_ms) = (Instant::now(), machines[0].now_ms());
            let run = submit(&Clients::of(controls, task_log.path()), Kind::Plain, rng);
            until_work_goes_on(task_log.path(), run, (begun, begun_ms));
        });
    });
    println!("{}", disruptions.summary());
    let ledger = schedules.end(&machines[0], &[]);
    triggers.end(&machines[0]);
    Verdict::once_all_ended(&machines, task_log, &disruptions.incidents).assert_no_node_lost();
    let (seen, runs) = (witness::read(task_log.path()), runs.into_inner().unwrap());
    println!("{}; {}", ledger.check(&seen), triggers.check(&machines));
    jobs::check(&runs, &seen, &machines);
}

/// Waits until this run and a tick have run since then.
fn until_work_goes_on(ground: &Path, run: u64, (begun, begun_ms): (Instant, u64)) {
    find_within(GOES_ON_WITHIN.saturating_sub(begun.elapsed()), || {
        let seen = witness::read(ground);
        let has_ticked = seen.iter().any(|line| line.tick_ms > Some(begun_ms));
        let has_run = seen.iter().any(|line| line.run == run);
        (has_ticked && has_run)
            .then_some(())
            .ok_or(format!("a new tick has run: {has_ticked}; run {run}: {has_run}"))
    });
    let took = begun.elapsed();
    println!("        work goes on after {took:.1?}");
    // The submission has a longer limit of its own.
    assert!(took <= GOES_ON_WITHIN, "work has stood still for too long");
}
