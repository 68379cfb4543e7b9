//! A node that cannot provide a directory or its engine gets all other work.

use model::{Container, NodeId};

use super::*;

pub(super) fn in_directory(cwd: &str) -> TaskSpec {
    TaskSpec { cwd: cwd.to_owned(), ..task(1) }
}

impl World {
    pub(super) fn set_unmet_needs(&mut self, node: usize, needs: &[&str]) {
        self.apply(Kind::SetNodeCondition(record::SetNodeCondition {
            node_id: node_id(node).to_bytes(),
            epoch: 1,
            unmet_needs: needs.iter().map(|need| (*need).to_owned()).collect(),
            ..Default::default()
        }));
    }

    /// Commits a plan, and returns the runs that each node has then.
    fn runs_after_plan(&mut self) -> Vec<Vec<u64>> {
        let plan = plan(&self.state, &self.input);
        commit(&mut self.state, self.now_ms, plan);
        let runs = |id: &NodeId| {
            self.state.node(*id).unwrap().assigned.values().map(|at| at.run.0).collect()
        };
        self.state.nodes().keys().map(runs).collect()
    }
}

#[test]
fn a_task_waits_for_its_directory_and_holds_up_no_other() {
    let mut world = World::new(&[3]);
    world.try_submit("ann", in_directory("/home/ann"));
    world.set_unmet_needs(0, &["directory:/home"]);
    world.try_submit("ann", in_directory("/home"));
    world.try_submit("ann", in_directory("/homes"));
    assert_eq!(world.runs_after_plan(), [[3]]);

    world.set_unmet_needs(0, &[]);
    assert_eq!(world.runs_after_plan(), [[3, 1, 2]]);
}

#[test]
fn a_task_goes_to_the_node_that_has_its_directory() {
    let mut world = World::new(&[1, 1]);
    world.set_unmet_needs(0, &["directory:/home"]);
    world.set_unmet_needs(1, &["directory:/srv"]);
    world.try_submit("ann", in_directory("/home/ann"));
    world.try_submit("ann", in_directory("/srv"));
    assert_eq!(world.runs_after_plan(), [[2], [1]]);
}

#[test]
fn a_node_without_its_engine_takes_only_tasks_without_an_image() {
    let mut world = World::new(&[2]);
    let engine = proto::job::Label { key: Container::ENGINE_LABEL.into(), value: "docker".into() };
    world.apply(Kind::RegisterNode(record::RegisterNode {
        node_id: node_id(0).to_bytes(),
        capacity: Some(task(2).resources.into()),
        labels: vec![engine],
        supervisor_id: vec![9; 16],
        unmet_needs: vec!["container_engine".to_owned()],
        ..Default::default()
    }));
    let mut with_image = task(1);
    with_image.container.image = "debian".to_owned();
    world.try_submit("ann", with_image);
    world.try_submit("ann", task(1));
    assert_eq!(world.runs_after_plan(), [[2]]);

    world.set_unmet_needs(0, &[]);
    assert_eq!(world.runs_after_plan(), [[2, 1]]);
}

#[test]
fn a_plan_from_before_the_fault_is_refused() {
    let mut world = World::new(&[1]);
    world.try_submit("ann", in_directory("/home"));
    let early = plan(&world.state, &world.input);
    world.set_unmet_needs(0, &["directory:/home"]);

    let events = Vec::from_iter(early.commands().flat_map(|command| world.apply(command)));
    assert!(matches!(events[..], [Event::PickRefused { .. }]), "{events:?}");
}

#[test]
fn directories_split_the_queue_only_during_a_fault_also_after_a_snapshot() {
    let mut world = World::new(&[1]);
    for cwd in ["/home/a", "/home/b", "/srv"] {
        world.try_submit("ann", in_directory(cwd));
    }
    assert_eq!(world.state.queue().shapes().count(), 1);
    world.set_unmet_needs(0, &["directory:/home"]);
    assert_eq!(world.state.queue().shapes().count(), 2);

    let queue = world.state.queue().clone();
    world.restart();
    assert_eq!(*world.state.queue(), queue);

    world.set_unmet_needs(0, &[]);
    assert_eq!(world.state.queue().shapes().count(), 1);
}

#[test]
fn a_reservation_stays_when_an_older_one_on_another_node_becomes_usable_again() {
    let mut world = World::new(&[8, 2]);
    let at_home = |cpus| TaskSpec { cwd: "/home".to_owned(), ..task(cpus) };
    world.submit("ann", on_nodes(&[0], array(2, limited(4, 30))));
    let blocker = world.submit("ann", on_nodes(&[1], limited(1, 60)));
    world.place();
    world.submit("ann", at_home(8));
    world.place();

    world.set_unmet_needs(0, &["directory:/home"]);
    let promised = world.submit("bob", at_home(2));
    world.submit("cy", at_home(1));
    assert_eq!(world.place(), [0; 0]);

    world.set_unmet_needs(0, &[]);
    assert_eq!([world.place(), world.end(blocker)], [vec![], vec![promised]]);
}
