//! A task keeps its turn at a lock, a quota or its other nodes while a node that it needs is not connected.

use super::super::support::node_id;
use super::*;

/// Nodes with these numbers of CPUs, which are lost if they stay away.
fn with_leases(cpus: &[u64]) -> World {
    let mut world = World::new(cpus);
    for node in world.state.nodes().clone().values() {
        world.apply(Kind::RegisterNode(record::RegisterNode {
            node_id: node.id.to_bytes(),
            capacity: Some(node.capacity.into()),
            supervisor_id: node.supervisor.to_bytes(),
            lease_ms: 30_000,
            ..Default::default()
        }));
    }
    world
}

/// Run 2 is a gang that preempts run 1 for the lock `db`, and run 3 waits for that lock with a lower
/// priority. Only the node of run 1 is connected.
fn preempting_while_a_node_is_absent() -> (World, model::NodeId) {
    let mut world = with_leases(&[4, 4]);
    world.apply(Kind::SetLock(record::SetLock {
        name: "db".into(),
        size: 2,
        ..Default::default()
    }));
    let locking = |priority| TaskSpec {
        priority,
        locks: [("db".to_owned(), 1)].into_iter().collect(),
        ..task(1)
    };
    world.submit("ann", TaskSpec { preemptible: true, ..locking(10) });
    world.place();
    world.pass(60);
    world.submit(
        "ann",
        TaskSpec { gang: Some(model::Gang { size: 2, ..Default::default() }), ..locking(80) },
    );
    world.submit("ann", locking(30));
    assert_eq!((world.place(), world.stopping()), (vec![], vec![1]));
    let busy = world.attempts(|_, _| true)[0].0;
    let absent = if busy == node_id(0) { node_id(1) } else { node_id(0) };
    world.input.nodes.remove(&absent);
    (world, absent)
}

#[test]
fn a_gang_keeps_its_turn_at_a_lock_while_its_nodes_reconnect() {
    let (mut world, _) = preempting_while_a_node_is_absent();
    assert_eq!(world.place(), NONE);
    world.stop_all();
    assert_eq!(world.place(), NONE);
    world.input = input(2, 0);
    assert_eq!(world.place(), [2, 2]);
}

#[test]
fn a_gang_loses_its_turn_at_a_lock_once_a_node_that_it_needs_is_lost() {
    let (mut world, absent) = preempting_while_a_node_is_absent();
    let epoch = world.state.node(absent).unwrap().epoch;
    world.apply(Kind::LoseNode(record::LoseNode { node_id: absent.to_bytes(), epoch }));
    assert_eq!(world.place(), [3]);
}

#[test]
fn quota_is_kept_for_a_task_while_its_node_is_absent_unless_that_is_never_lost() {
    for (mut world, starts) in [(with_leases(&[4, 1]), vec![]), (World::new(&[4, 1]), vec![2])] {
        world.set_quota("ann", cpus(2));
        world.input.nodes.remove(&node_id(0));
        world.submit("ann", task(2));
        world.submit("ann", task(1));
        assert_eq!(world.place(), starts);
    }
}

#[test]
fn an_approved_task_on_each_node_leaves_no_timer_behind() {
    let mut world = World::new(&[1]);
    let mut spec = on_each(0, task(1));
    spec.graph.approval = Some("".into());
    let run = world.submit("ann", spec);
    world.pass(1);
    world.apply(Kind::Approve(record::Approve { run, ..Default::default() }));
    assert_eq!(world.place(), [run]);
    world.end(run);
    assert_eq!(world.state.next_timer_ms(), None);
}

fn pair(task: TaskSpec) -> TaskSpec {
    TaskSpec { priority: 90, ..super::children::gang(2, false, task) }
}

/// Run 2 is a gang that has reserved the idle node 0, and node 1, where run 1 ends within a minute.
/// Node 2 is taken for longer. Run 4 would fit on node 0.
fn gang_with_a_reservation() -> World {
    let mut world = with_leases(&[2, 2, 2]);
    world.submit("bob", on_nodes(&[1], limited(2, 60)));
    let gang = world.submit("ann", pair(task(2)));
    world.submit("bob", TaskSpec { priority: 95, ..on_nodes(&[2], task(2)) });
    world.apply(Kind::HoldRun(record::HoldRun { run: gang, ..Default::default() }));
    world.place();
    world.pass(30);
    world.apply(Kind::ReleaseRun(record::ReleaseRun { run: gang, ..Default::default() }));
    world.submit("bob", task(1));
    assert_eq!((world.place(), world.reserved()), (vec![], Some(gang)));
    world
}

#[test]
fn a_gang_keeps_its_reserved_nodes_in_whatever_order_they_reconnect() {
    for absent in [&[1][..], &[1, 2], &[0], &[0, 2], &[2]] {
        let mut world = gang_with_a_reservation();
        let before = world.state.sharing().reservations().to_vec();
        for node in absent {
            world.input.nodes.remove(&node_id(*node));
        }
        assert_eq!(world.place(), NONE, "without {absent:?}");
        assert_eq!(world.state.sharing().reservations(), before, "without {absent:?}");

        world.input = input(3, 0);
        assert_eq!(world.end(1), [2, 2], "without {absent:?}");
    }
}

#[test]
fn a_gang_gives_up_its_reserved_nodes_once_it_has_lost_too_many() {
    let mut world = gang_with_a_reservation();
    for absent in [node_id(1), node_id(2)] {
        world.input.nodes.remove(&absent);
        let epoch = world.state.node(absent).unwrap().epoch;
        world.apply(Kind::LoseNode(record::LoseNode { node_id: absent.to_bytes(), epoch }));
    }
    assert_eq!(world.place().len(), 1);
}

#[test]
fn a_gang_keeps_the_room_of_its_victims_while_its_nodes_reconnect() {
    let mut world = with_leases(&[2, 2]);
    world.submit("bob", array(2, TaskSpec { priority: 10, preemptible: true, ..task(2) }));
    world.place();
    world.pass(60);
    let gang = world.submit("ann", pair(task(2)));
    assert_eq!((world.place(), world.stopping()), (vec![], vec![1, 1]));

    world.stop_all();
    world.input.nodes.remove(&node_id(1));
    assert_eq!(world.place(), NONE);
    world.input = input(2, 0);
    assert_eq!(world.place(), [gang; 2]);
}
