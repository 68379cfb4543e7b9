//! Two nodes that have different versions of an image, and start the same array or gang.

use proto::job::{self, Attempt};
use proto::session::FoundImage;

use super::*;

fn first_attempt(index: u32) -> Attempt {
    let element = model::Element { run: RunId(1), task: 0, index };
    model::Attempt { element, number: 1 }.into()
}

impl World {
    /// Nodes 1 and 2 have the sessions and the elements with their numbers.
    fn with_array_on_two_nodes() -> World {
        let array = model::ArraySpec::parse("0-2").ok();
        let mut world = World::with_two_engines(TaskSpec { array, ..TaskSpec::new(Vec::new()) });
        world.place_element(1, 1);
        world.place_element(2, 2);
        world
    }

    /// Node 1 has the members 0 and 1, and node 2 the member 2.
    fn with_gang_on_two_nodes() -> World {
        let mut task = TaskSpec::new(Vec::new());
        task.gang = Some(model::Gang { size: 3, share_nodes: true, first_only: false });
        task.fill_gang();
        let mut world = World::with_two_engines(task);
        let on =
            |node: u8, members| record::GangNode { node_id: vec![node; 16], epoch: 1, members };
        let nodes = vec![on(1, 2), on(2, 1)];
        let gangs = vec![record::PlaceGang { run: 1, nodes, ..Default::default() }];
        world.handle(Event::Planned(Plan {
            gangs,
            places_before_gangs: vec![0],
            ..Plan::default()
        }));
        world.commit();
        world
    }

    fn with_two_engines(mut task: TaskSpec) -> World {
        let mut world = World::founded();
        // Before any node is there, so that nothing is placed at once.
        task.container.image = "tool:1".to_owned();
        task.container.pull = model::Pull::Always;
        world.submit_task(1, task);
        world.commit();

        for node in [1, 2] {
            let hello = Hello {
                node_id: vec![node; 16],
                name: format!("n{node}"),
                capacity: Some(model::Resources { cpu_milli: 2000, memory_bytes: 0 }.into()),
                supervisor_id: vec![node; 16],
                labels: vec![job::Label {
                    key: model::Container::ENGINE_LABEL.to_owned(),
                    value: String::new(),
                }],
                number: 1,
                lease_ms: if node == 1 { 0 } else { LEASE_MS },
                ..Hello::default()
            };
            world.say(node.into(), to_control::Kind::Hello(hello));
            world.commit();
        }
        world
    }

    fn place_element(&mut self, node: u8, ordinal: u32) {
        let ordinals = vec![record::Range { first: ordinal, last: ordinal }];
        let picks = vec![record::Pick { run: 1, ordinals, ..Default::default() }];
        let places = vec![record::Place { node_id: vec![node; 16], epoch: 1, picks }];
        self.handle(Event::Planned(Plan { places, ..Plan::default() }));
        self.commit();
    }

    fn find(&mut self, node: u8, digest: &str) {
        self.find_for(node.into(), node, digest);
    }

    fn find_for(&mut self, index: u32, node: u8, digest: &str) {
        let attempt = Some(first_attempt(index));
        let found = FoundImage { attempt, id: format!("id:{node}"), digest: digest.to_owned() };
        self.say(node.into(), to_control::Kind::FoundImage(found));
    }

    /// The digests that sessions were told to use.
    fn used(&self) -> Vec<(SessionId, &str)> {
        let answers = self.sent.iter().filter_map(|(session, message)| match &message.kind {
            Some(to_worker::Kind::UseImage(answer)) => {
                Some((*session, answer.pinned.as_ref().map_or("", |pinned| &pinned.digest)))
            }
            _ => None,
        });
        answers.collect()
    }

    fn last_assigned_container(&self) -> &job::Container {
        let mut assigned = self.sent.iter().filter_map(|(_, message)| match &message.kind {
            Some(to_worker::Kind::Assign(assign)) => {
                assign.assignments[0].spec.as_ref()?.container.as_deref()
            }
            _ => None,
        });
        assigned.next_back().expect("an element is assigned")
    }
}

#[test]
fn both_nodes_are_told_the_first_image_once_it_is_committed() {
    let mut world = World::with_array_on_two_nodes();
    assert_eq!(world.last_assigned_container().image, "tool:1");
    world.find(2, "sha256:b");
    world.find(1, "sha256:a");
    assert_eq!(world.used(), []);
    world.commit();
    assert_eq!(world.used(), [(1, "sha256:b"), (2, "sha256:b")]);

    world.place_element(1, 0);
    let container = world.last_assigned_container();
    assert_eq!(container.image, "tool@sha256:b");
    assert_eq!(container.pinned.as_ref().map(|pinned| pinned.id.as_str()), Some("id:2"));
    assert_eq!(container.pull(), job::container::Pull::Missing);
}

#[test]
fn a_lost_proposal_decides_nothing_and_the_nodes_are_welcomed_again() {
    let mut world = World::with_array_on_two_nodes();
    world.find(2, "sha256:b");
    world.fail();
    world.commit();
    assert_eq!((world.used(), world.welcomes()), (vec![], 4));

    world.find(1, "sha256:a");
    world.commit();
    world.find(2, "sha256:b");
    assert_eq!(world.used(), [(2, "sha256:a"), (1, "sha256:a"), (2, "sha256:a")]);
}

#[test]
fn a_gang_starts_when_all_members_have_its_image() {
    let mut world = World::with_gang_on_two_nodes();
    world.find_for(0, 1, "sha256:a");
    world.find_for(1, 1, "sha256:a");
    world.commit();
    assert_eq!(world.used(), []);

    world.find_for(2, 2, "sha256:b");
    assert_eq!(world.used(), [(2, "sha256:a")], "it has to get that image first");
    world.find_for(2, 2, "sha256:a");
    assert_eq!(world.used()[1..], [(1, "sha256:a"), (1, "sha256:a"), (2, "sha256:a")]);
}

#[test]
fn a_gang_does_not_wait_for_a_member_that_has_started_without_asking() {
    let mut world = World::with_gang_on_two_nodes();
    world.find_for(0, 1, "sha256:a");
    world.find_for(1, 1, "sha256:a");
    world.commit();

    let starts = vec![job::AttemptStart {
        attempt: Some(first_attempt(2)),
        started_us: 1,
        has_printed: false,
    }];
    let report = proto::session::Report { number: 1, starts, ends: Vec::new() };
    world.say(2, to_control::Kind::Report(report));
    world.commit();
    assert_eq!(world.used(), [(1, "sha256:a"), (1, "sha256:a")]);
}
