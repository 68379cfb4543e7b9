//! What `why` says until an element has the image of its run.

use proto::job::{ImagePull, Label};

use super::*;

#[test]
fn an_element_waits_for_the_image_of_its_run_and_then_for_its_pull() {
    let mut world = World::new(&[]);
    world.apply(Kind::RegisterNode(record::RegisterNode {
        node_id: id(0),
        name: "n0".into(),
        capacity: Some(Resources { cpu_milli: 1000, memory_bytes: 0 }.into()),
        labels: vec![Label { key: model::Container::ENGINE_LABEL.into(), value: String::new() }],
        supervisor_id: vec![2; 16],
        ..Default::default()
    }));
    world.ready(0, true);
    let mut with_image = TaskSpec { timeout_ms: 60_000, ..task(1000) };
    with_image.container.image = "tool:1".into();
    world.submit(with_image);
    world.place();
    world.conditions.now_ms = 13_000;
    let text = |world: &World| world.why("1")[0].reasons[0].text.clone();
    let undecided = "it waits on node n0 until the cluster knows which image `tool:1` stands for";
    assert_eq!(text(&world), undecided);

    let attempt = world.view.state.run(RunId(1)).unwrap().attempt(RunId(1), 0, 0, 1);
    world.apply(Kind::PinImage(record::PinImage {
        node_id: id(0),
        epoch: 1,
        attempt: Some(attempt.into()),
        id: "sha256:a".into(),
        digest: "sha256:d".into(),
    }));
    assert_ne!(text(&world), undecided);

    let pull =
        ImagePull { image: "tool@sha256:d".into(), progress: "half".into(), ..Default::default() };
    world.view.connections[&NodeId::from_bytes(&id(0)).unwrap()].pulls = vec![pull];
    assert_eq!(text(&world), "node n0 is pulling its image `tool@sha256:d`: half");
    assert_eq!(world.why("1")[0].expected, None, "its timeout has not begun");
}
