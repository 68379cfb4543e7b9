//! A processor gets only what it supports, from the planner and from the state machine.

use model::{Constraint, JobSpec, TaskSpec};
use proto::record::{self, Batch, Command, Header, command::Kind};
use reactor::placement::{PlacementInput, plan};
use state_machine::{Event, State};

use super::support::{NOW_MS, apply, by_node, cluster, input, node_id};

/// A cluster of a node with one CPU and a processor with eight, and a job of tasks with four elements.
fn submitted(run_as: &str, tasks: usize) -> State {
    let mut state = cluster(&[(1_000, 0)]);
    let add = record::AddProcessor {
        node_id: node_id(1).to_bytes(),
        name: "processor".into(),
        processor: Some(proto::job::Processor { slots: 8, ..Default::default() }),
        ..Default::default()
    };
    apply(&mut state, NOW_MS, Kind::AddProcessor(add));
    let task = |at| TaskSpec {
        name: format!("t{at}"),
        array: Some(model::ArraySpec { first: 1, last: 4, step: 1, parallel_max: 0 }),
        resources: model::Resources { cpu_milli: 1_000, memory_bytes: 0 },
        ..TaskSpec::new(vec!["true".into()])
    };
    let tasks = (0..tasks).map(task).collect();
    let job = proto::encode_job(&JobSpec { run_as: run_as.into(), tasks, ..JobSpec::default() });
    apply(&mut state, NOW_MS, Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
    state
}

#[test]
fn no_plan_gives_a_processor_a_job_with_a_user_or_with_several_tasks() {
    let on_processor = |state: State| {
        let plan = plan(&state, &input(2, 5));
        by_node(&plan, 2, false)[1] + by_node(&plan, 2, true)[1]
    };
    assert!(on_processor(submitted("", 1)) >= 3);
    assert_eq!([submitted("nobody", 1), submitted("", 2)].map(on_processor), [0, 0]);
}

#[test]
fn the_machine_refuses_such_a_pick_except_in_an_older_batch() {
    let is_placed = |mut state: State, level| {
        let ordinals = vec![record::Range { first: 0, last: 0 }];
        let place = record::Place {
            node_id: node_id(1).to_bytes(),
            epoch: state.node(node_id(1)).expect("it was added").epoch,
            picks: vec![record::Pick { run: 1, ordinals, ..Default::default() }],
        };
        let header = Some(Header { level, incarnation: 1, time_ms: NOW_MS, ..Default::default() });
        let batch = Batch { header, commands: vec![Command { kind: Some(Kind::Place(place)) }] };
        let events = state.apply(state.applied() + 1, (0, 0), &batch).events;
        events.iter().any(|event| matches!(event, Event::Assigned { .. }))
    };
    assert!(is_placed(submitted("", 1), 11));
    for (run_as, tasks) in [("nobody", 1), ("", 2)] {
        assert_eq!([10, 11].map(|level| is_placed(submitted(run_as, tasks), level)), [true, false]);
    }
}

/// How many of six elements a plan gives to a node with two CPUs and to one on ECS with three, now and
/// ahead of room. The second has the label `cloud=aws`.
fn with_ecs(overflow: bool, input: PlacementInput, change: impl FnOnce(&mut TaskSpec)) -> [u64; 3] {
    let mut state = cluster(&[(2_000, 0)]);
    let ecs = proto::job::Ecs { overflow, default_image: "debian".into(), ..Default::default() };
    let label = |key: &str| proto::job::Label { key: key.into(), value: "aws".into() };
    let add = record::AddProcessor {
        node_id: node_id(1).to_bytes(),
        name: "aws".into(),
        processor: Some(proto::job::Processor {
            slots: 3,
            ecs: Some(ecs.into()),
            ..Default::default()
        }),
        labels: ["cloud", model::Container::ENGINE_LABEL].map(label).into(),
        ..Default::default()
    };
    apply(&mut state, NOW_MS, Kind::AddProcessor(add));
    let mut task = TaskSpec {
        array: Some(model::ArraySpec { first: 1, last: 6, step: 1, parallel_max: 0 }),
        resources: model::Resources { cpu_milli: 1_000, memory_bytes: 0 },
        ..TaskSpec::new(vec!["true".into()])
    };
    change(&mut task);
    let job = proto::encode_job(&JobSpec { tasks: vec![task], ..JobSpec::default() });
    apply(&mut state, NOW_MS, Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
    let plan = plan(&state, &input);
    [by_node(&plan, 2, false)[0], by_node(&plan, 2, false)[1], by_node(&plan, 2, true)[1]]
}

#[test]
fn ecs_gets_only_what_asks_for_it_and_nothing_ahead_of_room() {
    let on_ecs =
        |change: &dyn Fn(&mut TaskSpec)| with_ecs(false, input(2, 5), change)[1..].to_vec();
    let parsed = |text| vec![Constraint::parse(text).expect("it is valid")];
    assert_eq!(on_ecs(&|_| ()), [0, 0]);
    assert_eq!(on_ecs(&|task| task.container.image = "debian".into()), [0, 0]);
    assert_eq!(on_ecs(&|task| task.nodes.names = vec!["aws".into()]), [3, 0]);
    for (text, count) in
        [("cloud", 3), ("cloud=aws", 3), ("cloud=b", 0), ("!gpu", 0), ("cloud!=b", 0)]
    {
        assert_eq!(on_ecs(&|task| task.nodes.constraints = parsed(text)), [count, 0], "{text}");
        assert_eq!(on_ecs(&|task| task.nodes.prefer = parsed(text)), [count, 0], "{text}");
    }
}

#[test]
fn overflow_gets_only_what_no_other_node_may_have_room_for() {
    for policy in model::Policy::ALL {
        let placed = |last| {
            with_ecs(true, input(2, 0), |task| {
                task.placement.policy = policy;
                task.array.iter_mut().for_each(|array| array.last = last);
            })
        };
        assert_eq!([2, 3, 6].map(placed), [[2, 0, 0], [2, 1, 0], [2, 3, 0]], "{policy:?}");
    }
    let (mut without_offer, mut disconnected) = (input(2, 0), input(2, 0));
    without_offer.nodes[&node_id(0)].has_offer = false;
    disconnected.nodes.remove(&node_id(0));
    assert_eq!(
        [without_offer, disconnected].map(|input| with_ecs(true, input, |_| ())),
        [[0; 3]; 2]
    );
}
