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

/// Ann has a quota of three GPUs. Her run 1 holds them all, and has requested this many.
fn with_full_quota(requested: u64) -> World {
    let mut world = nodes(&[4, 4]);
    world.set_quota("ann", Quota { cpu_milli: Some(8_000), ..gpu_quota(3) });
    world.submit("ann", with_gpus(requested, exclusive(4)));
    world.place();
    assert_eq!(held(&world, 1), [3]);
    world
}

/// Submits a task as the script of Ann's run `script` would.
fn submit_from(world: &mut World, script: u64, mut task: TaskSpec) {
    task.fill_gang();
    let job = JobSpec { owner: "ann".into(), tasks: vec![task], ..JobSpec::default() };
    world.submit_job(JobSpec { actor: format!("run:{script}"), ..job }).unwrap();
}

#[test]
fn extra_gpus_count_against_later_jobs() {
    let mut world = with_full_quota(0);
    world.submit("ann", with_gpus(1, task(1)));
    world.restart();
    assert_eq!([world.place(), world.end(1)], [vec![], vec![2]]);
}

#[test]
fn only_requests_count_against_the_jobs_of_a_script() {
    let mut world = with_full_quota(1);
    submit_from(&mut world, 1, array(4, with_gpus(1, task(1))));
    world.restart();
    world.place();
    assert_eq!(held(&world, 2), [1, 1]);
}

#[test]
fn a_job_that_waits_for_extra_gpus_keeps_no_quota_from_the_script() {
    for gpus in [0, 2] {
        let mut world = with_full_quota(1);
        world.submit("ann", with_gpus(2, task(4)));
        submit_from(&mut world, 1, with_gpus(gpus, task(4)));
        assert_eq!([world.place(), world.end(3), world.end(1)], [vec![3], vec![], vec![2]]);
    }
}

#[test]
fn quota_is_kept_for_a_job_that_fits_beside_the_extra_gpus() {
    let mut world = nodes(&[4, 4, 4]);
    world.set_quota("ann", gpu_quota(3));
    for task in [with_gpus(1, task(1)), with_gpus(1, task(1)), exclusive(4)] {
        world.submit("ann", task);
        world.place();
    }
    assert_eq!(held(&world, 3), [1]);

    world.submit("ann", with_gpus(2, task(1)));
    world.submit("ann", array(9, with_gpus(1, task(1))));
    assert_eq!([world.place(), world.end(1), world.end(2)], [vec![], vec![], vec![4]]);
}

#[test]
fn two_scripts_do_not_block_each_others_jobs() {
    let mut world = nodes(&[2, 2, 2, 2]);
    world.set_quota("ann", gpu_quota(4));
    for _ in 0..2 {
        world.submit("ann", exclusive(4));
        world.place();
    }
    for script in [1, 2] {
        let gang = Some(Gang { size: 2, ..Gang::default() });
        submit_from(&mut world, script, TaskSpec { gang, ..with_gpus(2, task(1)) });
    }
    world.place();
    assert_eq!([1, 2, 3].map(|run| held(&world, run)), [vec![2], vec![2], vec![2, 2]]);
}

#[test]
fn extra_gpus_leave_the_quota_that_queued_elements_request() {
    let mut world = nodes(&[4, 4, 4]);
    world.set_quota("ann", gpu_quota(4));
    world.submit("ann", array(3, with_gpus(1, exclusive(4))));
    world.place();
    assert_eq!(held(&world, 1), [1, 1, 2]);
}

#[test]
fn a_series_of_exclusive_tasks_does_not_starve_a_request() {
    let mut world = nodes(&[2, 2, 2]);
    world.set_quota("ann", gpu_quota(3));
    for task in [exclusive(4), with_gpus(2, task(1)), exclusive(4)] {
        world.submit("ann", task);
        world.place();
    }
    assert_eq!(held(&world, 3), [0]);
    assert_eq!(world.end(1), [2]);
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

#[test]
fn nothing_is_preempted_for_a_gpu_that_an_exclusive_task_is_about_to_get() {
    let mut world = nodes(&[1]);
    world.submit("cy", TaskSpec { priority: 20, preemptible: true, ..task(1) });
    world.place();
    world.pass(3600);

    let first = world.submit("ann", TaskSpec { priority: 80, ..exclusive(2) });
    world.submit("bob", with_gpus(1, task(2)));
    assert_eq!(world.place(), [first]);
    assert_eq!((held(&world, first), world.stopping()), (vec![1], vec![]));
}

#[test]
fn an_exclusive_task_takes_no_gpu_that_a_preemption_counts_on() {
    let mut world = nodes(&[2]);
    let victim = TaskSpec { priority: 20, preemptible: true, ..with_gpus(1, task(1)) };
    let victim = world.submit("cy", victim);
    world.place();
    world.pass(3600);

    let urgent = world.submit("bob", TaskSpec { priority: 80, ..with_gpus(2, task(1)) });
    let later = world.submit("ann", exclusive(2));
    assert_eq!((world.place(), world.stopping()), (vec![], vec![victim]));
    world.stop_all();
    assert_eq!(world.place(), [urgent, later]);
}
