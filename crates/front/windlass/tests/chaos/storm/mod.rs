//! Three control nodes and three workers, one of them behind NAT, under random disruptions: acknowledged runs are never
//! lost, attempts of an element never overlap, and everything reported is true. Artifacts and the ends of output
//! outlive the machines that had them.
//!
//! The seed determines which disruptions occur where, when and for how long. The timing of the processes still varies, so a
//! seed does not reproduce a run exactly.

mod features;
mod triggers;

use std::time::{Duration, Instant};

use checker::{Clients, TaskLog, Verdict};
use testkit::Rng;

use crate::disruptions::Disruptions;
use crate::machine::Machine;
use crate::network::Network;

const CLIENTS: usize = 3;
/// The default for `WINDLASS_CHAOS_MINUTES`.
const MINUTES: f64 = 2.0;
/// Reached even on a busy machine.
const RUNS_A_MINUTE: f64 = 15.0;

#[test]
fn acknowledged_runs_survive_and_attempts_never_overlap() {
    let mut rng = Rng::new();
    let minutes = minutes().unwrap_or(MINUTES);
    let mut task_log = TaskLog::new();
    println!("files in {}", task_log.path().display());
    let kept = KeepOnFailure(&mut task_log);
    let task_log = &*kept.0;
    let network = Network::new();
    let machines = cluster(&network, task_log, |machine| machine);
    let clients = Clients::new(&machines, task_log.path());
    let mut disruptions = Disruptions::new(&network, &machines);
    let begun = Instant::now();
    clients.during(CLIENTS, &mut rng, |rng| {
        disruptions.storm(Duration::from_secs_f64(minutes * 60.0), rng);
    });
    let calm = Instant::now();
    println!("{}", disruptions.summary());
    let verdict = Verdict::once_all_ended(&machines, task_log, &disruptions.incidents);
    assert!(
        !disruptions.incidents.replaced.is_empty() || minutes < MINUTES,
        "no machine was replaced"
    );
    println!("all has ended {:.1} s after the last disruption", calm.elapsed().as_secs_f64());
    verdict.assert_no_node_lost();
    let unanswered = clients.unanswered.into_inner();
    let accepted = clients.accepted.into_inner().unwrap();
    println!("{}", verdict.check(&accepted, &mut rng));
    let took_s = begun.elapsed().as_secs();
    println!("{unanswered} requests got no answer at first; {took_s} s in all");
    assert!(accepted.len() as f64 > minutes * RUNS_A_MINUTE, "too few runs to prove anything");
}

fn minutes() -> Option<f64> {
    std::env::var("WINDLASS_CHAOS_MINUTES").ok().map(|minutes| minutes.parse().unwrap())
}

/// `prepare` gets each machine before its node starts.
fn cluster(
    network: &Network,
    task_log: &TaskLog,
    prepare: impl Fn(Machine) -> Machine,
) -> Vec<Machine> {
    let machine =
        |name, number, roles| Machine::new(name, network.host(number), roles, task_log.path());
    let mut machines = vec![
        machine("c1", 1, "control"),
        machine("c2", 2, "control"),
        machine("c3", 3, "control"),
        machine("w1", 11, "worker"),
        machine("w2", 12, "worker"),
    ];
    let host = network.host_behind_nat(13);
    machines.push(Machine::new("w3", host, "worker", task_log.path()));
    let machines = Vec::from_iter(machines.into_iter().map(prepare));
    let (first, others) = machines.split_first().unwrap();
    first.start_first();
    for machine in others {
        machine.join(first);
    }
    first.until_voters(3);
    machines
}

struct KeepOnFailure<'a>(&'a mut TaskLog);

impl Drop for KeepOnFailure<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("kept: {}", self.0.keep().display());
        }
    }
}
