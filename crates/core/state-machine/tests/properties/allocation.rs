//! Which attempts have resources allocated on a node, and which are prefetched.

use model::{JobSpec, RunId, TaskSpec, Upload, level};
use proto::record::{SubmitJob, command::Kind};
use state_machine::Answer;

use crate::new_cluster;
use crate::steps::{node_id, place, register, report, submit};
use crate::world::World;

fn allocated_and_prefetched(world: &World) -> (u64, u64) {
    let node = world.state.node(node_id(0)).unwrap();
    (node.allocated.cpu_milli, node.prefetched)
}

#[test]
fn an_attempt_too_large_for_a_shrunken_node_does_not_block_others() {
    let mut world = new_cluster();
    world.apply(register(0, 0, 3), (1, 1));
    // The first attempt needs the whole node; one of the same size and a small one are prefetched
    // behind it.
    for cpus in [3, 3, 1] {
        world.apply(submit(1, cpus, 0, 0), (1, 1));
        let prefetched = world.state.last_run() > RunId(1);
        let kind = place(&world.state, 0, 0, 1, prefetched, false).unwrap();
        assert_eq!(world.apply(kind, (1, 1)), [Answer::Placed { count: 1 }]);
    }
    world.apply(register(0, 0, 2), (1, 1));
    let ended = report(&world.state, 0, 0, 1, false).unwrap();
    world.apply(ended, (1, 1));
    let node = world.state.node(node_id(0)).unwrap();
    assert_eq!((node.allocated.cpu_milli, node.prefetched), (1_000, 1));
}

#[test]
fn prefetched_attempts_are_allocated_resources_freed_since_the_plan() {
    // The plan was made while the node was full, but an attempt ended before the plan was
    // committed.
    for (level, allocation) in [(5, (0, 1)), (level::HIGHEST, (1_000, 0))] {
        let mut world = new_cluster();
        world.apply(register(0, 0, 1), (1, 1));
        world.apply(submit(1, 1, 0, 0), (1, 1));
        let first = place(&world.state, 0, 0, 1, false, false).unwrap();
        world.apply(first, (1, 1));
        world.apply(submit(1, 1, 0, 0), (1, 1));
        let second = place(&world.state, 0, 0, 1, true, false).unwrap();
        let ended = report(&world.state, 0, 0, 1, false).unwrap();
        world.apply(ended, (1, 1));
        assert_eq!(world.apply_at(level, second, (1, 1)), [Answer::Placed { count: 1 }]);
        assert_eq!(allocated_and_prefetched(&world), allocation, "at level {level}");
    }
}

#[test]
fn growing_a_node_allocates_resources_to_prefetched_attempts() {
    let mut world = new_cluster();
    world.apply(register(0, 0, 1), (1, 1));
    world.apply(submit(2, 1, 0, 0), (1, 1));
    for prefetched in [false, true] {
        let kind = place(&world.state, 0, 0, 1, prefetched, false).unwrap();
        world.apply(kind, (1, 1));
    }
    assert_eq!(allocated_and_prefetched(&world), (1_000, 1));
    world.apply(register(0, 0, 2), (1, 1));
    assert_eq!(allocated_and_prefetched(&world), (2_000, 0));
}

#[test]
fn elements_with_files_are_prefetched_only_if_nothing_common_has_to_be_fetched() {
    let placed = |level, change: fn(&mut TaskSpec)| {
        let mut task = TaskSpec::new(vec!["true".into()]);
        task.resources.cpu_milli = 1_000;
        change(&mut task);
        let job = proto::encode_job(&JobSpec { tasks: vec![task], ..JobSpec::default() });
        let mut world = new_cluster();
        world.apply(register(0, 0, 1), (1, 1));
        world.apply(Kind::SubmitJob(SubmitJob { job, ..SubmitJob::default() }), (1, 1));
        let kind = place(&world.state, 0, 0, 1, true, false).unwrap();
        world.apply_at(level, kind, (1, 1)) == [Answer::Placed { count: 1 }]
    };

    let with_artifact: fn(&mut TaskSpec) = |task| {
        task.files.has_directory = true;
        task.files.artifacts.push("out".into());
    };
    for change in [with_artifact, |task| task.container.rootfs = "/srv/root".into()] {
        assert!(placed(level::HIGHEST, change));
        assert!(!placed(level::PREVIOUS, change), "the previous release refuses that");
    }
    assert!(!placed(level::HIGHEST, |task| {
        task.files.has_directory = true;
        task.files.uploads.push(Upload {
            path: "data".into(),
            tree: Some([1; 32]),
            attributes: None,
        });
    }));
}
