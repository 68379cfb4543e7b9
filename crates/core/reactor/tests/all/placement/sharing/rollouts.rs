//! A task on each node leaves out no node, and carries a failure no further than it may.

use super::*;

#[test]
fn nodes_with_one_name_each_get_an_element() {
    let mut world = World::new(&[1, 1, 1]);
    assert_eq!(world.state.nodes_by_name().len(), 1);
    let run = world.submit("ann", on_each(0, task(1)));
    world.place();
    assert_eq!(world.nodes_running(run), [0, 1, 2]);
}

#[test]
fn a_lost_node_is_left_out_only_if_its_namesake_has_joined_since() {
    for is_reinstalled in [false, true] {
        let mut world = World::new(&[1, 1]);
        // Only a node with a lease can be lost.
        world.apply(Kind::RegisterNode(record::RegisterNode {
            node_id: node_id(0).to_bytes(),
            capacity: Some(world.state.nodes()[&node_id(0)].capacity.into()),
            supervisor_id: vec![9; 16],
            lease_ms: 30_000,
            ..Default::default()
        }));

        let record::Report { node_id: old, epoch, .. } = world.report(node_id(0));
        let lose = Kind::LoseNode(record::LoseNode { node_id: old, epoch });
        let member =
            record::Member { node_id: node_id(1).to_bytes(), worker: true, ..Default::default() };
        let join = Kind::SetMember(record::SetMember { member: Some(member) });
        let commands = if is_reinstalled { [lose, join] } else { [join, lose] };
        for command in commands {
            world.pass(1);
            world.apply(command);
        }

        let run = world.submit("ann", on_each(0, task(1)));
        assert_eq!(world.place(), [run]);
        world.end(run);
        assert_eq!(world.state.run(RunId(run)).is_none(), is_reinstalled);

        // An element from before the second node joined has the plain name, which is empty here.
        let heir = world.state.element_nodes().get("").unwrap();
        assert_eq!(heir.id, node_id(usize::from(is_reinstalled)));
    }
}

#[test]
fn an_unknown_name_fails_like_a_node_that_is_away() {
    let mut world = World::new(&[1, 1]);
    let mut named = on_nodes(&[1], task(1));
    named.nodes.names.push("typo".into());
    let run = world.submit("ann", on_each(0, named));
    assert_eq!(world.place(), [run]);

    world.pass(60);
    let failure = world.run(run).tasks[0].first_failure.clone().unwrap();
    assert!(failure.summary.contains("node typo is not a worker"), "{failure:?}");
}

/// Run 1 goes through three nodes one at a time. It has failed on the first, and retries within 10 s.
fn failed_once() -> World {
    let mut world = World::new(&[1, 1, 1]);
    let mut rolling = on_each(1, task(1));
    rolling.max_failed = Some(model::MaxFailed::Count(0));
    *rolling.retries = model::Retries { attempts: 1, base_ms: 5 * SECOND, ..Default::default() };
    world.submit("ann", rolling);
    world.place();
    world.end_attempt(world.attempts(|_, _| true)[0], 1, None);
    world
}

#[test]
fn an_element_keeps_its_slot_for_a_retry() {
    let mut world = failed_once();
    assert_eq!(world.place(), NONE);

    // The state machine refuses the next element too.
    let ordinals = vec![record::Range { first: 1, last: 1 }];
    let picks = vec![record::Pick { run: 1, ordinals, ..Default::default() }];
    let record::Report { node_id, epoch, .. } = world.report(node_id(1));
    world.apply(Kind::Place(record::Place { node_id, epoch, picks }));

    world.pass(10);
    world.place();
    assert_eq!(world.nodes_running(1), [0]);
    world.end(1);
    assert_eq!(world.nodes_running(1), [1]);
}

#[test]
fn a_retry_gets_more_memory_only_if_its_own_node_has_it() {
    for (first_node_gib, next_node) in [(2, 0), (1, 1)] {
        let mut world = World::new(&[first_node_gib, 4]);
        let run = world.submit("ann", with_growing_memory(on_each(1, task(1))));
        world.place();

        world.end_as(world.attempts(|_, _| true)[0], out_of_memory());
        world.place();
        assert_eq!(world.nodes_running(run), [next_node]);
    }
}

#[test]
fn a_failure_counts_if_its_node_stays_away() {
    let mut world = failed_once();
    world.begin_drain(0);
    world.pass(10);
    assert_eq!(world.place(), NONE);
    world.pass(60);
    assert!(world.state.run(RunId(1)).is_none());
}

#[test]
fn the_wait_counts_from_when_each_node_became_unavailable() {
    for is_graph in [false, true] {
        let mut world = World::new(&[1, 1, 1]);
        world.begin_drain(1);
        world.pass(40);
        let mut rolling = on_each(1, task(1));
        rolling.graph.children = is_graph;
        let run = world.submit("ann", rolling);
        world.place();
        let ended_after = |world: &mut World, seconds| {
            world.restart();
            world.pass(seconds);
            world.run(run).tasks[0].ended_count()
        };

        assert_eq!([19, 1, 39].map(|seconds| ended_after(&mut world, seconds)), [0, 1, 1]);
        world.begin_drain(2);
        assert_eq!([59, 1].map(|seconds| ended_after(&mut world, seconds)), [1, 2]);
    }
}

#[test]
fn an_element_can_need_only_the_one_on_its_node() {
    let mut world = World::new(&[2, 2]);
    let [stop, mut start] =
        ["stop", "start"].map(|name| TaskSpec { name: name.into(), ..on_each(0, task(1)) });
    start.graph.needs = vec!["stop[*]"].into();
    let run = world.submit_job(JobSpec { tasks: vec![stop, start], ..JobSpec::default() }).unwrap();
    world.place();
    world.end_attempt(world.attempts(|_, _| true)[1], 0, None);
    world.place();

    let started = Vec::from_iter(world.run(run).tasks[1].live.values().map(|live| live.node));
    assert_eq!(started, [node_id(1)]);
}

#[test]
fn a_plan_puts_nothing_else_on_a_node_that_it_reboots() {
    let mut world = World::new(&[4]);
    let mut reboot = on_each(0, limited(1, 60));
    reboot.each_node.as_mut().unwrap().reboots = true;
    let node_id = node_id(0).to_bytes();
    let node = world.state.nodes().values().next().unwrap().clone();
    world.apply(Kind::RegisterNode(record::RegisterNode {
        node_id,
        name: node.name.clone(),
        capacity: Some(node.capacity.into()),
        supervisor_id: node.supervisor.to_bytes(),
        boot_id: "first".to_owned(),
        ..Default::default()
    }));
    let run = world.submit("ann", reboot);
    world.submit("ann", task(1));
    assert_eq!(Vec::from_iter(world.plan().places[0].picks.iter().map(|pick| pick.run)), [run]);
}

#[test]
fn no_node_is_rebooted_while_attempts_are_stopped_to_make_room_on_it() {
    let mut world = World::new(&[4]);
    register_server(&mut world, 0);
    world.submit("ann", TaskSpec { preemptible: true, ..task(2) });
    world.place();
    world.pass(60);

    let mut reboot = on_each(0, limited(1, 60));
    reboot.each_node.as_mut().unwrap().reboots = true;
    world.submit("bob", TaskSpec { priority: 80, ..task(3) });
    world.submit("ann", reboot);
    world.place();

    assert_eq!(world.stopping(), [1]);
    assert!(world.state.nodes().values().all(|node| node.reboot.is_none()));
}

/// Registers a node that can be lost and rebooted.
fn register_server(world: &mut World, at: usize) {
    let node = world.state.nodes()[&node_id(at)].clone();
    world.apply(Kind::RegisterNode(record::RegisterNode {
        node_id: node.id.to_bytes(),
        capacity: Some(node.capacity.into()),
        supervisor_id: node.supervisor.to_bytes(),
        lease_ms: 30_000,
        boot_id: "first".into(),
        ..Default::default()
    }));
}

/// Run 1 reboots six nodes at once. The first ones are control nodes, and node 0 is lost.
fn rebooting_without_node_0(control_count: usize) -> World {
    let mut world = World::new(&[1; 6]);
    let token = Some(record::JoinToken {
        id: vec![1; 8],
        secret_hash: vec![1; 32],
        control: true,
        worker: true,
        expires_ms: NOW_MS + SECOND,
        uses_max: 6,
        used_by: Vec::new(),
    });
    world.apply(Kind::CreateJoinToken(record::CreateJoinToken { token, ..Default::default() }));
    for at in 0..6 {
        let member = Some(record::Member {
            node_id: node_id(at).to_bytes(),
            control: at < control_count,
            worker: true,
            ..Default::default()
        });
        world.apply(Kind::AdmitNode(record::AdmitNode {
            token_id: vec![1; 8],
            key_hash: vec![1; 32],
            member,
        }));
        register_server(&mut world, at);
    }

    let record::Report { node_id, epoch, .. } = world.report(node_id(0));
    world.apply(Kind::LoseNode(record::LoseNode { node_id, epoch }));
    let mut reboot = on_each(0, limited(1, 600));
    reboot.each_node.as_mut().unwrap().reboots = true;
    world.submit("ann", reboot);
    world.place();
    world
}

#[test]
fn a_control_node_is_not_rebooted_while_the_majority_needs_it() {
    for control_count in [2, 4, 5] {
        assert_eq!(rebooting_without_node_0(control_count).nodes_running(1), [1, 2, 3, 4, 5]);
    }

    let mut world = rebooting_without_node_0(3);
    assert_eq!(world.nodes_running(1), [3, 4, 5]);
    register_server(&mut world, 0);
    assert_eq!(world.place().len(), 3);

    let mut world = rebooting_without_node_0(3);
    world.pass(60);
    assert_eq!(
        world.run(1).tasks[0].waiting(),
        0,
        "they wait no longer than for a node that is away"
    );
}
