//! Checks that work gets done, in random worlds that mix everything which decides who goes next.
//!
//! `safety` shows that nothing bad happens whatever fails. Here the state machine, the planner, the pools and
//! the answers to users run second by second on a journal that never fails, and the checks ask whether
//! anything waits that need not. They must never use the planner's code to judge the planner.

mod checks;
mod clients;
mod cluster;
mod machines;
mod nodes;
mod random;
mod work;

use checks::Checks;
use clients::Clients;
use cluster::Cluster;
use machines::Machines;
use nodes::Nodes;
use random::Random;

/// How long jobs of all kinds arrive and things fail, in seconds. A stream of small tasks goes on.
const BUSY_S: u64 = 150;
/// By then all of these jobs have started that can run beside the tasks that never end.
const SETTLED_S: u64 = 3_000;

/// How often a world has been in the situations that the checks are about.
pub type Seen = std::collections::BTreeMap<&'static str, u64>;

/// What is wrong.
type Fault = String;

/// Runs the world of a seed. With `trace`, it prints each submission, start and end.
pub fn run(seed: u64, trace: bool) -> Result<Seen, String> {
    // A broken invariant of the planner panics, and must be reported with its seed like any fault.
    std::panic::catch_unwind(|| run_world(seed, trace)).unwrap_or_else(|panic| {
        let formatted = panic.downcast_ref::<String>().map(String::as_str);
        let message = formatted.or_else(|| panic.downcast_ref::<&str>().copied());
        Err(format!("panicked: {}", message.unwrap_or("no message")))
    })
}

fn run_world(seed: u64, trace: bool) -> Result<Seen, Fault> {
    let mut random = Random::new(seed);
    let mut cluster = Cluster::new(trace);
    let mut clients = Clients::new(&mut random, &mut cluster);
    let mut nodes = Nodes::new(&mut random);
    let mut machines = Machines::new(&cluster);
    let mut checks = Checks::default();

    for second in 0..=SETTLED_S {
        let at = |fault: Fault| format!("after {second} s: {fault}");
        cluster.pass_second();
        if second < BUSY_S && clients.disrupt(&mut random, &mut cluster) {
            checks.note_disruption();
        }
        if second < BUSY_S && random.chance(10) {
            cluster.change_leader();
            machines = Machines { instances: machines.instances, ..Machines::new(&cluster) };
        }

        clients.submit(&mut random, &mut cluster, second < BUSY_S);
        nodes.report_ends(&mut cluster, &clients).map_err(at)?;
        machines.scale(&mut cluster);
        cluster.plan().map_err(at)?;
        nodes.report_starts(&mut cluster, &clients);

        checks.check(&mut random, &mut cluster, &clients).map_err(at)?;
        if second >= BUSY_S
            && checks.is_settled(&cluster, &clients, second == SETTLED_S).map_err(at)?
        {
            break;
        }
    }

    checks.check_usage(&cluster)?;
    Ok(cluster.seen)
}
