//! An exclusive task gets the idle GPUs of the node that it lands on, and never waits for them.

use model::job::slurm::SlurmJob;
use model::{Counted, Gang};

use super::*;

fn with_gpus(count: u64, task: TaskSpec) -> TaskSpec {
    TaskSpec { counted: Counted::of_gpus(count * 1000), ..task }
}

fn exclusive(cpus: u64) -> TaskSpec {
    let mut task = task(cpus);
    task.process.slurm = Some(SlurmJob { exclusive: true, ..SlurmJob::default() });
    task
}

fn gpu_quota(count: u64) -> Quota {
    Quota { counted: [(model::gpus::NAME.to_owned(), count * 1000)].into(), ..Quota::default() }
}

/// Nodes with four CPUs and these numbers of GPUs.
fn nodes(gpus: &[u64]) -> World {
    let mut world = World::new(&vec![4; gpus.len()]);
    for (at, count) in gpus.iter().enumerate() {
        world.apply(Kind::RegisterNode(record::RegisterNode {
            node_id: node_id(at).to_bytes(),
            capacity: proto::job::Task::from(&with_gpus(*count, task(4))).resources,
            supervisor_id: vec![10; 16],
            ..Default::default()
        }));
    }
    world
}

/// The number of GPUs of each attempt of a run, sorted.
fn held(world: &World, run: u64) -> Vec<u32> {
    let all = world.state.nodes().values().flat_map(|node| node.assigned.values());
    let mut counts: Vec<_> =
        all.filter(|at| at.run.0 == run).map(|at| at.gpus.0.count_ones()).collect();
    counts.sort_unstable();
    counts
}

#[test]
fn each_element_holds_the_gpus_of_its_node_until_it_ends() {
    let mut world = nodes(&[0, 2, 4]);
    world.submit("ann", array(3, exclusive(4)));
    world.place();
    world.restart();
    assert_eq!(held(&world, 1), [0, 2, 4]);

    world.submit("ann", with_gpus(1, task(0)));
    assert_eq!([world.place(), world.end(1)], [vec![], vec![2]]);
}

#[test]
fn a_quota_limits_the_gpus_of_a_gang_but_does_not_delay_it() {
    for (quota, requested, expected) in [(0, 0, [0, 0]), (2, 1, [1, 1]), (5, 1, [2, 3])] {
        let mut world = nodes(&[4, 4]);
        world.set_quota("ann", gpu_quota(quota));
        let gang = Some(Gang { size: 2, ..Gang::default() });
        world.submit("ann", TaskSpec { gang, ..with_gpus(requested, exclusive(4)) });
        world.place();
        assert_eq!(held(&world, 1), expected);
    }
}

#[test]
fn extra_gpus_leave_the_whole_quota_to_requests() {
    let mut world = nodes(&[4, 4]);
    world.set_quota("ann", gpu_quota(3));
    for task in [exclusive(4), array(4, with_gpus(1, task(1)))] {
        world.submit("ann", task);
        world.place();
    }
    assert_eq!([held(&world, 1), held(&world, 2)], [vec![3], vec![1, 1, 1]]);
}

#[test]
fn exclusive_tasks_share_one_quota_for_their_extra_gpus() {
    let mut world = nodes(&[2, 2]);
    world.set_quota("ann", gpu_quota(3));
    for _ in 0..3 {
        world.submit("ann", exclusive(4));
        world.place();
        world.restart();
    }
    assert_eq!([held(&world, 1), held(&world, 2)], [[2], [1]]);

    world.end(1);
    assert_eq!(held(&world, 3), [2]);
}

#[test]
fn gpus_in_use_are_left_alone() {
    let mut world = nodes(&[3]);
    for task in [with_gpus(1, task(0)), exclusive(4)] {
        world.submit("ann", task);
        world.place();
    }
    assert_eq!(held(&world, 2), [2]);
}

#[test]
fn reserved_gpus_are_left_alone() {
    let mut world = nodes(&[2]);
    world.submit("bob", with_gpus(1, limited(1, 60)));
    world.place();
    world.submit("bob", with_gpus(2, task(1)));
    let node_ids = vec![node_id(0).to_bytes()];
    world.apply(Kind::Reserve(record::Reserve { run: 2, node_ids, ..Default::default() }));

    world.submit("bob", exclusive(2));
    assert_eq!([world.place(), world.end(1)], [[3], [2]]);
}
