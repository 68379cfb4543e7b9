//! A busy node with the supervisor of an older version gets a pause only while a task needs a newer one.

use model::{Resources, TaskSpec, level};
use proto::session::{Hello, to_control};
use reactor::control::Event;

use super::World;

/// A node that runs one task, and could have a newer supervisor.
fn busy_node() -> World {
    let mut world = World::founded();
    let hello = Hello {
        node_id: vec![1; 16],
        capacity: Some(Resources { cpu_milli: 4000, memory_bytes: 0 }.into()),
        supervisor_id: vec![1; 16],
        number: 1,
        task_level: level::FIRST,
        next_task_level: level::PROCESS_OPTIONS,
        ..Hello::default()
    };
    world.say(1, to_control::Kind::Hello(hello));
    world.commit();
    world.submit(1);
    world.commit();
    world
}

fn with_new_option(cpu_milli: u64) -> TaskSpec {
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.process.nice = Some(5);
    task.resources.cpu_milli = cpu_milli;
    task
}

/// Whether the node is paused after this many more seconds.
fn is_paused_after(world: &mut World, seconds: u64) -> bool {
    for _ in 0..seconds {
        world.now.steady_ms += 1_000;
        world.handle(Event::Timer);
        world.commit();
    }
    world.connections.values().any(|node| node.degraded.contains("replace the supervisor"))
}

#[test]
fn a_node_pauses_once_for_a_task_that_waits_only_for_its_supervisor() {
    let mut world = busy_node();
    assert!(!is_paused_after(&mut world, 2));
    world.submit_task(2, with_new_option(8000));
    assert!(!is_paused_after(&mut world, 2), "it would not fit anyway");

    world.submit_task(3, with_new_option(1000));
    assert!(is_paused_after(&mut world, 2));
    world.submit(4);
    assert!(is_paused_after(&mut world, 25));
    assert_eq!(world.state().nodes().values().map(|node| node.assigned.len()).sum::<usize>(), 1);
    assert!(!is_paused_after(&mut world, 5));
    assert!((0..1_000).all(|_| !is_paused_after(&mut world, 1)), "the same task is in the way");
}
