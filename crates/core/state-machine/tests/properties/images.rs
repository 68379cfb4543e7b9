//! The image that a name stands for in a run.

use model::{JobSpec, Pull, RunId, TaskSpec, level};
use proto::record::{self, command::Kind};
use state_machine::{Answer, State};

use crate::new_cluster;
use crate::steps::{node_id, pin_image, place, register, submit};
use crate::world::restored;

/// A flavor of `submit` with an image.
const WITH_IMAGE: u16 = 64 * 12;

fn pinned_ids(state: &State) -> Vec<String> {
    state.run(RunId(1)).unwrap().spec.images.iter().map(|pinned| pinned.id.clone()).collect()
}

#[test]
fn the_first_valid_image_from_a_node_of_the_run_stays() {
    let mut world = new_cluster();
    for node in 0..3 {
        world.apply(register(node, node, 3), (1, 1));
    }
    world.apply(submit(3, 1, 0, WITH_IMAGE), (1, 1));
    for node in 0..2 {
        world.apply(place(&world.state, node, 0, 1, false, false).unwrap(), (1, 1));
    }

    let invalid = pin_image(&world.state, 0, 0, 0).unwrap();
    let Some(Kind::PinImage(valid)) = pin_image(&world.state, 0, 0, 1) else { panic!() };
    let foreign = record::PinImage { node_id: node_id(2).to_bytes(), ..valid.clone() };
    for refused in [invalid, Kind::PinImage(foreign)] {
        assert!(matches!(world.apply(refused, (1, 1))[..], [Answer::Refused(_)]));
    }

    for pin in [pin_image(&world.state, 1, 0, 2).unwrap(), Kind::PinImage(valid)] {
        assert_eq!(world.apply(pin, (1, 1)), [Answer::Done]);
        assert_eq!(pinned_ids(&restored(&world.state, 100)), ["sha256:2"]);
    }
}

#[test]
fn a_task_that_pulls_always_does_not_get_the_old_image_of_another_task() {
    let wanted =
        [("a", Pull::Missing), ("a", Pull::Always), ("a", Pull::Never), ("b", Pull::Missing)];
    let mut job = JobSpec::default();
    for (position, (image, pull)) in wanted.into_iter().enumerate() {
        let mut task = TaskSpec { name: format!("t{position}"), ..TaskSpec::new(Vec::new()) };
        task.container.image = image.to_owned();
        task.container.pull = pull;
        job.tasks.push(task);
    }

    let pulls = |level| {
        let create = record::CreateCluster { cluster_id: vec![1; 16], incarnation: 1 };
        let submit = record::SubmitJob { job: proto::encode_job(&job), ..Default::default() };
        let kinds = [Kind::CreateCluster(create), Kind::SubmitJob(submit)];
        let header = record::Header { leader_term: 1, leader_node: 1, level, ..Default::default() };
        let commands = kinds.map(|kind| record::Command { kind: Some(kind) }).into();
        let mut state = State::new();
        state.apply(1, (1, 1), &record::Batch { header: Some(header), commands });
        Vec::from_iter(
            state.run(RunId(1)).unwrap().spec.tasks.iter().map(|task| task.container.pull),
        )
    };
    assert_eq!(pulls(level::HIGHEST), [Pull::Always, Pull::Always, Pull::Never, Pull::Missing]);
    assert_eq!(pulls(level::PREVIOUS), wanted.map(|(_, pull)| pull));
}
