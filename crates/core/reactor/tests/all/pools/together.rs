//! Pools together with checkpoints, more memory, quotas, reservations and gangs.

use model::{Ending, Outcome, RunId, TaskSpec};
use proto::record::{self, command::Kind};

use super::world::{World, pool};

fn cpus(count: u64) -> impl FnOnce(&mut TaskSpec) {
    move |task| task.resources.cpu_milli = count * 1000
}

fn gang_of_two_whole_machines(task: &mut TaskSpec) {
    let gang = model::Gang { size: 2, share_nodes: false, first_only: false };
    task.array = None;
    task.gang = Some(gang);
    task.fill_gang();
    cpus(2)(task);
}

/// How many elements of a run are placed.
fn placed(world: &World, run: u64) -> usize {
    world.state.run(RunId(run)).unwrap().tasks[0].live.len()
}

#[test]
fn a_lower_maximum_ends_idle_machines_first() {
    let mut world = World::new(&[proto::job::Pool { min: 3, ..pool("p", 3, 1) }]);
    world.run(5);
    let first = world.pool("p").machines.keys().next().unwrap().clone();
    world.submit(1, |task| task.nodes.names = vec![first.clone()]);
    world.run(1);
    world.set(pool("p", 1, 1));
    world.run(10);
    let staying = world.pool("p").machines.values().filter(|one| one.ending.is_none());
    assert_eq!(Vec::from_iter(staying.map(|one| &one.id)), [&first]);
}

#[test]
fn the_removal_of_a_pool_asks_for_a_checkpoint_only_if_the_task_can_go_on_elsewhere() {
    for (own_cpus, is_asked) in [(1, false), (2, true)] {
        let mut world = World::new(&[proto::job::Pool { min: 2, ..pool("p", 2, 2) }]);
        world.submit(1, |task| {
            task.checkpoint = Some(Box::default());
            cpus(2)(task);
        });
        world.run(5);
        world.add_own_node(own_cpus);
        world.commit(Kind::RemovePool(record::RemovePool {
            name: "p".into(),
            ..Default::default()
        }));
        let run = world.state.run(RunId(1)).unwrap();
        assert_eq!(run.tasks[0].live[&0].stop.is_some(), is_asked);
    }
}

#[test]
fn a_retry_with_more_memory_gets_a_machine_unless_the_quota_could_never_allow_it() {
    for (quota_bytes, is_retried) in [(96 << 20, true), (95 << 20, false)] {
        let mut world = World::new(&[pool("p", 1, 1)]);
        world.add_own_node(1);
        let quota =
            Some(model::Quota { memory_bytes: Some(quota_bytes), ..Default::default() }.into());
        world.commit(Kind::SetQuota(record::SetQuota { quota, ..Default::default() }.into()));
        world.submit(1, |task| {
            task.resources.memory_bytes = 48 << 20;
            task.limits.memory_bytes = 48 << 20;
            task.limits.on_oom = Some(model::OnOom::parse("x2,max=1GiB").unwrap());
        });
        world.run(20);
        assert_eq!((placed(&world, 1), world.sizes()), (1, vec![0]));
        let usage = model::Usage { oom: Some(model::Oom::Limit), ..Default::default() }.into();
        world.end_all(&Outcome { usage, ..Outcome::from_ending(Ending::Signaled { signal: 9 }) });
        world.run(5);
        assert_eq!(world.state.run(RunId(1)).map(|_| placed(&world, 1)), is_retried.then_some(1));
    }
}

#[test]
fn no_machine_starts_for_a_task_behind_a_gang_that_would_keep_it_idle() {
    let mut world = World::new(&[pool("p", 2, 2)]);
    world.submit(1, |task| (task.resources.cpu_milli, task.timeout_ms) = (2000, 500_000));
    world.run(20);
    world.submit(1, gang_of_two_whole_machines);
    world.submit(4, cpus(2));
    for _ in 0..100 {
        world.run(1);
        assert_eq!(world.sizes(), [1]);
    }
    world.end_all(&Outcome::from_ending(Ending::Exited { code: 0 }));
    world.run(20);
    assert_eq!((placed(&world, 2), placed(&world, 3)), (2, 0));
}

#[test]
fn a_gang_gets_the_machine_that_it_lacks_after_preemption() {
    let mut world = World::new(&[pool("p", 1, 2)]);
    world.add_own_node(2);
    let shares = record::SetShares { min_run_time_ms: Some(0), ..Default::default() };
    world.commit(Kind::SetShares(shares));
    world.submit(1, |task| (task.priority, task.preemptible) = (10, true));
    world.run(1);
    world.report_start(1);
    world.submit(1, gang_of_two_whole_machines);
    world.run(20);
    assert_eq!(world.sizes(), [1]);
    let victim = world.state.run(RunId(1)).unwrap();
    let (cause, _) = victim.tasks[0].live[&0].stop.clone().expect("it is preempted");
    let stopped = Some(cause.for_node());
    world.end_all(&Outcome { stopped, ..Outcome::from_ending(Ending::Signaled { signal: 15 }) });
    world.run(1);
    assert_eq!((placed(&world, 1), placed(&world, 2)), (0, 2));
}

#[test]
fn a_gang_gets_machines_only_for_the_members_that_cannot_borrow() {
    for machines_max in [1, 2] {
        let mut world = World::new(&[pool("p", machines_max, 2)]);
        world.add_own_node(2);
        world.submit(1, |task| task.graph.children = true);
        world.run(1);

        let parent = world.state.run(RunId(1)).unwrap();
        let live = &parent.tasks[0].live[&0];
        let attempt = parent.attempt(RunId(1), 0, 0, live.number);
        let mut task = TaskSpec::new(vec!["true".into()]);
        gang_of_two_whole_machines(&mut task);
        let mut child = model::JobSpec { tasks: vec![task], ..Default::default() };
        child.graph.parent = Some(model::Parent { attempt, fence: live.fence });
        let job = proto::encode_job(&child);
        world.commit(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));

        world.run(10);
        assert_eq!((placed(&world, 2), world.sizes()), (2, vec![1]));
    }
}

#[test]
fn a_retry_gets_a_machine_although_its_task_fails_when_full() {
    let mut world = World::new(&[pool("p", 1, 1)]);
    world.add_own_node(1);
    world.submit(1, |task| {
        task.placement.when_full = model::WhenFull::Fail;
        *task.retries = model::Retries { attempts: 1, base_ms: 0, ..Default::default() };
    });
    world.run(1);
    world.end_all(&Outcome::from_ending(Ending::Exited { code: 1 }));

    // Another task takes the node before the retry does.
    world.submit(1, |task| task.priority += 1);
    world.run(30);
    assert_eq!((placed(&world, 1), placed(&world, 2), world.sizes()), (1, 1, vec![1]));
}
