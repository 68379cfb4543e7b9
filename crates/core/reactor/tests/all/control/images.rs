//! Two nodes that have different versions of an image, and start the same array.

use proto::job::{self, Attempt};
use proto::session::FoundImage;

use super::*;

impl World {
    /// Nodes 1 and 2 have the sessions and the elements with their numbers.
    fn with_array_on_two_nodes() -> World {
        let mut world = World::founded();
        // Before any node is there, so that nothing is placed at once.
        let mut task = TaskSpec::new(Vec::new());
        task.array = model::ArraySpec::parse("0-2").ok();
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

        world.place_element(1, 1);
        world.place_element(2, 2);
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
        let element = model::Element { run: RunId(1), task: 0, index: node.into() };
        let attempt = Some(Attempt::from(model::Attempt { element, number: 1 }));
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
    assert_eq!(world.used(), [(2, "sha256:b"), (1, "sha256:b")]);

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
    assert_eq!(world.used(), [(1, "sha256:a"), (2, "sha256:a")]);
}
