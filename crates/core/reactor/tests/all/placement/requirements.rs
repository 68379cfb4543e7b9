//! Tasks with requirements on their node: constraints, preferences, names and counted resources.

use model::{Constraint, JobSpec, Resources, TaskSpec, level};
use proto::job::Label;
use proto::record::{self, command::Kind};
use reactor::placement::plan;
use state_machine::{NodeLimits, State};

use super::support::{NOW_MS, apply, by_node, commit, input, node_id};

/// Three nodes with two CPUs and a license each. The second and the third have a fast disk.
fn nodes() -> State {
    let mut state = State::new();
    let create = record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 };
    apply(&mut state, NOW_MS, Kind::CreateCluster(create));
    for at in 0..3 {
        let capacity = Resources { cpu_milli: 2_000, memory_bytes: 0 };
        let license = [("license".to_owned(), 1)].into_iter().collect();
        let disk = if at == 0 { "hdd" } else { "ssd" };
        let register = record::RegisterNode {
            node_id: node_id(at).to_bytes(),
            name: format!("n{at}"),
            capacity: Some(proto::resources(capacity, &license)),
            labels: vec![Label { key: "disk".into(), value: disk.into() }],
            supervisor_id: vec![9; 16],
            ..Default::default()
        };
        apply(&mut state, NOW_MS, Kind::RegisterNode(register));
    }
    state
}

fn submit(state: &mut State, elements: u32, change: impl FnOnce(&mut TaskSpec)) {
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.array = Some(model::ArraySpec { first: 1, last: elements, step: 1, parallel_max: 0 });
    change(&mut task);
    let job = proto::encode_job(&JobSpec { tasks: vec![task], ..JobSpec::default() });
    apply(state, NOW_MS, Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
}

fn constraint(text: &str) -> Vec<Constraint> {
    vec![Constraint::parse(text).expect("it is a constraint")]
}

#[test]
fn constraints_and_names_exclude_nodes() {
    let mut state = nodes();
    submit(&mut state, 9, |task| task.nodes.constraints = constraint("disk=ssd"));
    let given = plan(&state, &input(3, 5));
    assert_eq!(by_node(&given, 3, false), [0, 2, 2]);
    assert_eq!(by_node(&given, 3, true)[0], 0, "nothing is prefetched there either");
    let mut state = nodes();
    submit(&mut state, 9, |task| task.nodes.names = vec!["n0".into(), node_id(2).to_string()]);
    assert_eq!(by_node(&plan(&state, &input(3, 0)), 3, false), [2, 0, 2]);
}

#[test]
fn preferred_nodes_are_used_first() {
    let mut state = nodes();
    submit(&mut state, 5, |task| task.nodes.prefer = constraint("disk=ssd"));
    assert_eq!(by_node(&plan(&state, &input(3, 0)), 3, false), [1, 2, 2]);
}

#[test]
fn several_gpus_are_slices_only_if_no_whole_cards_are_free() {
    let two_gpus = model::Counted::of_gpus(2_000);
    for (elements, expected) in [(1, [0, 1, 0]), (3, [1, 1, 1])] {
        let mut state = nodes();
        for at in 0..3 {
            let capacity = Resources { cpu_milli: 2_000, memory_bytes: 0 };
            let register = record::RegisterNode {
                node_id: node_id(at).to_bytes(),
                name: format!("n{at}"),
                capacity: Some(proto::resources(capacity, &two_gpus)),
                gpu_slices: if at == 1 { 0 } else { 0b11 },
                supervisor_id: vec![9; 16],
                ..Default::default()
            };
            apply(&mut state, NOW_MS, Kind::RegisterNode(register));
        }
        submit(&mut state, elements, |task| task.counted = two_gpus.clone());
        assert_eq!(by_node(&plan(&state, &input(3, 0)), 3, false), expected);
    }
}

#[test]
fn counted_resources_are_never_overcommitted() {
    let mut state = nodes();
    let license = |task: &mut TaskSpec| {
        task.counted = [("license".to_owned(), 1)].into_iter().collect();
    };
    submit(&mut state, 5, license);
    let first = plan(&state, &input(3, 5));
    assert_eq!(by_node(&first, 3, false), [1, 1, 1]);
    assert_eq!(by_node(&first, 3, true), [0, 0, 0], "they wait in the queue, not on a node");
    commit(&mut state, NOW_MS, first);
    submit(&mut state, 1, license);
    assert!(plan(&state, &input(3, 5)).is_empty());
}

#[test]
fn tasks_with_new_options_avoid_nodes_with_an_older_version() {
    let mut state = nodes();
    submit(&mut state, 9, |task| task.warn = Some(model::Warn::default()));
    submit(&mut state, 1, |_| ());
    let mut input = input(3, 0);
    for at in [0, 1] {
        input.nodes[&node_id(at)].limits =
            NodeLimits { task_level: level::PREVIOUS, ..NodeLimits::default() };
    }
    let given = plan(&state, &input);
    assert_eq!(by_node(&given, 3, false).iter().sum::<u64>(), 3, "the other task has room");
    assert_eq!(by_node(&given, 3, false)[2], 2);
}
