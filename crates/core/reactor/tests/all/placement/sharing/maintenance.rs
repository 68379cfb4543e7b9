//! Planned drains, drained GPUs, patches on drained nodes, and clean-ups on disks that are nearly full.

use model::{Counted, TaskState, gpus};

use super::*;

fn patch(node: usize) -> TaskSpec {
    let mut task = on_nodes(&[node], task(1));
    task.nodes.allow_drained = true;
    task
}

fn with_gpus(count: u64) -> TaskSpec {
    TaskSpec { counted: Counted::of_gpus(count * gpus::WHOLE), ..task(1) }
}

impl World {
    fn plan_drain(&mut self, node: usize, in_seconds: u64) {
        self.apply(Kind::PlanDrain(record::PlanDrain {
            node_id: node_id(node).to_bytes(),
            at_ms: self.now_ms + in_seconds * SECOND,
            wait_ms: Some(0),
            ..Default::default()
        }));
    }

    fn resume_node(&mut self, node: usize) {
        let node_id = node_id(node).to_bytes();
        self.apply(Kind::ResumeNode(record::ResumeNode { node_id, ..Default::default() }));
    }

    fn offer_three_gpus(&mut self) {
        let capacity = model::Resources { cpu_milli: 8_000, memory_bytes: 0 };
        self.apply(Kind::RegisterNode(record::RegisterNode {
            node_id: node_id(0).to_bytes(),
            supervisor_id: self.state.node(node_id(0)).unwrap().supervisor.to_bytes(),
            capacity: Some(proto::resources(capacity, &Counted::of_gpus(3 * gpus::WHOLE))),
            ..Default::default()
        }));
    }

    fn drain_gpu(&mut self, gpu: u32, resumes: bool) {
        let node_id = node_id(0).to_bytes();
        self.apply(Kind::DrainGpu(record::DrainGpu {
            node_id,
            gpu,
            resumes,
            ..Default::default()
        }));
    }

    /// The numbers of the GPUs that each attempt on the first node has.
    fn gpus_in_use(&self) -> Vec<Vec<usize>> {
        let assigned = self.state.node(node_id(0)).unwrap().assigned.values();
        assigned.map(|at| at.gpus.iter().collect()).collect()
    }
}

#[test]
fn only_what_ends_before_a_planned_drain_starts() {
    let mut world = World::new(&[8]);
    // Timeouts that differ so little have the same shape unless a drain is planned.
    let too_long = world.submit("ann", limited(1, 101));
    world.plan_drain(0, 100);
    let short = world.submit("ann", limited(1, 100));
    let endless = world.submit("ann", task(1));
    assert_eq!(world.place(), [short]);

    world.restart();
    world.pass(50);
    let shorter = world.submit("ann", limited(1, 50));
    let too_late = world.submit("ann", limited(1, 51));
    assert_eq!(world.place(), [shorter]);

    world.resume_node(0);
    assert_eq!(world.place(), [too_long, endless, too_late]);
    world.pass(100);
    assert_eq!(world.stopping(), NONE);
}

#[test]
fn a_cached_planner_sees_the_time_before_a_drain_shrink() {
    let mut world = World::new(&[1]);
    world.plan_drain(0, 100);
    world.submit("ann", limited(1, 60));
    let mut planner = reactor::placement::Planner::default();
    assert!(!planner.plan(&world.state, &world.input).is_empty());

    let outdated = world.plan();
    world.pass(41);
    assert!(planner.plan(&world.state, &world.input).is_empty());
    let events = Vec::from_iter(outdated.commands().flat_map(|command| world.apply(command)));
    assert!(matches!(events[..], [Event::PickRefused { .. }]), "{events:?}");
}

#[test]
fn no_room_is_reserved_that_becomes_free_too_late_for_a_drain() {
    let reserves_with = |seconds_left| {
        let mut world = World::new(&[2]);
        world.submit("ann", limited(1, 60));
        world.place();
        world.plan_drain(0, seconds_left);
        world.submit("ann", limited(2, 50));
        world.submit("ann", limited(1, 80));
        world.place();
        world.reserved().is_some()
    };
    assert_eq!([100, 200].map(reserves_with), [false, true]);
}

#[test]
fn a_task_without_a_timeout_needs_twice_its_last_run_time() {
    let mut world = World::new(&[2]);
    let nightly = |world: &mut World| {
        let (owner, name) = ("ann".to_owned(), "nightly".to_owned());
        world
            .submit_job(JobSpec { owner, name, tasks: vec![task(1)], ..JobSpec::default() })
            .unwrap()
    };
    let first = nightly(&mut world);
    world.place();
    world.pass(10);
    world.end(first);

    world.plan_drain(0, 20);
    let second = nightly(&mut world);
    assert_eq!(world.place(), [second]);
    world.pass(1);
    nightly(&mut world);
    assert_eq!(world.place(), NONE);
}

#[test]
fn a_planned_drain_begins_at_its_time_and_long_tasks_go_elsewhere() {
    let mut world = World::new(&[4, 1]);
    let old = world.submit("ann", on_nodes(&[0], task(1)));
    world.place();
    world.plan_drain(0, 100);
    let long = world.submit("ann", task(1));
    world.place();
    assert_eq!(world.nodes_running(long), [1]);

    world.pass(99);
    assert_eq!(world.stopping(), NONE);
    world.restart();
    world.pass(1);
    assert_eq!(world.stopping(), [old]);
    assert_eq!(world.state.planned_drains().count(), 0);
}

#[test]
fn an_element_that_would_run_into_a_drain_waits_as_for_an_absent_node() {
    let mut world = World::new(&[1, 1]);
    world.plan_drain(0, 1_000);
    let run = world.submit("ann", on_each(0, limited(1, 2_000)));
    world.place();
    assert_eq!(world.nodes_running(run), [1]);
    world.pass(1);
    world.pass(60);
    assert_eq!(world.run(run).tasks[0].ended.get(&TaskState::Dead), Some(&1));
}

#[test]
fn a_drained_node_takes_a_patch_and_nothing_else() {
    let mut world = World::new(&[2]);
    world.begin_drain(0);
    world.submit("ann", on_nodes(&[0], task(1)));
    let patches = [(); 3].map(|()| world.submit("ops", patch(0)));
    assert_eq!(world.place(), patches[..2]);
    assert_eq!(world.end(patches[0]), [patches[2]]);
    assert_eq!(world.end(patches[1]), NONE);
}

#[test]
fn the_deadline_of_a_drain_spares_a_patch() {
    let mut world = World::new(&[2]);
    let plain = world.submit("ann", task(1));
    world.place();
    world.plan_drain(0, 10);
    let patch = world.submit("ops", patch(0));
    assert_eq!(world.place(), [patch]);
    world.pass(10);
    assert_eq!(world.stopping(), [plain]);
}

#[test]
fn a_patch_on_each_node_reaches_the_drained_one() {
    let mut world = World::new(&[1, 1]);
    world.begin_drain(0);
    let mut task = on_each(1, task(1));
    task.nodes.allow_drained = true;
    let run = world.submit("ops", task);
    world.place();
    let first = world.nodes_running(run);
    world.pass(120);
    world.end(run);
    assert_eq!(first[0] + world.nodes_running(run)[0], 1);
}

#[test]
fn a_node_that_is_about_to_be_drained_is_no_reason_to_look_for_a_directory_again() {
    let mut world = World::new(&[1, 1]);
    world.plan_drain(1, 100);
    world.submit("ann", task(1));
    world.place();
    let missing = model::NotStarted::NoDirectory("it is missing".to_owned());
    world.end_as(world.attempts(|_, _| true)[0], Outcome::from_ending(Ending::NotStarted(missing)));
    assert!(world.state.runs().is_empty());
}

#[test]
fn jobs_that_arrive_one_by_one_get_another_gpu_after_a_failure() {
    let mut world = World::new(&[8]);
    world.offer_three_gpus();
    for (gpu, code) in [(0, 1), (1, 0), (1, 1), (2, 1), (0, 1), (1, 0), (1, 0)] {
        world.submit("ann", with_gpus(1));
        world.place();
        assert_eq!(world.gpus_in_use(), [[gpu]]);
        world.end_attempt(world.attempts(|_, _| true)[0], code, None);
        world.restart();
    }
}

#[test]
fn a_drained_gpu_keeps_its_task_and_gets_no_other() {
    let mut world = World::new(&[8]);
    world.offer_three_gpus();
    let holder = world.submit("ann", with_gpus(1));
    world.place();
    world.drain_gpu(0, false);
    assert_eq!(world.stopping(), NONE);
    world.end(holder);

    // It stays drained when its node reports it again, and in a snapshot.
    world.offer_three_gpus();
    world.restart();
    let all = world.submit("ann", with_gpus(3));
    let small = world.submit("ann", array(3, with_gpus(1)));
    world.place();
    assert_eq!(world.gpus_in_use(), [[1], [2]]);

    world.end(small);
    world.end(small);
    world.drain_gpu(0, true);
    assert_eq!(world.place(), [all]);
}

#[test]
fn a_nearly_full_node_takes_only_pinned_tasks_without_files() {
    let mut world = World::new(&[8, 0]);
    world.apply(Kind::SetNodeCondition(record::SetNodeCondition {
        node_id: node_id(0).to_bytes(),
        epoch: 1,
        unmet_needs: vec![model::UnfitFor::DiskSpace.to_string()],
        ..Default::default()
    }));
    check_only_the_clean_up_starts(world);
}

#[test]
fn a_nearly_full_leader_places_only_pinned_tasks_without_files() {
    let mut world = World::new(&[8, 0]);
    world.input.saves_disk_space = true;
    check_only_the_clean_up_starts(world);
}

fn check_only_the_clean_up_starts(mut world: World) {
    let mut with_files = on_nodes(&[0], task(1));
    with_files.files.has_directory = true;
    for task in [task(1), on_nodes(&[0, 1], task(1)), with_files] {
        world.submit("ann", task);
    }
    let clean_up = world.submit("ann", on_nodes(&[0], task(1)));
    assert_eq!(world.place(), [clean_up]);
}
