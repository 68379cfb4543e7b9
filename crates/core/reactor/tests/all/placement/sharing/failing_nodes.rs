//! A task avoids a node on which it keeps failing, and a failed start is tried on another node.

use model::{NotStarted, Retries, TaskState};

use super::super::support::node_id;
use super::*;

const FAILS: Ending = Ending::Exited { code: 1 };
const SUCCEEDS: Ending = Ending::Exited { code: 0 };

fn not_found() -> Ending {
    Ending::NotStarted(NotStarted::NotFound("no such file".to_owned()))
}

impl World {
    fn on(&self, node: usize) -> Vec<(model::NodeId, Attempt)> {
        self.attempts(|_, live| live.node == node_id(node))
    }

    /// Ends one attempt after another on a node until it gets no more, and returns their number.
    fn end_all_on(&mut self, node: usize, ending: &Ending) -> u64 {
        let mut count = 0;
        self.place();
        while let Some(attempt) = self.on(node).first() {
            self.end_as(*attempt, Outcome::from_ending(ending.clone()));
            self.place();
            count += 1;
        }
        count
    }

    /// Two nodes with two CPUs each, and an array that avoids the first.
    fn avoiding() -> World {
        let mut world = World::new(&[2, 2]);
        world.submit("ann", array(100, task(1)));
        assert_eq!(world.end_all_on(0, &FAILS), 3);
        world
    }
}

/// How many of 1,000 elements of five seconds fail on five nodes, of which one fails them at once.
fn failed_of_1000(slots: u64, retries: u32, ending: &Ending) -> u64 {
    let mut world = World::new(&[slots; 5]);
    let retries = Retries { attempts: retries, ..Retries::default() }.into();
    world.submit("ann", array(1000, TaskSpec { retries, ..task(1) }));

    let mut succeeded = 0;
    while !world.state.runs().is_empty() {
        world.end_all_on(0, ending);
        world.pass(5);
        for attempt in world.attempts(|_, _| true) {
            world.end_attempt(attempt, 0, None);
            succeeded += 1;
        }
    }
    1000 - succeeded
}

#[test]
fn no_start_is_promised_on_a_node_to_which_a_task_ahead_may_return() {
    let mut world = World::avoiding();
    world.submit("bob", limited(2, 20));
    let next = world.submit("bob", on_nodes(&[0], task(2)));
    world.place();
    assert!(!world.expected(next).is_certain);
}

#[test]
fn a_broken_node_fails_at_most_twice_its_slots() {
    assert_eq!(failed_of_1000(2, 0, &FAILS), 4);
    assert_eq!(failed_of_1000(4, 3, &FAILS), 0);
    assert_eq!(failed_of_1000(4, 3, &Ending::Exited { code: 127 }), 0);
    assert_eq!(failed_of_1000(4, 0, &not_found()), 0);
}

#[test]
fn an_element_tries_each_node_once_until_one_has_its_directory() {
    let missing = Ending::NotStarted(NotStarted::NoDirectory("cannot change to it".to_owned()));
    for with_directory in 0..=5 {
        let mut world = World::new(&[8, 8, 1, 8, 8]);
        world.submit("ann", task(1));
        let mut tried = Vec::new();
        while !world.place().is_empty() {
            let attempt = world.attempts(|_, _| true)[0];
            assert!(!tried.contains(&attempt.0), "{tried:?}");
            tried.push(attempt.0);
            let ending =
                if attempt.0 == node_id(with_directory) { SUCCEEDS } else { missing.clone() };
            world.end_as(attempt, Outcome::from_ending(ending));
            world.restart();
        }
        assert!(world.state.runs().is_empty());
        assert!(tried.contains(&node_id(with_directory)) || tried.len() == 5, "{tried:?}");
    }
}

#[test]
fn other_tasks_still_use_an_avoided_node() {
    let mut world = World::avoiding();
    let other = world.submit("ann", task(1));
    assert_eq!(world.place(), [other]);
}

#[test]
fn a_retry_with_more_memory_starts_on_an_avoided_node_while_the_others_are_full() {
    let mut world = World::new(&[2, 2]);
    world.submit("ann", array(100, with_growing_memory(task(1))));
    assert_eq!(world.end_all_on(0, &FAILS), 3);

    world.end_as(world.on(1)[0], out_of_memory());
    let urgent = world.submit("bob", TaskSpec { priority: 80, ..on_nodes(&[1], task(1)) });
    assert_eq!(world.place(), [1, urgent]);
    assert_eq!(world.on(0).len(), 1);
}

#[test]
fn an_avoided_node_gets_single_trials_after_growing_pauses() {
    let mut world = World::avoiding();
    world.restart();
    assert_eq!(world.state.next_timer_ms(), Some(world.now_ms + 600 * SECOND));
    world.pass(600);
    assert_eq!(world.end_all_on(0, &FAILS), 1);

    world.pass(2399);
    assert_eq!(world.place(), NONE);
    world.pass(1);
    assert_eq!(world.place(), [1]);

    // The trial outlasts the failures by far, so the node is used again before the trial has ended.
    world.pass(10);
    assert_eq!(world.place(), [1]);
}

#[test]
fn the_last_suitable_node_is_not_avoided() {
    let mut world = World::avoiding();
    let drain = record::DrainNode { node_id: node_id(1).to_bytes(), ..Default::default() };
    world.apply(Kind::DrainNode(drain));
    assert_eq!(world.place(), [1, 1]);
}

#[test]
fn a_task_that_fails_everywhere_avoids_no_node() {
    let mut world = World::avoiding();
    world.end_all_on(1, &FAILS);
    assert_eq!(world.end_all_on(0, &FAILS), 2);
    assert!(world.state.runs().is_empty());
}

#[test]
fn failures_that_are_usual_for_the_task_close_no_node() {
    let mut world = World::new(&[1, 1]);
    world.submit("ann", array(100, task(1)));
    let elsewhere = [1, 0, 1, 0, 0, 1, 0].map(|code| (1, code));
    for (node, code) in elsewhere.into_iter().chain([(0, 1); 3]) {
        world.place();
        world.end_attempt(world.on(node)[0], code, None);
    }
    assert_eq!(world.place(), [1]);
}

#[test]
fn nothing_is_prefetched_to_a_node_after_a_first_failure() {
    let mut world = World::new(&[1, 1]);
    world.submit("ann", array(100, task(1)));
    world.place();
    world.end_attempt(world.on(0)[0], 1, None);
    world.input = input(2, 8);
    assert_eq!(world.end_all_on(0, &FAILS), 1);
}

#[test]
fn runs_of_a_registered_job_learn_from_each_other() {
    let job = |version| JobSpec {
        name: "nightly".to_owned(),
        source: Some(model::job::Source { version, ..Default::default() }.into()),
        tasks: vec![task(1)],
        ..JobSpec::default()
    };
    let mut world = World::new(&[4, 1]);
    for failures in [1, 1, 0] {
        world.submit_job(job(1));
        assert_eq!(world.end_all_on(0, &FAILS), failures);
    }

    world.submit_job(job(1));
    world.restart();
    assert_eq!(world.place(), NONE);
    assert_eq!(world.end_all_on(1, &SUCCEEDS), 2);

    world.submit_job(job(2));
    assert_eq!(world.end_all_on(0, &SUCCEEDS), 1);
}

#[test]
fn nothing_is_preempted_on_a_node_that_the_same_plan_makes_the_task_avoid() {
    let job = || JobSpec {
        name: "nightly".to_owned(),
        source: Some(model::job::Source { version: 1, ..Default::default() }.into()),
        tasks: vec![TaskSpec { priority: 80, ..task(1) }],
        ..JobSpec::default()
    };
    let mut world = World::new(&[4, 1]);
    for _ in 0..2 {
        world.submit_job(job());
        assert_eq!(world.end_all_on(0, &FAILS), 1);
    }
    world.submit("bob", TaskSpec { preemptible: true, ..task(4) });
    world.place();
    world.pass(60);

    let first = world.submit_job(job()).unwrap();
    world.submit_job(job());
    assert_eq!(world.place(), [first]);
    assert_eq!(world.stopping(), NONE);
}

#[test]
fn a_failed_start_is_tried_on_one_other_node() {
    let mut world = World::new(&[3, 2, 1]);
    world.submit("ann", task(1));
    assert_eq!(world.end_all_on(0, &not_found()), 1);
    assert_eq!(world.run(1).tasks[0].live[&0].failures, 0);

    world.restart();
    assert_eq!(world.end_all_on(1, &not_found()), 1);
    assert!(world.state.runs().is_empty());
}

/// An array of 20 elements, for which only the first node has room.
fn beside_a_busy_node() -> World {
    let mut world = World::new(&[1, 2]);
    world.submit("bob", task(2));
    world.place();
    world.submit("ann", array(20, task(1)));
    world
}

#[test]
fn a_mistyped_command_does_not_wait_for_a_busy_node() {
    for ending in [not_found(), Ending::Exited { code: 126 }, Ending::Exited { code: 127 }] {
        let mut world = beside_a_busy_node();
        assert_eq!(world.end_all_on(0, &ending), 20);
        assert_eq!(world.state.runs().len(), 1);
    }
}

#[test]
fn an_array_that_cannot_start_on_the_only_free_node_waits_for_a_busy_one() {
    let mut world = beside_a_busy_node();
    let no_directory = Ending::NotStarted(NotStarted::Refused("no directory".to_owned()));
    assert_eq!(world.end_all_on(0, &no_directory), 2);
    world.end(1);
    assert_eq!(world.end_all_on(1, &SUCCEEDS), 20);
}

#[test]
fn an_array_waits_less_than_an_hour_for_a_node_that_it_has_not_tried() {
    let mut world = beside_a_busy_node();
    assert_eq!(world.end_all_on(0, &FAILS), 2);
    world.restart();
    world.pass(600);
    assert_eq!(world.end_all_on(0, &FAILS), 1);
    world.pass(2400);
    assert_eq!(world.end_all_on(0, &FAILS), 17);
}

#[test]
fn the_result_of_a_run_names_the_site_of_its_failures() {
    let mut world = World::avoiding();
    world.end(1);
    world.restart();
    let verdict = world.run(1).verdict();
    assert_eq!((verdict.state, verdict.exit_code), (TaskState::Failed, 1));
    assert!(verdict.summary.contains("; all 3 failed attempts were on node"), "{verdict:?}");
}

#[test]
fn nothing_is_preempted_on_a_node_that_the_task_is_about_to_avoid() {
    let mut world = World::new(&[2, 1]);
    let blocker = world.submit("bob", on_nodes(&[1], task(1)));
    world.place();
    let retries = Retries { attempts: 1, base_ms: 4 * SECOND, ..Retries::default() }.into();
    let run = world.submit("ann", array(2, TaskSpec { retries, priority: 80, ..task(1) }));
    assert_eq!(world.end_all_on(0, &FAILS), 2);

    world.set_shares(record::SetShares { min_run_time_ms: Some(0), ..Default::default() });
    world.submit("bob", TaskSpec { preemptible: true, ..task(2) });
    world.place();
    world.pass(6);
    assert_eq!([world.end(blocker), world.stopping()], [vec![run], vec![]]);
}

#[test]
fn a_task_of_a_large_graph_does_not_use_up_its_retries_on_the_only_free_node() {
    let mut world = World::new(&[1, 2]);
    let blocker = world.submit("bob", task(2));
    world.place();

    let retries = Retries { attempts: 5, base_ms: 0, ..Retries::default() }.into();
    let mut tasks = vec![TaskSpec { retries, ..task(1) }];
    tasks.extend((1..10).map(|number| TaskSpec { name: format!("large{number}"), ..task(2) }));
    let run = world.submit_job(JobSpec { tasks, ..JobSpec::default() }).unwrap();
    assert_eq!(world.end_all_on(0, &FAILS), 2);
    world.end(blocker);
    assert!(world.state.avoids((model::RunId(run), 0), node_id(0)).is_some());
}
