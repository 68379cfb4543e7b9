//! A processor gets only what it supports, from the planner and from the machine.

use machine::{Event, State};
use model::{JobSpec, TaskSpec};
use proto::record::{self, Batch, Command, Header, command::Kind};
use reactor::placement::plan;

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
