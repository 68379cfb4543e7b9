//! Runs a few hundred fixed worlds and some new ones.
//!
//! The new ones and the second half of the fixed ones run only with `cargo xtask test --all`, or if they are asked for.

use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write as _};

use safety::{Failure, Options, Summary};

fn check(
    seeds: impl IntoIterator<Item = u64>,
    run: impl Fn(Options) -> Result<Summary, Failure>,
) -> Vec<Summary> {
    let results = seeds.into_iter().map(|seed| run(Options::new(seed)));
    let (held, broke): (Vec<_>, Vec<_>) = results.partition(Result::is_ok);
    let broke = broke.into_iter().filter_map(Result::err);
    let failures: Vec<String> = broke.map(|failure| failure.to_string()).collect();
    assert!(failures.is_empty(), "{} worlds broke:\n{}", failures.len(), failures.join("\n"));
    held.into_iter().filter_map(Result::ok).collect()
}

/// Runs fixed worlds, which include all kinds of disruptions. Every fifth runs twice to check that it is
/// reproducible. Anything that breaks this, such as an unspecified order, affects nearly all
/// worlds.
fn check_fixed(seeds: impl IntoIterator<Item = u64>) {
    let held = check(seeds, |options| match options.seed % 5 {
        0 => safety::run_twice(options),
        _ => safety::run(options),
    });
    let count = |of: fn(&Summary) -> u64| held.iter().map(of).sum::<u64>();
    assert!(count(|world| world.restores) >= 5, "hardly a cluster is restored");
    assert!(count(|world| world.recoveries) >= 5, "hardly a cluster is recovered");
    assert!(count(|world| world.lost) >= 5, "hardly a node is lost");
    assert!(
        count(|world| world.outlasted) >= 10,
        "hardly an attempt outlasts the loss of its node"
    );
    assert!(count(|world| world.given_up) >= 10, "hardly an extension expires");
    assert!(count(|world| world.takeovers) >= 3, "hardly a clone takes over its node");
    assert!(count(|world| world.on_processors) >= 50, "hardly a task is placed on a processor");
    assert!(count(|world| world.run_by_rule) >= 100, "hardly a task runs after its parents");
    assert!(count(|world| world.ended_by_rule) >= 100, "hardly a rule fails to hold");
    assert!(count(|world| world.shared.at_quota) >= 50, "hardly a quota is reached");
    assert!(count(|world| world.shared.preempted) >= 10, "hardly an attempt is preempted");
    assert!(count(|world| world.shared.gangs) >= 50, "hardly a gang is placed");
    assert!(count(|world| world.shared.gangs_again) >= 10, "hardly a gang runs again");
    assert!(count(|world| world.ticks.on_time) >= 100, "hardly a tick runs at its time");
    assert!(count(|world| world.ticks.failed_over) >= 10, "hardly a tick falls into a failover");
    assert!(count(|world| world.ticks.caught_up) >= 10, "hardly a tick is caught up");
    assert!(count(|world| world.ticks.requested) >= 10, "hardly a tick is requested");
    assert!(count(|world| world.ticks.overlapped) >= 10, "hardly a tick is skipped");
    assert!(count(|world| world.ticks.replaced) >= 10, "hardly a tick is replaced");
    assert!(count(|world| world.ticks.missed) >= 10, "hardly a tick is missed");
    assert!(count(|world| world.ticks.unknown) >= 5, "hardly a tick falls into a restore");
    assert!(count(|world| world.ticks.rewinds) >= 2, "hardly a schedule goes back with the clock");
    assert!(count(|world| world.ticks.triggered) >= 50, "hardly a delivery or a key has a run");
    assert!(count(|world| world.used.shared_gpus) >= 5, "hardly a GPU is shared");
    assert!(count(|world| world.used.resumed) >= 5, "hardly a checkpoint is resumed");
    assert!(count(|world| world.used.children) >= 5, "hardly a child is submitted");
    assert!(count(|world| world.used.looks) >= 5, "hardly a task polls again");
    assert!(count(|world| world.used.time_limited) >= 5, "hardly a quota limits the time");
    assert!(count(|world| world.used.requeued) >= 5, "hardly a task is requeued");
    assert!(count(|world| world.used.signaled) >= 5, "hardly a task is signaled");
    assert!(count(|world| world.used.timeouts_set) >= 5, "hardly a timeout is changed");
    assert!(count(|world| world.used.avoided) >= 5, "hardly a node is avoided");
    assert!(count(|world| world.used.on_degraded) >= 5, "hardly a busy node is degraded");
    assert!(count(|world| world.used.on_machines) >= 5, "hardly a task runs in a pool");
    assert!(count(|world| world.used.images_replaced) >= 5, "hardly two nodes differ in an image");
}

#[test]
fn invariants_hold_in_the_first_half_of_the_fixed_worlds() {
    check_fixed(1..=150);
}

#[test]
fn invariants_hold_in_the_second_half_of_the_fixed_worlds() {
    check_fixed(151..=300);
}

#[test]
fn invariants_hold_in_new_worlds() {
    let chance = RandomState::new();
    let seeds: Vec<u64> = (0..24u64).map(|at| chance.hash_one(at)).collect();
    // `println` would be captured, and lost if a world hangs or aborts the process.
    writeln!(io::stderr(), "new worlds of the seeds {seeds:?}").expect("the tests have a stderr");
    check(seeds, safety::run_twice);
}

#[test]
fn a_seed_determines_the_world() {
    let run = |seed| safety::run_twice(Options::new(seed)).expect("all invariants hold").trace;
    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2));
}
