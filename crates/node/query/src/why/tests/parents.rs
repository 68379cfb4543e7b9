//! A parent that waits for its child.

use model::{JobSpec, Parent, Quota, RunId};

use super::*;

/// A cluster in which each owner may use one CPU and 300 bytes of memory.
fn with_quota() -> World {
    let mut world = World::new(&[]);
    world.apply(Kind::RegisterNode(record::RegisterNode {
        node_id: id(0),
        capacity: Some(Resources { cpu_milli: 4000, memory_bytes: 1 << 30 }.into()),
        supervisor_id: vec![2; 16],
        ..Default::default()
    }));
    world.ready(0, true);

    let quota = Quota { cpu_milli: Some(1000), memory_bytes: Some(300), ..Quota::default() };
    world.apply(Kind::SetQuota(Box::new(record::SetQuota {
        quota: Some(quota.into()),
        ..Default::default()
    })));
    world
}

fn submit(world: &mut World, parent: Option<Parent>, memory_bytes: u64) {
    let mut task = task(1000);
    task.graph.children = true;
    task.resources.memory_bytes = memory_bytes;
    let mut job = JobSpec { owner: "ann".into(), tasks: vec![task], ..JobSpec::default() };
    job.graph.parent = parent;
    world.apply(Kind::SubmitJob(record::SubmitJob {
        job: proto::encode_job(&job),
        ..Default::default()
    }));
}

fn start(world: &mut World, id: u64) -> Parent {
    world.place();
    world.report(id, None);
    let run = world.view.state.run(RunId(id)).unwrap();
    Parent { attempt: run.attempt(RunId(id), 0, 0, 1), fence: run.tasks[0].live[&0].fence }
}

fn may_wait(world: &World, waiter: Parent, id: &str) -> bool {
    let awaited = crate::resolve(&world.view, &world.history, id).unwrap();
    crate::check_wait(&world.view.state, waiter, &awaited).is_ok()
}

#[test]
fn a_task_may_not_wait_for_a_run_that_needs_its_quota() {
    let mut world = with_quota();
    submit(&mut world, None, 100);
    let top = start(&mut world, 1);
    submit(&mut world, Some(top), 100);
    assert!(may_wait(&world, top, "2"), "it borrows the CPU");
    assert!(world.why("1")[0].reasons[0].change.contains("`windlass why 2`"));

    let middle = start(&mut world, 2);
    submit(&mut world, Some(middle), 200);
    assert!(!may_wait(&world, middle, "3"));
    assert!(!may_wait(&world, middle, "3/main[0]"));
    assert!(may_wait(&world, top, "2"), "run 3 fits once the task of run 2 has ended");

    submit(&mut world, Some(middle), 201);
    assert!(!may_wait(&world, top, "2"));
}

/// A node that the parent in run 1 fills with its CPU, and on which 100 bytes are free.
fn filled_by_a_parent() -> (World, Parent) {
    let mut world = World::new(&[]);
    world.register_with(0, Resources { cpu_milli: 1000, memory_bytes: 200 });
    submit(&mut world, None, 100);
    let parent = start(&mut world, 1);
    (world, parent)
}

#[test]
fn a_child_waits_for_the_sibling_that_has_the_loan_and_not_for_its_parent() {
    let (mut world, parent) = filled_by_a_parent();
    submit(&mut world, Some(parent), 0);
    start(&mut world, 2);
    submit(&mut world, Some(parent), 0);

    let why = format!("{:#?}", world.why("3"));
    assert!(why.contains("the CPUs of its parent, run 1, are lent to run 2"), "{why}");
    assert!(!why.contains("the end of run 1"), "{why}");
}

#[test]
fn cpus_that_a_child_can_borrow_are_not_lacking() {
    let (mut world, parent) = filled_by_a_parent();
    submit(&mut world, Some(parent), 150);

    let text = &world.why("2")[0].reasons[0].text;
    assert!(text.contains("too few free resources: memory") && !text.contains("cpus"), "{text}");
}
