//! Separate jobs stay away from a node that lacks a directory which another has, and a mistyped one fails at once.

use model::{NotStarted, UnfitFor};

use super::super::support::node_id;
use super::unmet_needs::in_directory;
use super::*;

impl World {
    /// Two nodes with one CPU each. Run 1 of Bob keeps the second busy in this directory.
    fn busy_in(cwd: &str) -> World {
        let mut world = World::new(&[1, 1]);
        world.submit("bob", TaskSpec { cwd: cwd.to_owned(), ..on_nodes(&[1], task(1)) });
        assert_eq!(world.place(), [1]);
        world
    }

    /// Lets a node report what it lacks, and fail each attempt that it gets. Returns their number.
    fn lack(&mut self, node: usize, reported: &str) -> u64 {
        let mut count = 0;
        loop {
            self.place();
            let on_node = self.attempts(|_, live| live.node == node_id(node));
            let Some(attempt) = on_node.first() else { return count };
            self.fail_start(*attempt, node, reported);
            count += 1;
        }
    }

    fn fail_start(&mut self, attempt: (model::NodeId, Attempt), node: usize, reported: &str) {
        self.set_unmet_needs(node, &[reported]);
        let ending = Ending::NotStarted(NotStarted::NoDirectory("it is missing".to_owned()));
        self.end_as(attempt, Outcome::from_ending(ending));
    }

    fn kept_away_from(&self, node: usize) -> Vec<UnfitFor> {
        self.state.node(node_id(node)).unwrap().unmet_needs.clone()
    }
}

#[test]
fn jobs_wait_for_the_busy_node_that_has_their_directory_until_it_is_back() {
    for (used, reported) in
        [("/home/ann/a", "missing:/home/ann"), ("/home/bob", "unmounted:/home/ann")]
    {
        let mut world = World::busy_in(used);
        for _ in 0..20 {
            world.submit("ann", in_directory("/home/ann/b"));
        }
        assert_eq!(world.lack(0, reported), 1);
        world.restart();
        world.set_unmet_needs(0, &[reported]);
        assert_eq!((world.place(), world.state.runs().len()), (vec![], 21));

        let other = world.submit("eve", in_directory("/home"));
        assert_eq!(world.place(), [other]);
        world.end(other);

        world.set_unmet_needs(0, &[]);
        assert_eq!(world.place(), [2]);
        assert_eq!(world.run(2).tasks[0].live[&0].failures, 0);
    }
}

#[test]
fn a_mistyped_directory_fails_at_once_and_keeps_nothing_away() {
    for mut world in [World::new(&[1]), World::busy_in("/home/ann")] {
        let busy = world.state.runs().len();
        for _ in 0..3 {
            world.submit("ann", in_directory("/home/anm"));
        }
        assert_eq!(world.lack(0, "missing:/home/anm"), 3);
        assert_eq!((world.state.runs().len(), world.kept_away_from(0)), (busy, vec![]));
    }
}

#[test]
fn a_directory_that_turns_out_to_be_nowhere_keeps_nothing_away() {
    let mut world = World::busy_in("/home/bob");
    world.submit("ann", in_directory("/home/anm"));
    assert_eq!(world.lack(0, "unmounted:/home/anm"), 1);
    assert_eq!(world.kept_away_from(0).len(), 1);

    world.end(1);
    assert_eq!(world.lack(1, "missing:/home/anm"), 1);
    assert_eq!((world.state.runs().len(), world.kept_away_from(0)), (0, vec![]));
}

#[test]
fn a_job_that_names_the_node_fails_there_at_once() {
    let mut world = World::busy_in("/home/ann");
    world.submit("ann", in_directory("/home/ann"));
    assert_eq!(world.lack(0, "missing:/home/ann"), 1);

    world.submit("ann", on_nodes(&[0], in_directory("/home/ann")));
    assert_eq!(world.lack(0, "missing:/home/ann"), 1);
    assert_eq!(world.state.runs().len(), 2);
}

#[test]
fn a_success_on_another_node_shows_that_the_directory_is_not_mistyped() {
    let mut world = World::new(&[2, 1]);
    let run = world.submit("ann", in_directory("/home/ann"));
    assert_eq!(world.lack(0, "missing:/home/ann"), 1);
    assert_eq!(world.kept_away_from(0), []);

    world.end(run);
    assert_eq!(world.kept_away_from(0).len(), 1);
}

#[test]
fn jobs_stay_away_from_a_node_that_lacks_the_directory_of_their_output() {
    let mut logged = task(1);
    logged.process.output.stdout = "/scratch/logs/%j.out".to_owned();
    let mut world = World::new(&[1, 1]);
    for _ in 0..12 {
        world.submit("ann", logged.clone());
    }
    assert_eq!(world.lack(0, "missing:/scratch"), 1);
    assert_eq!((world.state.runs().len(), world.kept_away_from(0).len()), (12, 1));
}

#[test]
fn the_member_of_a_gang_that_has_started_shows_that_the_directory_is_not_mistyped() {
    let gang = Some(model::Gang { size: 2, ..Default::default() });
    let mut world = World::new(&[1, 1]);
    world.submit("ann", TaskSpec { gang, ..in_directory("/data/ann") });
    let plan = world.plan();
    commit(&mut world.state, world.now_ms, plan);
    world.fail_start(world.attempts(|_, live| live.node == node_id(0))[0], 0, "missing:/data");
    assert_eq!(world.kept_away_from(0), []);

    let (node, attempt) = world.attempts(|_, _| true)[0];
    let outcome = Outcome {
        started_us: world.now_ms * 1000,
        stopped: Some(StopCause::Cancel),
        ..Outcome::from_ending(Ending::Signaled { signal: 15 })
    };
    let ends = vec![AttemptEnd { attempt: Some(attempt.into()), outcome: Some(outcome.into()) }];
    world.apply(Kind::Report(record::Report { ends, ..world.report(node) }));
    assert_eq!(world.kept_away_from(0).len(), 1);
}

#[test]
fn a_registered_job_tries_each_node_again_after_its_directory_was_missing_on_all() {
    let job = JobSpec {
        name: "nightly".to_owned(),
        source: Some(model::job::Source { version: 1, ..Default::default() }.into()),
        tasks: vec![in_directory("/srv/backup")],
        ..JobSpec::default()
    };
    let mut world = World::new(&[4, 2, 1]);
    world.submit_job(job.clone());
    assert_eq!([0, 1, 2].map(|node| world.lack(node, "missing:/srv/backup")), [1; 3]);
    assert!(world.state.runs().is_empty());

    world.set_unmet_needs(2, &[]);
    let run = world.submit_job(job).unwrap();
    assert_eq!([0, 1].map(|node| world.lack(node, "missing:/srv/backup")), [1; 2]);
    assert_eq!(world.nodes_running(run), [2]);
}

#[test]
fn a_start_that_was_given_up_goes_elsewhere_and_is_neither_a_retry_nor_usage() {
    let mut world = World::new(&[2, 1]);
    let run = world.submit("ann", TaskSpec { at_most_once: true, ..task(1) });
    world.place();
    let (node, attempt) = world.attempts(|_, _| true)[0];

    let ending = Ending::NotStarted(NotStarted::Unreachable("it hangs".to_owned()));
    let outcome = Some(Outcome::from_ending(ending).into());
    let ends = vec![AttemptEnd { attempt: Some(attempt.into()), outcome }];
    let events = world.apply(Kind::Report(record::Report { ends, ..world.report(node) }));
    assert_eq!(time_used(&events), None);

    world.pass(2);
    assert_eq!(world.place(), [run]);
    let live = world.run(run).tasks[0].live[&0].clone();
    assert_ne!(live.node, node);
    assert_eq!(live.failures, 0);
}

#[test]
fn a_start_that_hangs_until_it_is_canceled_is_no_usage() {
    let mut world = World::new(&[1]);
    let run = world.submit("ann", task(1));
    let plan = world.plan();
    commit(&mut world.state, world.now_ms, plan);
    let (node, attempt) = world.attempts(|_, _| true)[0];
    world.pass(20);
    world.apply(Kind::Cancel(record::Cancel { run, ..Default::default() }));

    let withdrawn = Outcome::from_ending(Ending::NotStarted(NotStarted::Withdrawn));
    let outcome = Some(Outcome { stopped: Some(StopCause::Cancel), ..withdrawn }.into());
    let ends = vec![AttemptEnd { attempt: Some(attempt.into()), outcome }];
    let events = world.apply(Kind::Report(record::Report { ends, ..world.report(node) }));
    assert_eq!(time_used(&events), None);
}

/// When the attempt that ends in these events has had its room.
fn time_used(events: &[Event]) -> Option<std::ops::Range<u64>> {
    let end = events.iter().find_map(|event| match event {
        Event::AttemptEnded(end) => Some(end),
        _ => None,
    });
    let end = end.unwrap();
    end.occupancy.time_us(end.placed_ms, &end.outcome)
}

#[test]
fn a_start_that_hangs_is_repeated_without_end_only_if_its_node_is_at_fault() {
    let has_ended_after_ten = |fault: &[&str]| {
        let mut world = World::new(&[1]);
        world.submit("ann", in_directory("/home"));
        for _ in 0..10 {
            world.set_unmet_needs(0, &[]);
            world.pass(120);
            world.place();
            let Some(attempt) = world.attempts(|_, _| true).pop() else { break };
            world.set_unmet_needs(0, fault);
            let ending = Ending::NotStarted(NotStarted::Unreachable("it hangs".to_owned()));
            world.end_as(attempt, Outcome::from_ending(ending));
        }
        world.state.runs().is_empty()
    };
    assert!(has_ended_after_ten(&[]));
    assert!(!has_ended_after_ten(&["directory:/home"]));
}
