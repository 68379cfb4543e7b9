//! For each special rule that random worlds rarely need, a situation that goes wrong without it.

use super::*;

fn on(node: usize, mut task: TaskSpec) -> TaskSpec {
    task.nodes.names = vec![super::super::support::node_id(node).to_string()];
    task
}

fn with_lock(units: u64, task: TaskSpec) -> TaskSpec {
    TaskSpec { locks: [("db".to_owned(), units)].into_iter().collect(), ..task }
}

/// Run 1 has run on the first node for an hour. The lock has two units, and older runs go first.
fn after_an_hour_of(service: TaskSpec, nodes: &[u64]) -> World {
    let mut world = World::new(nodes);
    let lock = record::SetLock { name: "db".to_owned(), size: 2, ..Default::default() };
    world.apply(Kind::SetLock(lock));
    world.set_shares(record::SetShares { fair_share: Some(false), ..Default::default() });
    world.submit("ops", on(0, service));
    assert_eq!(world.place(), [1]);
    world.pass(3600);
    world
}

/// Whether `waiting` starts although `submit` tries to replace each blocker before it ends.
fn starts_despite_stream(
    world: &mut World,
    waiting: u64,
    mut blocker: u64,
    submit: impl Fn(&mut World) -> u64,
) -> bool {
    for _ in 0..20 {
        world.pass(30);
        let next = submit(world);
        world.place();
        world.pass(30);
        if world.end(blocker).contains(&waiting) {
            return true;
        }
        blocker = next;
    }
    false
}

#[test]
fn a_reservation_leaves_a_node_whose_task_never_ends() {
    let mut world = World::new(&[2, 2]);
    world.teach("bob", 90);
    world.submit("ops", on(0, task(1)));
    let submit = |world: &mut World| world.submit("bob", on(1, task(1)));
    let blocker = submit(&mut world);
    world.place();
    let wide = world.submit("ann", task(2));
    world.place();
    assert!(starts_despite_stream(&mut world, wide, blocker, submit));
}

#[test]
fn wrong_guesses_do_not_keep_a_lock_from_a_task_for_ever() {
    let mut world = after_an_hour_of(with_lock(1, task(1)), &[4]);
    let waiting = world.submit("ann", with_lock(2, task(1)));
    let submit = |world: &mut World| {
        let new_owner = world.now_ms.to_string();
        world.submit(&new_owner, with_lock(1, task(1)))
    };
    assert!(starts_despite_stream(&mut world, waiting, 1, submit));
}

#[test]
fn tasks_that_come_together_get_a_lock_in_their_order() {
    let mut world = after_an_hour_of(with_lock(1, task(1)), &[4]);
    world.submit("ann", with_lock(2, task(1)));
    let later = world.submit("ann", with_lock(1, task(1)));
    assert_eq!(world.place(), NONE);
    world.pass(10);
    assert_eq!(world.place(), [later]);
}

#[test]
fn shorter_tasks_do_not_take_the_quota_of_an_older_one_for_ever() {
    let mut world = after_an_hour_of(task(1), &[4]);
    world.teach_with("bob", limited(0, 100), 10);
    world.set_quota("bob", cpus(1));
    world.submit("ann", task(4));
    let submit = |world: &mut World| world.submit("bob", limited(1, 100));
    let older = world.submit("bob", task(1));
    let blocker = submit(&mut world);
    assert_eq!(world.place(), [blocker]);
    assert!(starts_despite_stream(&mut world, older, blocker, submit));
}

#[test]
fn a_guaranteed_start_holds_while_a_short_task_has_the_lock() {
    let mut world = after_an_hour_of(limited(2, 3700), &[4]);
    let wide = world.submit("ann", with_lock(2, task(4)));
    let short = world.submit("bob", with_lock(1, limited(1, 10)));
    assert_eq!(world.place(), [short]);
    world.submit("bob", task(1));
    assert_eq!([world.place(), world.end(short), world.end(1)], [vec![], vec![], vec![wide]]);
}

#[test]
fn a_lock_is_not_left_unused_for_a_task_behind_a_reservation() {
    let mut world = after_an_hour_of(task(1), &[4]);
    world.submit("ann", task(4));
    let mut shell = with_lock(2, task(1));
    shell.process.terminal = true;
    world.submit("bob", shell);
    let short = world.submit("cy", with_lock(1, limited(1, 60)));
    assert_eq!(world.place(), [short]);
}

#[test]
fn a_lower_priority_does_not_pass_the_second_waiting_task() {
    let mut world = after_an_hour_of(task(4), &[4, 2]);
    let low = TaskSpec { priority: 10, ..limited(1, 100) };
    let blocker = world.submit("bob", low.clone());
    world.place();
    world.pass(10);
    world.submit("ann", task(4));
    let second = world.submit("ann", task(2));
    world.submit("bob", low);
    assert_eq!([world.place(), world.end(blocker)], [vec![], vec![second]]);
}

#[test]
fn tasks_that_lack_different_resources_reserve_the_same_node() {
    let mut all_memory = task(1);
    all_memory.resources.memory_bytes = 8 << 30;
    let mut world = after_an_hour_of(all_memory.clone(), &[8]);
    let blocker = world.submit("cy", limited(4, 100));
    world.place();
    world.submit("ann", all_memory);
    let mut wide = task(7);
    wide.process.terminal = true;
    let wide = world.submit("bob", wide);
    world.submit("cy", task(1));
    assert_eq!([world.place(), world.end(blocker)], [vec![], vec![wide]]);
}

#[test]
fn an_overtaken_task_reserves_although_a_younger_one_of_its_size_cannot() {
    let mut world = World::new(&[2]);
    world.set_shares(record::SetShares { fair_share: Some(false), ..Default::default() });
    world.teach("slow", 100_000);
    world.teach("bob", 100);
    world.submit("ops", task(1));
    world.place();
    world.pass(3600);
    world.submit("ann", task(2));
    let older = world.submit("bob", task(1));
    world.submit("slow", task(1));
    let submit = |world: &mut World| world.submit("cy", task(1));
    let blocker = submit(&mut world);
    assert_eq!(world.place(), [blocker]);
    assert!(starts_despite_stream(&mut world, older, blocker, submit));
}
