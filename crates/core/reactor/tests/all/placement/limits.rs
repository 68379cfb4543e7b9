//! Elements that get more memory, GPUs, limits that are required, and placement by measured load.

#![allow(clippy::unwrap_used)]

use model::{
    Attempt, Controllers, Counted, Ending, JobSpec, OnOom, Oom, Outcome, Placement, Resources,
    RunId, TaskSpec, Usage,
};
use proto::record::{self, command::Kind};
use reactor::placement::{PlacementInput, plan};
use state_machine::{NodeLimits, State};

use super::support::{NOW_MS, apply, by_node, cluster, commit, input, node_id};

const MIB: u64 = 1 << 20;

fn submit(state: &mut State, elements: u32, change: impl FnOnce(&mut TaskSpec)) {
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.array = Some(model::ArraySpec { first: 0, last: elements - 1, step: 1, parallel_max: 0 });
    change(&mut task);
    let job = proto::encode_job(&JobSpec { tasks: vec![task], ..JobSpec::default() });
    apply(state, NOW_MS, Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
}

/// Places what fits on the first node, and returns what each of its attempts has, by ordinal.
fn place<T>(state: &mut State, what: impl Fn(&state_machine::Assigned) -> T) -> Vec<(u32, T)> {
    let planned = plan(state, &input(1, 0));
    commit(state, NOW_MS, planned);
    state.node(node_id(0)).unwrap().assigned.values().map(|at| (at.ordinal, what(at))).collect()
}

fn end(state: &mut State, ordinal: u32, oom: Option<Oom>) {
    let run = state.run(RunId(1)).unwrap();
    let attempt: Attempt = run.attempt(RunId(1), 0, ordinal, run.tasks[0].live[&ordinal].number);
    let usage = Usage { oom, ..Usage::default() }.into();
    let outcome = Outcome { usage, ..Outcome::from_ending(Ending::Signaled { signal: 9 }) };
    let ends = vec![proto::job::AttemptEnd {
        attempt: Some(attempt.into()),
        outcome: Some(outcome.into()),
    }];
    let report =
        record::Report { node_id: node_id(0).to_bytes(), epoch: 1, starts: Vec::new(), ends };
    apply(state, NOW_MS, Kind::Report(report));
}

fn with_limits(limits: &[NodeLimits]) -> PlacementInput {
    let mut input = input(limits.len(), 5);
    limits.iter().enumerate().for_each(|(at, limits)| input.nodes[&node_id(at)].limits = *limits);
    input
}

#[test]
fn an_element_that_ran_out_of_memory_reserves_more_and_keeps_its_turn() {
    let mut state = cluster(&[(8_000, 250 * MIB)]);
    submit(&mut state, 3, |task| {
        task.resources.memory_bytes = 100 * MIB;
        task.limits.memory_bytes = 200 * MIB;
        task.limits.on_oom = OnOom::parse("x2,max=4GiB").ok();
    });
    let mib = |at: &state_machine::Assigned| at.wants.memory_bytes / MIB;
    assert_eq!(place(&mut state, mib), [(0, 100), (1, 100)]);
    end(&mut state, 0, Some(Oom::Limit));
    assert_eq!(place(&mut state, mib), [(1, 100)]);
    let picks = vec![record::Pick {
        run: 1,
        ordinals: vec![record::Range::default()],
        ..Default::default()
    }];
    apply(
        &mut state,
        NOW_MS,
        Kind::Place(record::Place { node_id: node_id(0).to_bytes(), epoch: 1, picks }),
    );
    assert_eq!(place(&mut state, mib), [(1, 100)], "the state machine refuses it too");
    end(&mut state, 1, Some(Oom::Machine));
    assert_eq!(place(&mut state, mib), [(0, 200)], "only its own limit makes an element return");
    end(&mut state, 0, Some(Oom::Limit));
    assert_eq!(place(&mut state, mib), [(2, 100)]);
    end(&mut state, 2, None);
    assert!(state.run(RunId(1)).is_none(), "no node could hold 400 MiB");
}

#[test]
fn shares_of_gpus_are_packed_and_no_gpu_is_given_twice() {
    let gpus = |amount: &str| Counted::from_iter(Counted::parse_one(&format!("gpu={amount}")));
    let mut state = cluster(&[]);
    let capacity =
        Some(proto::resources(Resources { cpu_milli: 64_000, memory_bytes: 0 }, &gpus("4")));
    let (node_id, supervisor_id) = (node_id(0).to_bytes(), vec![9; 16]);
    apply(
        &mut state,
        NOW_MS,
        Kind::RegisterNode(record::RegisterNode {
            node_id,
            supervisor_id,
            capacity,
            ..Default::default()
        }),
    );
    submit(&mut state, 2, |task| task.counted = gpus("0.6"));
    submit(&mut state, 1, |task| task.counted = gpus("2"));
    // What does not fit has a lower priority, or room would be kept for it.
    submit(&mut state, 1, |task| (task.counted, task.priority) = (gpus("0.5"), 40));
    submit(&mut state, 2, |task| task.counted = gpus("0.4"));
    submit(&mut state, 1, |task| (task.counted, task.priority) = (gpus("1"), 30));
    let mut given = place(&mut state, |at| (at.run.0, at.gpus.0));
    given.sort_by_key(|(ordinal, (run, _))| (*run, *ordinal));
    let given: Vec<_> = given.into_iter().map(|(_, of)| of).collect();
    assert_eq!(given, [(1, 0b1), (1, 0b10), (2, 0b1100), (4, 0b1), (4, 0b10)]);
    end(&mut state, 1, None);
    assert!(place(&mut state, |at| (at.run.0, at.gpus.0)).contains(&(0, (3, 0b10))));
}

#[test]
fn only_required_limits_exclude_a_node_that_cannot_enforce_them() {
    let limits = [Controllers::CPU, Controllers::ALL]
        .map(|enforced| NodeLimits { enforced, ..NodeLimits::default() });
    for (is_required, expected) in [(false, [2, 2]), (true, [0, 2])] {
        let mut state = cluster(&[(2_000, 0); 2]);
        submit(&mut state, 4, |task| {
            task.limits.pids = 10;
            task.limits.is_required = is_required;
        });
        assert_eq!(by_node(&plan(&state, &with_limits(&limits)), 2, false), expected);
    }
}

#[test]
fn the_limits_of_an_image_are_required_of_the_engine_alone() {
    let (all, none) = (Controllers::ALL, Controllers::default());
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.limits.pids = 10;
    task.limits.is_required = true;
    let labels = [(model::Container::ENGINE_LABEL.to_owned(), "podman".to_owned())].into();
    let capacity = Resources { cpu_milli: 2_000, memory_bytes: 1 << 30 };
    let node = state_machine::Node { labels, capacity, ..Default::default() };
    for (image, expected) in [("", [true, false]), ("tool", [false, true])] {
        task.container.image = image.to_owned();
        let requirements = task.requirements();
        let fits = [(all, none), (none, all)].map(|(enforced, enforced_by_engine)| {
            let limits = NodeLimits { enforced, enforced_by_engine, ..NodeLimits::default() };
            let demand =
                state_machine::Demand::new(&JobSpec::default(), &task, requirements.as_deref());
            state_machine::Room::now(&node, limits).fit(&demand, 1).is_ok()
        });
        assert_eq!(fits, expected, "{image}");
    }
}

#[test]
fn by_measured_load_a_busy_machine_is_spared() {
    let busy = |cpu_milli| NodeLimits {
        foreign: Resources { cpu_milli, memory_bytes: 0 },
        ..NodeLimits::default()
    };
    let check = |placement: &str, elements, expected: [u64; 2]| {
        let mut state = cluster(&[(8_000, 0); 2]);
        submit(&mut state, elements, |task| task.placement = Placement::parse(placement).unwrap());
        assert_eq!(
            by_node(&plan(&state, &with_limits(&[busy(6_000), busy(0)])), 2, false),
            expected,
            "{placement}"
        );
    };
    check("spread", 4, [2, 2]);
    check("spread,by=measured", 4, [0, 4]);
    check("spread,by=measured", 99, [2, 8]);
    check("spread,headroom=25%,by=measured", 99, [0, 6]);
}

#[test]
fn a_full_disk_counts_only_on_request() {
    let check = |placement: &str, free: [Option<u32>; 2], elements, expected: [u64; 2]| {
        let mut state = cluster(&[(8_000, 0); 2]);
        submit(&mut state, elements, |task| task.placement = Placement::parse(placement).unwrap());
        let limits =
            free.map(|free_disk_percent| NodeLimits { free_disk_percent, ..NodeLimits::default() });
        assert_eq!(
            by_node(&plan(&state, &with_limits(&limits)), 2, false),
            expected,
            "{placement}"
        );
    };
    check("spread,headroom=25%,by=measured", [Some(0), Some(90)], 4, [2, 2]);
    check("spread,headroom=25%,count=disk", [Some(24), Some(25)], 99, [0, 6]);
    check("spread,headroom=25%,count=disk", [None, Some(90)], 99, [0, 6]);
    check("spread,by=measured,count=disk", [Some(10), Some(90)], 4, [0, 4]);
    check("spread,by=measured,count=disk", [Some(10), Some(90)], 99, [8, 8]);
    check("spread,by=measured,count=disk", [Some(0), Some(90)], 99, [0, 8]);
}
