//! Locks are granted first come, first served, and never beyond their size.

#![allow(clippy::unwrap_used)]

use model::{ArraySpec, Ending, JobSpec, Outcome, RunId, TaskSpec};
use proto::record::{self, command::Kind};
use reactor::placement::plan;
use state_machine::State;

use super::support::{NOW_MS, apply, cluster, commit, input, node_id, placed};

/// One node with ten CPUs, and the lock `db` with this size.
fn with_lock(size: u64) -> State {
    let mut state = cluster(&[(10_000, 0)]);
    let set = record::SetLock { name: "db".into(), size, ..Default::default() };
    apply(&mut state, NOW_MS, Kind::SetLock(set));
    state
}

/// Submits a task with locks as on the command line.
fn submit_with(state: &mut State, locks: &str, change: impl FnOnce(&mut TaskSpec)) {
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.resources.cpu_milli = 1_000;
    task.locks =
        locks.split_whitespace().map(|lock| model::job::parse_lock(lock).unwrap()).collect();
    change(&mut task);
    let job = proto::encode_job(&JobSpec { tasks: vec![task], ..JobSpec::default() });
    apply(state, NOW_MS, Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
}

fn submit(state: &mut State, tasks: &[&str]) {
    for locks in tasks {
        submit_with(state, locks, |_| ());
    }
}

/// Commits a plan, and returns the run of each element that it has placed.
fn place(state: &mut State) -> Vec<u64> {
    let plan = plan(state, &input(1, 0));
    let runs = placed(&plan, false).into_iter();
    commit(state, NOW_MS, plan);
    runs.flat_map(|((run, _), count)| vec![run.0; count as usize]).collect()
}

/// Ends an element of a run, and places what can run then.
fn end(state: &mut State, id: u64) -> Vec<u64> {
    let run = state.run(RunId(id)).unwrap();
    let (ordinal, live) = run.tasks[0].live.get_min().unwrap();
    let attempt = Some(run.attempt(RunId(id), 0, *ordinal, live.number).into());
    let outcome = Some(Outcome::from_ending(Ending::Exited { code: 0 }).into());
    let ends = vec![proto::job::AttemptEnd { attempt, outcome }];
    let report = record::Report { node_id: node_id(0).to_bytes(), epoch: 1, starts: vec![], ends };
    apply(state, NOW_MS, Kind::Report(report));
    place(state)
}

#[test]
fn a_lock_is_granted_by_priority_and_then_in_the_order_of_waiting() {
    let mut state = with_lock(1);
    for (cpu_milli, priority) in [(3_000, 50), (1_000, 50), (2_000, 50), (1_000, 60)] {
        submit_with(&mut state, "db", |task| {
            task.resources.cpu_milli = cpu_milli;
            task.priority = priority;
        });
    }
    submit(&mut state, &["other", ""]);
    assert_eq!(place(&mut state), [4, 5, 6], "tasks without this lock do not wait");
    assert_eq!([4, 1, 2].map(|run| end(&mut state, run)), [[1], [2], [3]]);
}

#[test]
fn each_element_takes_its_amount_and_none_is_prefetched() {
    let mut state = with_lock(5);
    let array = Some(ArraySpec { first: 1, last: 30, step: 1, parallel_max: 0 });
    submit_with(&mut state, "db=2", |task| task.array = array);
    assert!(placed(&plan(&state, &input(1, 50)), true).is_empty());
    assert_eq!(place(&mut state), [1, 1]);
    assert_eq!(place(&mut state), [0; 0]);
    assert_eq!(end(&mut state, 1), [1]);
}

#[test]
fn small_amounts_do_not_starve_a_large_one() {
    let mut state = with_lock(2);
    submit(&mut state, &["db", "db", "db=2", "db", "db"]);
    assert_eq!(place(&mut state), [1, 2]);
    assert_eq!([1, 2, 3].map(|run| end(&mut state, run)), [vec![], vec![3], vec![4, 5]]);
}

#[test]
fn a_task_that_can_never_run_keeps_no_lock_from_others() {
    let mut state = with_lock(2);
    submit(&mut state, &["db=3 other"]);
    submit_with(&mut state, "db=2", |task| task.resources.cpu_milli = 11_000);
    submit(&mut state, &["db", "other"]);
    assert_eq!(place(&mut state), [3, 4]);
}

#[test]
fn tasks_with_one_lock_do_not_starve_a_task_with_two() {
    let mut state = with_lock(1);
    submit(&mut state, &["db", "db other", "other", "db"]);
    assert_eq!(place(&mut state), [1]);
    assert_eq!([1, 2].map(|run| end(&mut state, run)), [vec![2], vec![3, 4]]);
}

#[test]
fn a_task_that_waits_for_room_keeps_its_turn_and_no_more_than_its_amount() {
    let mut state = with_lock(2);
    submit_with(&mut state, "", |task| task.timeout_ms = 60_000);
    submit_with(&mut state, "db", |task| task.resources.cpu_milli = 10_000);
    (0..2).for_each(|_| submit_with(&mut state, "db", |task| task.resources.cpu_milli = 0));
    assert_eq!(place(&mut state), [1, 3]);
    assert_eq!([3, 1].map(|run| end(&mut state, run)), [vec![4], vec![2]]);
}
