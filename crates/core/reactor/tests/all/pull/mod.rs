//! Tests of `pull` with real worker parts: nodes with offers get about the same amount of work,
//! immediately if they are idle, and no slower than without offers.

mod world;

use model::{Placement, WhenFull};
use world::World;

const ELEMENTS: u32 = 10_000;

/// Runs an array on `nodes` nodes. Returns how long it took and how many elements each node ran.
fn run(
    nodes: usize,
    elements: u32,
    lasts_us: fn(u32) -> u64,
    sends_no_offers: bool,
) -> (u64, Vec<usize>) {
    let mut world = World::new(nodes, lasts_us, sends_no_offers);
    let began_us = world.now_us();
    world.submit(elements, Placement::default());
    world.run_until(|world| world.state().runs().is_empty());
    assert_eq!(world.ended as u32, elements);
    (world.now_us() - began_us, world.by_node())
}

/// Durations between one and three milliseconds.
fn short(index: u32) -> u64 {
    1_000 + u64::from(index) * 7919 % 2_000
}

fn instant(_: u32) -> u64 {
    0
}

/// Mostly a twentieth of a second, and a full second for each hundredth element.
fn mixed(index: u32) -> u64 {
    if index.is_multiple_of(100) { 1_000_000 } else { 50_000 }
}

#[test]
fn equal_nodes_get_about_the_same_number_of_elements() {
    let workloads = [(short as fn(u32) -> u64, "short"), (instant, "instant"), (mixed, "mixed")];
    // The size decides what is left for the last batches. Several sizes show that no node takes all
    // of that.
    let numbers = [1_000, 2_000, 8_000, ELEMENTS, 15_000];
    for (elements, (lasts_us, what)) in
        numbers.iter().flat_map(|n| workloads.map(|work| (*n, work)))
    {
        let (_, counts) = run(10, elements, lasts_us, false);
        let most = counts.iter().max().copied().unwrap_or_default();
        let mean = elements as usize / counts.len();
        assert!(most * 10 <= mean * 13, "{what}: {most} of {mean} in {counts:?}");
    }
}

#[test]
fn offers_do_not_slow_anything_down() {
    for nodes in [1, 10] {
        for lasts_us in [short as fn(u32) -> u64, instant, mixed] {
            let (took_us, _) = run(nodes, ELEMENTS, lasts_us, false);
            let (without_us, _) = run(nodes, ELEMENTS, lasts_us, true);
            let most_us = without_us + without_us / 20 + 20_000;
            assert!(took_us <= most_us, "{nodes} nodes: {took_us} µs, without {without_us} µs");
        }
    }
}

#[test]
fn nodes_without_offers_get_work() {
    let (_, counts) = run(3, ELEMENTS, short, true);
    assert!(counts.iter().all(|count| *count > 3_000), "{counts:?}");
}

#[test]
fn an_idle_cluster_starts_each_run_immediately() {
    let mut world = World::new(3, short, false);
    let mut longest_us = 0;
    for _ in 0..100 {
        let began_us = world.now_us();
        let run = world.submit(1, Placement::default());
        world.run_until(|world| world.state().run(run).is_none());
        let started_us = world.started.iter().find(|(element, _)| element.run == run);
        let (_, (started_us, _)) = started_us.expect("it has run");
        longest_us = longest_us.max(started_us - began_us);
    }
    // Two commits, a plan, and the way to the node.
    assert!(longest_us <= 1_500, "{longest_us} µs");
    assert!(world.offers >= 100, "the nodes made offers");
}

#[test]
fn offers_are_repeated_to_a_new_leader() {
    let mut world = World::new(3, short, false);
    for _ in 0..3 {
        world.elect();
        world.submit(30, Placement::default());
        world.run_until(|world| world.state().runs().is_empty());
    }
    assert!(world.by_node().iter().all(|count| *count > 20), "{:?}", world.by_node());
}

#[test]
fn elements_that_must_not_wait_end_if_no_node_has_room() {
    let mut world = World::new(2, mixed, false);
    let run = world.submit(10, Placement { when_full: WhenFull::Fail, ..Placement::default() });
    world.run_until(|world| {
        world.state().run(run).is_some_and(|run| run.tasks[0].ended_count() == 2)
    });
    world.run_until(|world| world.state().runs().is_empty());
    assert_eq!(world.by_node(), [4, 4]);
}
