//! Faults that keep only some work away from a node.

use model::{Counted, FaultKind, NodeFault, UnfitFor};

use super::*;

/// The first node reports a fault, which is committed.
fn report(world: &mut World, unfit_for: UnfitFor) {
    let fault = NodeFault::new(FaultKind::Other, "it hangs").keeping_away(unfit_for);
    let connection = &mut world.view.connections[&NodeId::from_bytes(&id(0)).unwrap()];
    connection.condition = fault.into();
    let unmet_needs = connection.condition.unmet_needs().iter().map(ToString::to_string).collect();
    let set =
        record::SetNodeCondition { node_id: id(0), epoch: 1, unmet_needs, ..Default::default() };
    world.apply(Kind::SetNodeCondition(set));
}

#[test]
fn a_directory_is_named_only_to_the_tasks_that_need_it() {
    let mut world = World::new(&[1]);
    report(&mut world, UnfitFor::Directory("/home".to_owned()));
    for cwd in ["/home/ann", "/srv"] {
        world.submit(TaskSpec { cwd: cwd.to_owned(), ..task(1_000) });
    }

    let reason = &world.why("1")[0].reasons[0];
    assert_eq!(reason.code, NodeNotReady);
    assert_eq!(reason.text, "node n0 takes no tasks that need `/home`: it hangs");
    assert!(!world.codes("2").1.contains(&NodeNotReady));
}

#[test]
fn a_task_that_lacks_gpus_is_told_of_one_with_a_fault() {
    let mut world = World::new(&[]);
    let capacity = Resources { cpu_milli: 1_000, memory_bytes: 0 };
    world.apply(Kind::RegisterNode(record::RegisterNode {
        node_id: id(0),
        name: "n0".to_owned(),
        capacity: Some(proto::resources(capacity, &Counted::of_gpus(1_000))),
        missing_gpus: 0b1,
        supervisor_id: vec![2; 16],
        ..Default::default()
    }));
    world.ready(0, true);
    report(&mut world, UnfitFor::Gpu(0));
    world.submit(TaskSpec { counted: Counted::of_gpus(2_000), ..task(1_000) });

    let text = &world.why("1")[0].reasons[0].text;
    assert!(text.ends_with("the node has 1; it does not offer GPU 0: it hangs"), "{text}");
}

#[test]
fn the_preview_of_a_job_counts_on_no_node_that_lacks_its_directory() {
    let mut world = World::new(&[1, 2]);
    report(&mut world, UnfitFor::Directory("/home".to_owned()));
    let in_directory = |cwd: &str| TaskSpec { cwd: cwd.to_owned(), ..task(1_000) };
    world.submit(TaskSpec { timeout_ms: 60_000, ..in_directory("/home") });
    world.place();
    // It reserves the only node that has the directory.
    world.submit(TaskSpec { cwd: "/home".to_owned(), ..task(2_000) });

    let waits = |cwd| {
        let owner = world.view.state.run(model::RunId(1)).unwrap().spec.owner.clone();
        let job = model::JobSpec { owner, tasks: vec![in_directory(cwd)], ..Default::default() };
        let now_ms = world.conditions.now_ms;
        !crate::why::unsubmitted::obstacles(&world.view, now_ms, &job)[0].is_empty()
    };
    assert_eq!(["/home", "/srv"].map(waits), [true, false]);
}
