//! Among equal priorities, owners take turns by their recent use.

use model::level;

use super::*;

/// Lets everything run for ten seconds, again and again. Returns how many elements each run has got.
fn rounds<const RUNS: usize>(world: &mut World, count: usize) -> [usize; RUNS] {
    let mut started = Vec::new();
    for _ in 0..count {
        started.extend(world.place());
        world.pass(10);
        for attempt in world.attempts(|_, _| true) {
            world.end_attempt(attempt, 0, None);
        }
    }
    std::array::from_fn(|at| started.iter().filter(|run| **run == at as u64 + 1).count())
}

fn two_arrays(set: record::SetShares) -> World {
    let mut world = World::new(&[3, 3]);
    world.set_shares(set);
    world.submit("ann", array(100_000, task(1)));
    world.submit("bob", array(100_000, task(1)));
    world
}

#[test]
fn owners_get_parts_by_their_weights() {
    assert_eq!(rounds(&mut two_arrays(Default::default()), 10), [30, 30]);
    let weights = [("bob".to_owned(), 2)].into();
    assert_eq!(
        rounds(&mut two_arrays(record::SetShares { weights, ..Default::default() }), 10),
        [20, 40]
    );
}

#[test]
fn without_fair_share_and_across_priorities_there_are_no_turns() {
    let off = record::SetShares { fair_share: Some(false), ..Default::default() };
    assert_eq!(rounds(&mut two_arrays(off), 3), [18, 0]);
    let mut world = two_arrays(Default::default());
    world.submit("ann", array(18, TaskSpec { priority: 51, ..task(1) }));
    assert_eq!(rounds(&mut world, 3), [0, 0, 18]);
}

#[test]
fn a_cluster_that_is_older_than_fair_share_keeps_its_order() {
    let is_on = |level| {
        let found = record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 };
        let header = Some(record::Header { level, ..Default::default() });
        let commands = vec![record::Command { kind: Some(Kind::CreateCluster(found)) }];
        let mut world = World { state: State::new(), ..World::new(&[]) };
        world.state.apply(1, (0, 0), &record::Batch { header, commands });
        world.pass(1);
        world.restart();
        world.state.sharing().settings().fair_share
    };
    assert_eq!([10, level::HIGHEST].map(is_on), [false, true]);
}

#[test]
fn a_new_owner_gets_the_next_free_cpu() {
    let mut world = two_arrays(Default::default());
    rounds::<2>(&mut world, 2);
    world.place();
    world.submit("cy", task(1));
    assert_eq!(world.place(), NONE);
    let first = world.attempts(|_, _| true)[0];
    world.end_attempt(first, 0, None);
    assert_eq!(world.place(), [3]);
}

#[test]
fn an_earlier_use_counts_until_it_has_decayed() {
    for (idle_s, expected) in [(0, [0, 0, 12]), (86_400, [0, 6, 6])] {
        let mut world = World::new(&[6]);
        world.submit("ann", array(60, task(1)));
        rounds::<1>(&mut world, 10);
        world.restart();
        world.pass(idle_s);
        world.submit("ann", array(99, task(1)));
        world.submit("bob", array(99, task(1)));
        assert_eq!(rounds(&mut world, 2), expected, "after {idle_s} s");
    }
}

#[test]
fn each_owner_is_measured_by_its_dominant_resource() {
    let mut world = World::new(&[12]);
    let mut large = task(1);
    large.resources.memory_bytes = 2 << 30;
    world.submit("ann", array(1_000, large));
    world.submit("bob", array(1_000, task(1)));
    assert_eq!(rounds(&mut world, 10), [40, 80], "two thirds of the memory, and of the CPUs");
}

fn with_db(units: u64) -> TaskSpec {
    TaskSpec { locks: [("db".to_owned(), units)].into_iter().collect(), ..task(1) }
}

/// Ann uses more CPUs than Bob ever will, and the lock `db` has this size.
fn beside_a_large_task(size: u64) -> World {
    let mut world = World::new(&[8]);
    let lock = record::SetLock { name: "db".to_owned(), size, ..Default::default() };
    world.apply(Kind::SetLock(lock));
    world.submit("ann", task(4));
    world.place();
    world.pass(100);
    world
}

#[test]
fn an_owner_with_less_usage_passes_a_task_for_a_lock_only_once() {
    let mut world = beside_a_large_task(2);
    let first = world.submit("bob", with_db(1));
    assert_eq!(world.place(), [first]);
    let wide = world.submit("ann", with_db(2));
    let second = world.submit("bob", with_db(1));
    assert_eq!(world.place(), [second]);
    world.restart();
    let third = world.submit("bob", with_db(1));
    assert_eq!(world.end(first), NONE);
    assert_eq!(world.end(second), [wide]);
    assert_eq!(world.end(wide), [third]);
}

#[test]
fn an_older_array_and_an_owner_with_less_usage_take_turns_at_a_lock() {
    let mut world = beside_a_large_task(1);
    let ann = world.submit("ann", array(100, with_db(1)));
    let bob = world.submit("bob", array(100, with_db(1)));
    assert_eq!(world.place(), [bob]);
    for (ended, next) in [(bob, ann), (ann, bob), (bob, ann)] {
        assert_eq!(world.end(ended), [next]);
    }
}

#[test]
fn a_passed_task_that_cannot_run_keeps_no_lock_from_others() {
    let mut world = beside_a_large_task(1);
    let ann = world.submit("ann", with_db(1));
    let bob = world.submit("bob", array(3, with_db(1)));
    assert_eq!(world.place(), [bob]);
    world.set_quota("ann", cpus(0));
    assert_eq!(world.end(bob), [bob]);
    world.apply(Kind::HoldRun(record::HoldRun { run: ann, ..Default::default() }));
    assert_eq!(world.end(bob), [bob]);
}
