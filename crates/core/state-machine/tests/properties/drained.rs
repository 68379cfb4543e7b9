//! Draining, resuming and removing nodes, and what happens to the attempts placed there.

use model::{RunId, StopCause, TaskState};
use proto::record::{self, Batch, Command, Header, command::Kind};
use state_machine::{Answer, Event, PickRefusal, Refusal, TaskRun};

use crate::steps::{
    cancel, drain, lose, node_id, place, register, remove, report, resume, set_member, submit,
};
use crate::world::World;

/// A node with three CPUs and a task with `elements` elements placed on it.
fn busy(elements: u8, flavor: u16) -> World {
    let mut world = crate::new_cluster();
    world.apply(register(0, 0, 3), (1, 1));
    world.apply(submit(elements, 1, 0, flavor), (1, 1));
    for prefetched in [false, true] {
        let count = if prefetched { elements - 3 } else { 3 };
        let kind = place(&world.state, 0, 0, count, prefetched, false);
        if let Some(kind) = kind {
            world.apply(kind, (1, 1));
        }
    }
    assert_eq!(task(&world).live.len(), usize::from(elements));
    world
}

fn task(world: &World) -> TaskRun {
    world.state.run(RunId(1)).unwrap().tasks[0].clone()
}

/// Applies a command and returns its events.
fn events(world: &mut World, kind: Kind) -> Vec<Event> {
    world.index += 1;
    world.time_ms += 1;
    let (leader_term, leader_node, time_ms) = (1, 1, world.time_ms);
    let header = Header { leader_term, leader_node, incarnation: 1, time_ms, ..Header::default() };
    let batch = Batch { header: Some(header), commands: vec![Command { kind: Some(kind) }] };
    let applied = world.state.apply(world.index, (1, 1), &batch);
    assert_eq!(world.state.check_invariants(), Vec::<String>::new());
    applied.events
}

/// Counts the withdrawn attempts, and the stopped ones by cause.
fn count_requests(events: &[Event]) -> (usize, Vec<(usize, StopCause)>) {
    let mut withdrawn = 0;
    let mut stopped = Vec::new();
    for event in events {
        match event {
            Event::Withdraw { attempts, .. } => withdrawn += attempts.len(),
            Event::Stop { attempts, cause, .. } => stopped.push((attempts.len(), *cause)),
            _ => {}
        }
    }
    (withdrawn, stopped)
}

fn is_drained(events: &[Event]) -> bool {
    events.iter().any(|event| matches!(event, Event::NodeDrained { .. }))
}

#[test]
fn nothing_is_placed_on_a_drained_node_until_it_is_resumed() {
    let mut world = crate::new_cluster();
    world.apply(register(0, 0, 3), (1, 1));
    world.apply(submit(2, 1, 0, 0), (1, 1));
    assert_eq!(world.apply(drain(0, None), (1, 1)), [Answer::Draining]);
    let pick = place(&world.state, 0, 0, 1, false, false).unwrap();
    let refused = events(&mut world, pick.clone());
    let draining = |event: &Event| matches!(event, Event::PickRefused { reason, .. } if *reason == PickRefusal::Draining);
    assert!(refused.iter().any(draining), "{refused:?}");
    // The drain survives a new supervisor.
    world.apply(register(0, 1, 3), (1, 1));
    assert!(!world.state.node(node_id(0)).unwrap().takes_work());
    assert_eq!(world.apply(resume(0), (1, 1)), [Answer::Resumed { was_drained: true }]);
    assert_eq!(world.apply(resume(0), (1, 1)), [Answer::Resumed { was_drained: false }]);
    let pick = place(&world.state, 0, 0, 1, false, false).unwrap();
    assert_eq!(world.apply(pick, (1, 1)), [Answer::Placed { count: 1 }]);
}

#[test]
fn waiting_attempts_are_withdrawn_at_once_and_running_ones_at_the_deadline() {
    let mut world = busy(5, 0);
    let started = report(&world.state, 0, 0, 0, false).unwrap();
    world.apply(started, (1, 1));
    let asked_for = events(&mut world, drain(0, Some(100)));
    assert_eq!(
        count_requests(&asked_for),
        (4, vec![]),
        "all but the one that is known to have started"
    );
    let until_ms = world.state.node(node_id(0)).unwrap().drain.as_ref().unwrap().until_ms.unwrap();
    assert_eq!(world.state.next_timer_ms(), Some(until_ms), "the leader has to advance the time");
    // The last element was withdrawn before it started: it is queued again without counting a loss.
    let back = report(&world.state, 0, 4, 10, false).unwrap();
    world.apply(back, (1, 1));
    let retry_state = task(&world).retry_state.get(&4).copied().unwrap();
    assert_eq!((retry_state.failures, retry_state.losses, retry_state.due_ms), (0, 0, 0));

    world.time_ms = until_ms - 2;
    assert_eq!(
        count_requests(&events(&mut world, Kind::AdvanceTime(record::AdvanceTime::default()))),
        (0, vec![])
    );
    let stopped = events(&mut world, Kind::AdvanceTime(record::AdvanceTime::default()));
    assert_eq!(count_requests(&stopped), (0, vec![(4, StopCause::Drain)]));
    assert!(task(&world).live.values().all(|live| live.state() == TaskState::Stopping));
    // The end of the last attempt completes the drain.
    for left in (0..4).rev() {
        let ended = report(&world.state, 0, 0, 9, false).unwrap();
        assert_eq!(is_drained(&events(&mut world, ended)), left == 0);
    }
    let retry_state: Vec<_> =
        task(&world).retry_state.values().map(|t| (t.failures, t.losses)).collect();
    assert_eq!(
        retry_state,
        [(0, 1), (0, 1), (0, 1), (0, 1), (0, 0)],
        "a drain counts as a loss, not as a failure"
    );
    assert_eq!(task(&world).queued.len(), 5);
}

#[test]
fn a_drain_without_delay_stops_everything_and_an_empty_node_is_drained_at_once() {
    let mut world = busy(4, 0);
    assert_eq!(
        count_requests(&events(&mut world, drain(0, Some(0)))),
        (0, vec![(4, StopCause::Drain)])
    );
    world.apply(register(1, 7, 3), (1, 1));
    assert!(is_drained(&events(&mut world, drain(1, None))));
}

#[test]
fn resuming_a_node_keeps_running_attempts_but_not_those_being_stopped() {
    let mut world = busy(3, 0);
    world.apply(drain(0, Some(50)), (1, 1));
    world.apply(resume(0), (1, 1));
    assert_eq!(world.state.next_timer_ms(), None, "the timer was removed");
    assert!(task(&world).live.values().all(|live| live.stop.is_none()));
    world.apply(drain(0, Some(0)), (1, 1));
    world.apply(resume(0), (1, 1));
    assert!(task(&world).live.values().all(|live| live.stop.is_some()));
}

#[test]
fn a_node_without_a_worker_part_can_be_drained() {
    let mut world = crate::new_cluster();
    let unknown = Answer::Refused(Refusal::UnknownNode { node: node_id(3) });
    assert_eq!(world.apply(drain(3, None), (1, 1)), [unknown]);
    world.apply(set_member(3, false), (1, 1));
    assert!(is_drained(&events(&mut world, drain(3, Some(500)))), "nothing is placed there");
    assert_eq!(world.state.next_timer_ms(), None, "so there is nothing to wait for");
    // The drain survives a restart of the node, and a second drain keeps the time of the first.
    world.apply(set_member(3, false), (1, 1));
    let since_ms = world.state.drain(node_id(3)).unwrap().since_ms;
    world.apply(drain(3, None), (1, 1));
    assert_eq!(world.state.drain(node_id(3)).unwrap().since_ms, since_ms);
    assert_eq!(world.apply(resume(3), (1, 1)), [Answer::Resumed { was_drained: true }]);
    assert_eq!(world.apply(resume(3), (1, 1)), [Answer::Resumed { was_drained: false }]);
    assert_eq!(world.state.drain(node_id(3)), None);
}

#[test]
fn a_member_drained_before_it_had_a_worker_part_stays_drained() {
    let mut world = crate::new_cluster();
    world.apply(set_member(0, true), (1, 1));
    world.apply(drain(0, Some(500)), (1, 1));
    world.apply(register(0, 0, 3), (1, 1));
    assert!(!world.state.node(node_id(0)).unwrap().takes_work());
    assert_eq!(world.apply(resume(0), (1, 1)), [Answer::Resumed { was_drained: true }]);
    assert!(world.state.node(node_id(0)).unwrap().takes_work());
}

#[test]
fn a_second_drain_replaces_the_deadline() {
    let mut world = busy(3, 0);
    world.apply(drain(0, Some(500)), (1, 1));
    let before = world.state.node(node_id(0)).unwrap().drain.clone().unwrap();
    world.apply(drain(0, None), (1, 1));
    let after = world.state.node(node_id(0)).unwrap().drain.clone().unwrap();
    assert_eq!((after.since_ms, after.until_ms), (before.since_ms, None));
    assert_eq!(world.state.next_timer_ms(), None);
}

#[test]
fn shortening_a_drain_is_not_reported_again_and_ignored_after_a_resume() {
    let shortened = || {
        let Kind::DrainNode(drain) = drain(0, Some(0)) else { unreachable!() };
        Kind::DrainNode(record::DrainNode { resent: true, ..drain })
    };
    let mut world = busy(3, 0);
    world.apply(drain(0, Some(500)), (1, 1));
    let sent = events(&mut world, shortened());
    assert!(matches!(sent[..], [Event::Stop { .. }]), "{sent:?}");
    let mut world = busy(3, 0);
    world.apply(drain(0, Some(500)), (1, 1));
    world.apply(resume(0), (1, 1));
    assert!(events(&mut world, shortened()).is_empty());
    assert!(world.state.node(node_id(0)).unwrap().takes_work());
}

#[test]
fn during_a_drain_attempts_that_end_by_themselves_count_as_usual() {
    // A task with two retries.
    let mut world = busy(3, 12);
    world.apply(drain(0, Some(0)), (1, 1));
    for how in [1, 3] {
        let ended = report(&world.state, 0, 0, how, false).unwrap();
        world.apply(ended, (1, 1));
    }
    let task = task(&world);
    assert_eq!(task.ended, [(TaskState::Succeeded, 1)].into());
    assert_eq!(task.retry_state.get(&1).map(|t| (t.failures, t.losses)), Some((1, 0)));
}

#[test]
fn a_cancel_overrides_a_drain() {
    let mut world = busy(3, 0);
    world.apply(drain(0, Some(0)), (1, 1));
    let one = Kind::Cancel(record::Cancel {
        run: 1,
        task: Some(0),
        ordinals: vec![record::Range { first: 0, last: 0 }],
        ..Default::default()
    });
    assert_eq!(count_requests(&events(&mut world, one)), (0, vec![(1, StopCause::Cancel)]));
    // The supervisor reports the cause of the first stop.
    for _ in 0..2 {
        let ended = report(&world.state, 0, 0, 9, false).unwrap();
        world.apply(ended, (1, 1));
    }
    assert_eq!(task(&world).ended, [(TaskState::Canceled, 1)].into());
    assert_eq!(task(&world).queued.len(), 1);
    let all = cancel(&world.state, 0, 1, 0);
    world.apply(all, (1, 1));
    let ended = report(&world.state, 0, 0, 9, false).unwrap();
    world.apply(ended, (1, 1));
    assert!(world.state.runs().is_empty());
}

#[test]
fn a_drain_reported_as_a_cancel_by_an_old_supervisor_requeues_the_element() {
    let mut world = busy(3, 0);
    world.apply(drain(0, Some(0)), (1, 1));
    let ended = report(&world.state, 0, 0, 6, false).unwrap();
    world.apply(ended, (1, 1));
    assert_eq!(task(&world).queued.len(), 1);
}

#[test]
fn an_element_drained_too_often_is_lost() {
    let mut world = crate::new_cluster();
    world.apply(register(0, 0, 3), (1, 1));
    world.apply(submit(1, 1, 0, 0), (1, 1));
    let mut drains = 0;
    while !world.state.runs().is_empty() {
        let kind = place(&world.state, 0, 0, 1, false, false).unwrap();
        world.apply(kind, (1, 1));
        world.apply(drain(0, Some(0)), (1, 1));
        let ended = report(&world.state, 0, 0, 9, false).unwrap();
        world.apply(ended, (1, 1));
        world.apply(resume(0), (1, 1));
        drains += 1;
    }
    assert_eq!(drains, model::TaskSpec::LOSSES_MAX_DEFAULT + 1);
}

#[test]
fn a_node_is_removed_only_if_none_of_its_tasks_can_be_running() {
    let refused = |world: &mut World, kind: Kind| match &world.apply(kind, (1, 1))[..] {
        [Answer::Refused(Refusal::NotRemovable { why, .. })] => *why,
        other => panic!("{other:?}"),
    };
    // A task that waits for its node to return.
    let mut world = busy(3, 2);
    let kind = remove(&world.state, 0, false, false);
    assert_eq!(refused(&mut world, kind), "its lease has not run out");
    let kind = lose(&world.state, 0, false).unwrap();
    world.apply(kind, (1, 1));
    let kind = remove(&world.state, 0, false, false);
    assert_eq!(refused(&mut world, kind), "something is placed there");
    world.apply(drain(0, Some(500)), (1, 1));
    let kind = remove(&world.state, 0, true, false);
    assert_eq!(world.apply(kind, (1, 1)), [Answer::NodeRemoved { returned: 3 }]);
    assert_eq!(task(&world).queued.len(), 3, "tasks that waited for the node are requeued");
    assert_eq!(world.state.next_timer_ms(), None);
    let kind = remove(&world.state, 0, true, false);
    let unknown = Answer::Refused(Refusal::UnknownNode { node: node_id(0) });
    assert_eq!(world.apply(kind, (1, 1)), [unknown]);
    // The node returns as a new one, in a higher epoch.
    assert_eq!(world.apply(register(0, 0, 3), (1, 1)), [Answer::Registered { epoch: 3 }]);
    let node = world.state.node(node_id(0)).unwrap();
    assert!(node.takes_work() && node.assigned.is_empty());
}

#[test]
fn a_node_registered_after_the_removal_was_requested_is_not_removed() {
    let mut world = busy(3, 0);
    let Kind::RegisterNode(mut resent) = register(0, 0, 3) else { unreachable!() };
    resent.hello = 8;
    world.apply(Kind::RegisterNode(resent), (1, 1));
    let kind = remove(&world.state, 0, true, true);
    let why = "it has been heard of since";
    let refusal = Refusal::NotRemovable { node: node_id(0), why };
    assert_eq!(world.apply(kind, (1, 1)), [Answer::Refused(refusal)]);
}

#[test]
fn a_live_worker_is_cut_off_and_removed_after_its_lease() {
    let mut world = busy(3, 0);
    let member = |control| record::Member {
        node_id: node_id(0).to_bytes(),
        name: "alpha".into(),
        control,
        worker: true,
        ..Default::default()
    };
    let cut = || {
        let node_id = node_id(0).to_bytes();
        Kind::RemoveNode(record::RemoveNode { node_id, cut_off: true, ..Default::default() })
    };
    let refused = |why| [Answer::Refused(Refusal::NotRemovable { node: node_id(0), why })];
    assert_eq!(world.apply(cut(), (1, 1)), refused("it has no lease that could run out"));
    let set = |control| Kind::SetMember(record::SetMember { member: Some(member(control)) });
    let mut of_control = busy(3, 0);
    of_control.apply(set(true), (1, 1));
    assert_eq!(of_control.apply(cut(), (1, 1)), refused("it is a control node"));
    world.apply(set(false), (1, 1));
    assert_eq!(world.apply(cut(), (1, 1)), [Answer::NodeCutOff]);

    assert!(world.state.members().get(node_id(0)).is_none());
    assert_eq!(task(&world).live.len(), 3, "its attempts may still be running");
    assert!(!world.state.node(node_id(0)).unwrap().takes_work(), "nothing more is placed there");
    let revoked = Answer::Refused(Refusal::NodeRevoked { node: node_id(0) });
    assert_eq!(world.apply(register(0, 0, 3), (1, 1)), std::slice::from_ref(&revoked));
    assert_eq!(world.apply(resume(0), (1, 1)), [revoked]);
    let kind = remove(&world.state, 0, true, false);
    assert_eq!(world.apply(kind, (1, 1)), refused("its lease has not run out"));
    let kind = lose(&world.state, 0, false).unwrap();
    world.apply(kind, (1, 1));
    assert_eq!(task(&world).queued.len(), 3);
    let kind = remove(&world.state, 0, false, false);
    assert_eq!(world.apply(kind, (1, 1)), [Answer::NodeRemoved { returned: 0 }]);
}
