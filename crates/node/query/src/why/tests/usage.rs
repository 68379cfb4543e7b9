//! `usage` is the time for which room was reserved. The tests share the world of those of `why`.

use super::*;
use crate::sharing::{GroupBy, usage};

impl World {
    fn pass(&mut self, seconds: u64) {
        self.conditions.now_ms += seconds * 1_000;
    }

    /// Lets the first placed element of a run succeed now.
    fn succeed(&mut self, run: u64) {
        let started_us = 1_500_000;
        let ended_us = self.conditions.now_ms * 1_000;
        self.report(
            run,
            Some(Outcome {
                started_us,
                ended_us,
                ..Outcome::from_ending(Ending::Exited { code: 0 })
            }),
        );
    }

    fn place_child(&mut self, parent: u64, task: TaskSpec) {
        let run = self.view.state.run(RunId(parent)).unwrap();
        let mut child = JobSpec { owner: "ann".into(), tasks: vec![task], ..JobSpec::default() };
        child.graph.parent = Some(model::Parent {
            attempt: run.attempt(RunId(parent), 0, 0, 1),
            fence: run.tasks[0].live[&0].fence,
        });
        self.apply(Kind::SubmitJob(record::SubmitJob {
            job: proto::encode_job(&child),
            ..Default::default()
        }));
        self.place();
    }

    fn cpu_seconds(&self) -> u64 {
        let now_ms = self.conditions.now_ms;
        let rows = usage(
            &self.view,
            &self.history,
            0..now_ms,
            GroupBy::Owner,
            &model::Observer::default(),
            now_ms,
        )
        .rows;
        rows.iter().map(|row| row.cpu_hours_reserved * 3_600.0).sum::<f64>().round() as u64
    }
}

#[test]
fn a_lost_attempt_counts_from_its_placement_until_it_is_given_up() {
    let mut world = World::new(&[8]);
    world.submit(task(8_000));
    world.place();
    world.report(1, None);
    world.pass(10);
    assert_eq!(world.cpu_seconds(), 80);
    let capacity = Some(Resources { cpu_milli: 8_000, memory_bytes: 0 }.into());
    let again = record::RegisterNode {
        node_id: id(0),
        capacity,
        supervisor_id: vec![3; 16],
        ..Default::default()
    };
    world.apply(Kind::RegisterNode(again));
    world.pass(10);
    assert_eq!(world.cpu_seconds(), 80);
}

#[test]
fn a_member_of_a_gang_counts_while_it_waits_for_the_others() {
    let mut world = World::new(&[2]);
    let gang = Some(model::Gang { size: 2, share_nodes: true, first_only: false });
    let mut spec = TaskSpec { gang, ..task(1_000) };
    spec.fill_gang();
    world.submit(spec);
    let input =
        reactor::placement::PlacementInput::of(world.view.state.nodes().keys().map(|id| (*id, 0)));
    reactor::placement::plan(&world.view.state, &input)
        .commands()
        .for_each(|kind| world.apply(kind));
    world.pass(2);
    world.succeed(1);
    world.pass(8);
    world.cancel(1);
    assert_eq!(world.cpu_seconds(), 20);
    let attempt = Some(world.view.state.run(RunId(1)).unwrap().attempt(RunId(1), 0, 1, 1).into());
    let outcome =
        Outcome { ended_us: 11_000_000, ..Outcome::from_ending(Ending::Exited { code: 1 }) };
    let ends = vec![proto::job::AttemptEnd { attempt, outcome: Some(outcome.into()) }];
    world.apply(Kind::Report(record::Report {
        node_id: id(0),
        epoch: 1,
        ends,
        starts: Vec::new(),
    }));
    world.pass(5);
    assert_eq!((world.view.state.runs().len(), world.cpu_seconds()), (0, 20));
}

#[test]
fn lent_cpus_count_once_whichever_side_ends_first() {
    for (first, second, in_all) in [(2, 1, 60), (1, 2, 55)] {
        let mut world = World::new(&[4]);
        let mut parent = task(4_000);
        parent.graph.children = true;
        world.submit(parent);
        world.place();
        world.place_child(1, task(3_000));
        world.pass(10);
        assert_eq!(world.cpu_seconds(), 40);
        world.succeed(first);
        world.pass(5);
        world.succeed(second);
        assert_eq!(world.cpu_seconds(), in_all);
    }
}

#[test]
fn cpus_that_are_lent_on_count_once_if_the_middle_task_ends_first() {
    let mut world = World::new(&[1]);
    let mut parent = task(1_000);
    parent.graph.children = true;
    world.submit(parent.clone());
    world.place();
    world.place_child(1, parent);
    world.place_child(2, task(1_000));
    world.pass(10);
    world.succeed(2);
    assert_eq!(world.cpu_seconds(), 10);
}
