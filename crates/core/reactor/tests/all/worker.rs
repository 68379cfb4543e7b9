//! Tests of the worker part, one event at a time, with a session that misbehaves.

use model::{Counted, FaultKind, NodeCondition, NodeFault, NodeId, Resources, UnfitFor};
use proto::job::{AssignedElement, AttemptExtension, Extensions, ExtensionsHeld};
use proto::session::{self, Assign, Assignment, ToWorker, Welcome, to_control, to_worker};
use proto::supervisor::{self, to_supervisor};
use reactor::Now;
use reactor::worker::{Config, Effect, Event, Worker};
use task_variables::gpus::{Gpu, Gpus};

struct World {
    worker: Worker,
    /// The starts that the supervisor received: the first sequence number and the count.
    started: Vec<(u64, usize)>,
    hellos: Vec<session::Hello>,
    /// The ids of the images that were sent to the leader, and of those that attempts may use.
    proposed_images: Vec<String>,
    used_images: Vec<String>,
    now: Now,
}

impl World {
    /// A worker part with a supervisor, registered in epoch 1.
    fn registered() -> World {
        World::with_labels(Vec::new())
    }

    fn with_labels(labels: Vec<(String, String)>) -> World {
        let config = Config {
            node: NodeId::from_bytes(&[1; 16]).expect("16 bytes"),
            name: "n".into(),
            capacity: Resources::default(),
            counted: Counted::default(),
            tasks_max: None,
            labels,
            version: String::new(),
            life: 0,
            children_env: Vec::new(),
            host: String::new(),
            gpus: Default::default(),
        };
        let mut world = World {
            worker: Worker::new(config),
            started: vec![],
            hellos: vec![],
            proposed_images: vec![],
            used_images: vec![],
            now: Now::default(),
        };
        let supervisor_id = vec![5; 16];
        let hello =
            supervisor::Hello { supervisor_id: supervisor_id.clone(), ..Default::default() };
        world.handle(Event::SupervisorUp { hello, recovered: vec![] });
        world.handle(Event::SessionOpened);
        let welcome = Welcome { epoch: 1, supervisor_id, hello_number: 1, ..Welcome::default() };
        world.receive(to_worker::Kind::Welcome(welcome));
        world
    }

    fn handle(&mut self, event: Event) {
        for effect in self.worker.handle(self.now, event) {
            match effect {
                Effect::ToSupervisor(message) => {
                    if let Some(to_supervisor::Kind::Start(start)) = message.kind {
                        self.started.push((start.seq, start.items.len()));
                    }
                }
                Effect::ToControl(message) => match message.kind {
                    Some(to_control::Kind::Hello(hello)) => self.hellos.push(hello),
                    Some(to_control::Kind::FoundImage(found)) => {
                        self.proposed_images.push(found.id)
                    }
                    _ => {}
                },
                Effect::UseImage { image, .. } => self.used_images.push(image.id),
                Effect::Timer(_) | Effect::LeaveSession | Effect::NotAdmitted(_) => {}
            }
        }
    }

    fn receive(&mut self, kind: to_worker::Kind) {
        self.handle(Event::FromControl(ToWorker { kind: Some(kind) }));
    }

    /// Assigns `count` elements whose indices equal their sequence numbers.
    fn assign(&mut self, seq: u64, count: u64) {
        self.assign_in(1, seq, count);
    }

    fn assign_in(&mut self, epoch: u64, seq: u64, count: u64) {
        let items = (seq..seq + count)
            .map(|n| AssignedElement { index: n as u32, attempt: 1, item: None })
            .collect();
        let assignment = Assignment { seq, run: 1, items, ..Assignment::default() };
        self.receive(to_worker::Kind::Assign(Assign { epoch, assignments: vec![assignment] }));
    }
}

#[test]
fn late_assignments_are_neither_started_nor_held() {
    let mut world = World::registered();
    world.assign(5, 2);
    world.assign(1, 2);
    world.assign(5, 2);
    assert_eq!(world.started, [(5, 2)]);
    world.assign(6, 2);
    assert_eq!(world.started, [(5, 2), (7, 1)], "only what it has not seen");
    world.handle(Event::SessionClosed);
    world.handle(Event::SessionOpened);
    let hello = world.hellos.last().expect("each session starts with a hello");
    let held: Vec<u32> = hello.held.iter().map(|attempt| attempt.index).collect();
    assert_eq!((hello.seen_epoch, hello.seen_seq, held), (1, 7, vec![5, 6, 7]));
}

#[test]
fn an_attempt_waits_for_the_image_of_its_run_across_sessions() {
    let mut world = World::registered();
    let register = |world: &mut World, hello_number, pins_images| {
        world.handle(Event::SessionClosed);
        world.handle(Event::SessionOpened);
        let supervisor_id = vec![5; 16];
        let welcome =
            Welcome { epoch: 1, supervisor_id, hello_number, pins_images, ..Welcome::default() };
        world.receive(to_worker::Kind::Welcome(welcome));
    };
    let image = |id: &str| model::PinnedImage { id: id.to_owned(), ..Default::default() };
    let [first, second] = [1, 2].map(|index| {
        let element = model::Element { run: model::RunId(1), task: 0, index };
        model::Attempt { element, number: 1 }
    });
    register(&mut world, 2, true);
    world.assign(1, 2);

    world.handle(Event::FoundImage(first, image("own")));
    register(&mut world, 3, true);
    assert_eq!(world.proposed_images, ["own", "own"]);
    assert!(world.used_images.is_empty());
    let answer =
        session::UseImage { attempt: Some(first.into()), pinned: Some(image("other").into()) };
    world.receive(to_worker::Kind::UseImage(answer));
    assert_eq!(world.used_images, ["other"]);

    world.handle(Event::FoundImage(second, image("own")));
    register(&mut world, 4, false);
    assert_eq!(world.used_images, ["other", "own"], "the previous release never answers");
}

#[test]
fn assignments_of_another_epoch_are_not_started() {
    let mut world = World::registered();
    world.assign_in(2, 1, 1);
    world.assign_in(0, 1, 1);
    assert!(world.started.is_empty());
    world.assign(1, 1);
    assert_eq!(world.started, [(1, 1)]);
}

#[test]
fn an_unresponsive_supervisor_is_spared_while_all_attempts_have_confirmed_extensions() {
    let mut world = World::registered();
    let element = model::Element { run: model::RunId(1), task: 0, index: 1 };
    let attempt = proto::job::Attempt::from(model::Attempt { element, number: 1 });
    let lease = Some(supervisor::Lease { lease_ms: 30_000, deadline_ms: 30_000, term: 0 });
    let hello = supervisor::Hello { lease, held: vec![attempt], ..Default::default() };
    world.handle(Event::SupervisorUp { hello, recovered: vec![] });
    world.handle(Event::SupervisorResponds(false));

    let extension = AttemptExtension { attempt: Some(attempt), outlast_ms: 100_000, grace_ms: 500 };
    world
        .receive(to_worker::Kind::Extensions(Extensions { version: 3, attempts: vec![extension] }));
    assert_eq!(world.worker.kill_supervisor_at_ms(), Some(29_000), "it is not confirmed");

    for (version, kill_at_ms) in [(4, 29_000), (3, 129_500)] {
        let held = supervisor::from_supervisor::Kind::ExtensionsHeld(ExtensionsHeld { version });
        world.handle(Event::FromSupervisor(supervisor::FromSupervisor { kind: Some(held) }));
        assert_eq!(world.worker.kill_supervisor_at_ms(), Some(kill_at_ms));
    }

    let welcome = Welcome { epoch: 1, hello_number: 2, lease_ms: 30_000, ..Welcome::default() };
    world.receive(to_worker::Kind::Welcome(welcome));
    world.assign(2, 1);
    assert_eq!(world.worker.kill_supervisor_at_ms(), Some(29_000), "a young attempt may run");
}

#[test]
fn hello_numbers_increase() {
    let mut world = World::registered();
    for supervisor in 6..8 {
        world.handle(Event::SupervisorLost);
        let supervisor_id = vec![supervisor; 16];
        let hello = supervisor::Hello { supervisor_id, ..Default::default() };
        world.handle(Event::SupervisorUp { hello, recovered: vec![] });
    }
    let numbers: Vec<u64> = world.hellos.iter().map(|hello| hello.number).collect();
    assert_eq!(numbers, [1, 2, 3]);
}

#[test]
fn ends_that_arrive_together_are_reported_together() {
    let mut world = World::registered();
    world.assign(1, 3);
    let ends = (1..=3).map(|index| {
        let attempt = Some(proto::job::Attempt { index, ..Default::default() });
        let ended = supervisor::Ended { attempt, outcome: Some(Default::default()), urgent: false };
        let kind = Some(supervisor::from_supervisor::Kind::Ended(ended));
        Event::FromSupervisor(supervisor::FromSupervisor { kind })
    });
    let effects = world.worker.handle_all(Now::default(), ends);
    let reported = effects.iter().filter_map(|effect| match effect {
        Effect::ToControl(session::ToControl { kind: Some(to_control::Kind::Report(report)) }) => {
            Some(report.ends.len())
        }
        _ => None,
    });
    assert_eq!(reported.collect::<Vec<_>>(), [3]);
}

#[test]
fn a_new_address_of_the_machine_is_registered_once() {
    let mut world = World::registered();
    for _ in 0..2 {
        world.handle(Event::Moved("10.9.0.13".to_owned()));
    }
    let hosts: Vec<_> = world.hellos.iter().map(|hello| hello.host.as_str()).collect();
    assert_eq!(hosts, ["", "10.9.0.13"]);
}

#[test]
fn a_gpu_is_not_offered_while_it_has_a_fault() {
    let mut world = World::registered();
    world.handle(Event::FoundGpus(Gpus { numbered: vec![Gpu::default(); 3], ..Gpus::default() }));
    world.hellos.clear();

    let faulty =
        NodeCondition::from(NodeFault::from(FaultKind::Other).keeping_away(UnfitFor::Gpu(1)));
    for condition in [&faulty, &faulty, &NodeCondition::default()] {
        let condition = supervisor::Condition::new(condition, None);
        let kind = Some(supervisor::from_supervisor::Kind::Condition(condition));
        world.handle(Event::FromSupervisor(supervisor::FromSupervisor { kind }));
    }

    let offer = |hello: &session::Hello| {
        let counted = Counted::from(&hello.capacity.clone().unwrap_or_default());
        (counted, hello.gpus_after_gap, hello.missing_gpus)
    };
    assert_eq!(
        Vec::from_iter(world.hellos.iter().map(offer)),
        [(Counted::of_gpus(1_000), 1, 0b10), (Counted::of_gpus(3_000), 0, 0)]
    );
}

#[test]
fn changed_gpus_are_reported_so_that_an_older_leader_uses_no_missing_one() {
    for (given, expected) in
        [(None, "windlass.gpu=a100"), (Some("big"), "gpu=big windlass.gpu=big")]
    {
        let labels = Vec::from_iter(given.map(|value| ("gpu".to_owned(), value.to_owned())));
        let mut world = World::with_labels(labels);
        let numbered = [false, true, false, false]
            .map(|is_missing| Gpu { is_missing, ..Gpu::default() })
            .to_vec();
        world.handle(Event::FoundGpus(Gpus {
            numbered,
            model: Some("a100".into()),
            ..Gpus::default()
        }));

        let hello = world.hellos.pop().expect("it has said hello");
        let counted = Counted::from(&hello.capacity.unwrap_or_default());
        assert_eq!(
            (counted, hello.missing_gpus, hello.gpus_after_gap),
            (Counted::of_gpus(1000), 0b10, 2)
        );
        let labels = hello.labels.iter().map(|label| format!("{}={}", label.key, label.value));
        assert_eq!(Vec::from_iter(labels).join(" "), expected);
    }
}

impl World {
    fn with_three_gpus() -> World {
        let mut world = World::registered();
        let numbered = vec![Gpu::default(); 3];
        world.handle(Event::FoundGpus(Gpus { numbered, ..Gpus::default() }));
        world
    }

    fn answer_hello(&mut self) {
        let hello_number = self.hellos.last().expect("it has said hello").number;
        let welcome =
            Welcome { epoch: 1, supervisor_id: vec![5; 16], hello_number, ..Welcome::default() };
        self.receive(to_worker::Kind::Welcome(welcome));
    }

    /// Starts an element of a run of the job `train` on a GPU.
    fn start_on_gpu(&mut self, run: u64, gpu: u32) -> Option<proto::job::Attempt> {
        self.answer_hello();
        let index = self.started.len() as u32;
        let resources = proto::resources(Resources::default(), &Counted::of_gpus(1_000));
        let assignment = Assignment {
            seq: u64::from(index) + 1,
            run,
            job_name: "train".to_owned(),
            items: vec![AssignedElement { index, attempt: 1, item: None }],
            spec: Some(proto::job::Task { resources: Some(resources), ..Default::default() }),
            gpus: 1 << gpu,
            ..Assignment::default()
        };
        self.receive(to_worker::Kind::Assign(Assign { epoch: 1, assignments: vec![assignment] }));

        let element = model::Element { run: model::RunId(run), task: 0, index };
        let attempt = Some(model::Attempt { element, number: 1 }.into());
        let started = supervisor::Started { attempt, ..Default::default() };
        let kind = Some(supervisor::from_supervisor::Kind::Started(started));
        self.handle(Event::FromSupervisor(supervisor::FromSupervisor { kind }));
        attempt
    }

    /// Runs elements on a GPU, each of which exits with this code after a second.
    fn run_on_gpu(&mut self, run: u64, gpu: u32, code: i32, count: u32) {
        for _ in 0..count {
            let attempt = self.start_on_gpu(run, gpu);
            self.now.steady_ms += 1_000;
            let outcome = Some(model::Outcome::from_ending(model::Ending::Exited { code }).into());
            let ended = supervisor::Ended { attempt, outcome, urgent: false };
            let kind = Some(supervisor::from_supervisor::Kind::Ended(ended));
            self.handle(Event::FromSupervisor(supervisor::FromSupervisor { kind }));
        }
    }

    fn withheld_gpus_after(&mut self, seconds: u64) -> u64 {
        self.answer_hello();
        self.now.steady_ms += seconds * 1_000;
        self.handle(Event::Timer);
        self.hellos.last().expect("it has said hello").missing_gpus
    }
}

#[test]
fn a_gpu_on_which_a_task_keeps_failing_is_not_offered_for_growing_pauses() {
    let mut world = World::with_three_gpus();
    world.start_on_gpu(1, 0);
    world.run_on_gpu(1, 1, 1, 4);
    assert_eq!(world.withheld_gpus_after(0), 0);

    for pause_s in [60, 240] {
        world.run_on_gpu(1, 1, 1, 1);
        assert_eq!(world.withheld_gpus_after(pause_s - 1), 0b10);
        assert_eq!(world.withheld_gpus_after(1), 0);
    }

    // One success makes up for all failures.
    world.run_on_gpu(1, 1, 0, 1);
    world.run_on_gpu(1, 1, 1, 4);
    assert_eq!(world.withheld_gpus_after(0), 0);
}

#[test]
fn separate_jobs_find_a_bad_gpu_and_a_failure_on_another_clears_it() {
    let mut world = World::with_three_gpus();
    world.run_on_gpu(1, 1, 1, 1);
    world.run_on_gpu(2, 0, 0, 1);
    for run in 3..7 {
        world.run_on_gpu(run, 1, 1, 1);
    }
    assert_eq!(world.withheld_gpus_after(0), 0b10);

    world.run_on_gpu(7, 2, 1, 1);
    assert_eq!(world.withheld_gpus_after(0), 0);
}

#[test]
fn a_broken_job_takes_no_gpu_away() {
    // An earlier version of the job still runs, so all attempts get the same GPU.
    let mut world = World::with_three_gpus();
    world.start_on_gpu(1, 0);
    world.withheld_gpus_after(100);
    world.run_on_gpu(2, 1, 1, 20);
    assert!(world.hellos.iter().all(|hello| hello.missing_gpus == 0));
}
