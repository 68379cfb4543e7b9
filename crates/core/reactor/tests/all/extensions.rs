//! Tests of extensions with the default settings: what a leader grants, and how long it waits.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use model::extension::OUTLAST_MAX_MS_DEFAULT;
use model::{ArraySpec, ClusterId, Gang, JobSpec, LEASE_MS_DEFAULT, NodeId, TaskSpec, level};
use proto::job::{AttemptStart, Extensions, ExtensionsHeld};
use proto::record::{self, command::Kind};
use proto::session::{Heartbeat, Hello, Predecessors, Report, ToControl, to_control, to_worker};
use reactor::control::{Config, Control, Effect, Event};
use reactor::{Now, placement};
use state_machine::{Node, State};

/// A leader, and nodes with one CPU whose sessions have their numbers. Times are in seconds.
struct World {
    control: Control,
    index: u64,
    term: u64,
    now_s: u64,
    /// What each supervisor has been told last.
    told: BTreeMap<u64, Extensions>,
    supervisors_confirm: bool,
}

impl World {
    fn new() -> World {
        let mut control = Control::new(Config {
            create_cluster: ClusterId::from_bytes(&[7; 16]),
            lease_ms: LEASE_MS_DEFAULT,
            sole_voter: None,
            level: level::HIGHEST,
        });
        control.set_default_outlast_max_ms(OUTLAST_MAX_MS_DEFAULT);
        let told = BTreeMap::new();
        let mut world =
            World { control, index: 0, term: 0, now_s: 1, told, supervisors_confirm: true };
        world.elect();
        world.say(1, to_control::Kind::Hello(hello(1)));
        world
    }

    /// A cluster of the previous release without extensions, led by this version.
    fn before_upgrade(default_ms: u64) -> World {
        let config = |level| Config {
            create_cluster: ClusterId::from_bytes(&[7; 16]),
            lease_ms: LEASE_MS_DEFAULT,
            sole_voter: None,
            level,
        };
        let mut world = World { control: Control::new(config(level::PREVIOUS)), ..World::new() };
        world.elect();
        let state = world.state().clone();
        assert_eq!((state.level(), state.outlast().max_ms), (level::PREVIOUS, 0));

        world.control = Control::new(config(level::HIGHEST));
        world.control.set_default_outlast_max_ms(default_ms);
        world.handle(Event::Restored { index: world.index, leader: (world.term, 1), state });
        world.elect();
        world
    }

    /// With a task that has run for this long on node 1.
    fn with(task: TaskSpec, age_s: u64) -> World {
        let mut world = World::new();
        world.start(task);
        world.run_for(age_s);
        world
    }

    fn now(&self) -> Now {
        Now { unix_ms: (1_700_000_000 + self.now_s) * 1000, steady_ms: self.now_s * 1000 }
    }

    fn elect(&mut self) {
        self.term += 1;
        self.handle(Event::Leadership(Some((self.term, 1))));
        let first_entry = self.entry(Bytes::new());
        self.handle(first_entry);
    }

    fn entry(&mut self, record: Bytes) -> Event {
        self.index += 1;
        Event::Delivered { index: self.index, leader: (self.term, 1), record }
    }

    fn handle(&mut self, event: Event) {
        let mut events = VecDeque::from([event]);
        while let Some(event) = events.pop_front() {
            for effect in self.control.handle(self.now(), event) {
                events.extend(self.response_to(effect));
            }
        }
    }

    fn response_to(&mut self, effect: Effect) -> Option<Event> {
        match effect {
            Effect::Propose { record, .. } => Some(self.entry(record)),
            Effect::ConfirmLeadership { number } => {
                Some(Event::Confirmed { number, is_leader: true })
            }
            Effect::Plan { state, placement_input } => {
                Some(Event::Planned(placement::plan(&state, &placement_input)))
            }
            Effect::Send { session, message } => {
                let to_worker::Kind::Extensions(extensions) = message.kind? else { return None };
                let held = ExtensionsHeld { version: extensions.version };
                self.told.insert(session, extensions);
                let message = ToControl { kind: Some(to_control::Kind::ExtensionsHeld(held)) };
                self.supervisors_confirm.then_some(Event::Message { session, message })
            }
            _ => None,
        }
    }

    fn say(&mut self, session: u64, kind: to_control::Kind) {
        self.handle(Event::Message { session, message: ToControl { kind: Some(kind) } });
    }

    fn request(&mut self, command: Kind) {
        self.handle(Event::Request { id: 1, command });
    }

    fn set_max(&mut self, max_s: u64) {
        let set = record::SetOutlastMax { max_ms: max_s * 1000, ..Default::default() };
        self.request(Kind::SetOutlastMax(set));
    }

    /// Submits a task, and reports the starts of its elements.
    fn start(&mut self, task: TaskSpec) {
        let job = proto::encode_job(&JobSpec { tasks: vec![task], ..JobSpec::default() });
        self.request(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
        let id = self.state().last_run();
        let run = self.state().run(id).expect("the run has not ended");
        for (ordinal, live) in run.tasks[0].live.iter() {
            let attempt = Some(run.attempt(id, 0, *ordinal, live.number).into());
            let starts = vec![AttemptStart {
                attempt,
                started_us: self.now().unix_ms * 1000,
                has_printed: false,
            }];
            let report = Report { starts, ..Report::default() };
            self.say(live.node.to_bytes()[0].into(), to_control::Kind::Report(report));
        }
    }

    fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.now_s += 1;
            self.handle(Event::Timer);
        }
    }

    /// Lets time pass while node 1 sends heartbeats.
    fn run_for(&mut self, seconds: u64) {
        for number in 0..seconds / 5 {
            self.pass(5);
            self.say(1, to_control::Kind::Heartbeat(Heartbeat { number }));
        }
    }

    fn seconds_until(&mut self, condition: impl Fn(&World) -> bool) -> u64 {
        let since_s = self.now_s;
        while !condition(self) {
            assert!(self.now_s < since_s + 3_600, "it never happens");
            self.pass(1);
        }
        self.now_s - since_s
    }

    /// How long the attempt is awaited if its node is silent from now on.
    fn wait_s(&mut self) -> u64 {
        self.seconds_until(|world| world.node().assigned.is_empty())
    }

    /// How much longer than the lease the supervisor of this node lets its attempt run undisturbed.
    fn outlast_s(&self, session: u64) -> u64 {
        let told = self.told.get(&session).and_then(|told| told.attempts.first());
        told.map_or(0, |extension| extension.outlast_ms / 1000)
    }

    fn state(&self) -> &State {
        self.control.state()
    }

    fn node(&self) -> &Node {
        let id = NodeId::from_bytes(&[1; 16]).expect("an ID has 16 bytes");
        self.state().node(id).expect("the node is registered")
    }
}

fn hello(node: u8) -> Hello {
    Hello {
        node_id: vec![node; 16],
        capacity: Some(model::Resources { cpu_milli: 1_000, memory_bytes: 0 }.into()),
        supervisor_id: vec![node; 16],
        number: 1,
        lease_ms: LEASE_MS_DEFAULT,
        task_level: level::HIGHEST,
        takes_extensions: true,
        ..Hello::default()
    }
}

fn task() -> TaskSpec {
    TaskSpec::new(vec!["train".into()])
}

#[test]
fn the_wait_grows_with_the_age_and_the_node_is_lost_after_its_lease() {
    for (age_s, outlast_s, wait_s) in
        [(105, 0, 32), (120, 120, 192), (600, 480, 576), (7_200, 1_800, 1_984)]
    {
        let mut world = World::with(task(), age_s);
        assert_eq!(world.outlast_s(1), outlast_s);
        assert_eq!(world.seconds_until(|world| world.node().is_lost), 32);
        assert_eq!(32 + world.wait_s(), wait_s);
    }
}

#[test]
fn a_young_attempt_costs_no_commit_and_an_old_one_five() {
    let mut world = World::with(task(), 0);
    let index = world.index;
    world.run_for(105);
    assert_eq!(world.index, index);
    world.run_for(7_200);
    assert_eq!(world.index, index + 5);
}

#[test]
fn a_task_has_its_own_time_from_its_start_up_to_the_maximum() {
    for (own_s, age_s, outlast_s) in [(300, 0, 300), (9_000, 0, 1_800), (0, 600, 0)] {
        let world = World::with(TaskSpec { outlast_ms: Some(own_s * 1000), ..task() }, age_s);
        assert_eq!(world.outlast_s(1), outlast_s);
    }
}

#[test]
fn the_members_of_a_gang_get_their_time_together() {
    let mut world = World::new();
    world.say(2, to_control::Kind::Hello(hello(2)));
    let array = Some(ArraySpec { first: 0, last: 1, step: 1, parallel_max: 0 });
    world.start(TaskSpec { array, gang: Some(Gang { size: 2, ..Gang::default() }), ..task() });
    for number in 0..11 {
        world.say(2, to_control::Kind::Heartbeat(Heartbeat { number }));
        world.run_for(10);
    }
    assert_eq!([world.outlast_s(1), world.outlast_s(2)], [120, 120]);
}

#[test]
fn a_cancel_or_a_lower_maximum_shortens_the_wait_once_the_supervisor_knows() {
    for (confirms, after_cancel_s, after_lowering_s) in [(true, 64, 32), (false, 576, 576)] {
        let mut world = World { supervisors_confirm: confirms, ..World::with(task(), 600) };
        world.request(Kind::Cancel(record::Cancel { run: 1, ..Default::default() }));
        assert_eq!(world.wait_s(), after_cancel_s);

        let mut world = World { supervisors_confirm: confirms, ..World::with(task(), 600) };
        world.set_max(0);
        world.run_for(10);
        assert_eq!(world.state().wait_after_recovery_ms(), (after_lowering_s - 32) * 1000);
        assert_eq!(world.wait_s(), after_lowering_s);
    }
}

#[test]
fn an_extension_that_a_lower_maximum_has_overtaken_is_refused() {
    for (outlast_ms, grace_ms, is_granted) in
        [(60_000, 15_000, true), (60_001, 0, false), (60_000, 15_001, false)]
    {
        let mut world = World { supervisors_confirm: false, ..World::with(task(), 0) };
        world.set_max(60);
        let change = record::AssignmentExtension { seq: 1, outlast_ms, grace_ms, wait_ms: 0 };
        world.request(Kind::ExtendLeases(record::ExtendLeases {
            node_id: vec![1; 16],
            epoch: world.node().epoch,
            changes: vec![change],
            ..Default::default()
        }));
        assert_eq!(world.node().extensions.granted.contains_key(&1), is_granted);
    }
}

#[test]
fn a_timeout_shortens_the_wait() {
    let mut world = World::with(TaskSpec { timeout_ms: 650_000, ..task() }, 600);
    assert_eq!((world.outlast_s(1), world.wait_s()), (60, 128));
}

#[test]
fn a_new_leader_continues_the_wait() {
    let mut world = World::with(task(), 600);
    world.handle(Event::SessionClosed(1));
    world.pass(32 + 310);
    world.elect();
    assert_eq!(world.wait_s(), 576 - 32 - 300);
}

#[test]
fn only_the_same_machine_or_an_operator_ends_the_wait() {
    let old = || vec![vec![1; 16]];
    let rebooted = Predecessors { proved: old(), presumed: Vec::new() };
    let look_alike = Predecessors { proved: Vec::new(), presumed: old() };
    for (predecessors, ends) in [(Some(rebooted), true), (Some(look_alike), false), (None, false)] {
        let mut world = World::with(task(), 600);
        world.pass(40);
        let hello = Hello { supervisor_id: vec![9; 16], number: 2, predecessors, ..hello(1) };
        world.say(2, to_control::Kind::Hello(hello));
        assert_eq!(world.node().extensions.is_empty(), ends);
    }

    for (silent_s, ends) in [(10, false), (40, true)] {
        let mut world = World::with(task(), 600);
        world.pass(silent_s);
        let epoch = world.node().epoch;
        let confirm = record::ConfirmOff { node_id: vec![1; 16], epoch, ..Default::default() };
        world.request(Kind::ConfirmOff(confirm));
        assert_eq!(world.node().assigned.is_empty(), ends);
        assert_eq!(world.node().extensions.is_empty(), ends, "a new attempt would have none");
    }
}

#[test]
fn a_recovery_waits_for_the_maximum_unless_the_old_machines_are_off() {
    for (confirmed_incarnation, wait_s) in [(2, 2_272), (3, 32)] {
        let mut world = World::new();
        for incarnation in [2, 3] {
            let how = "restore".to_owned();
            world.request(Kind::Recover(record::Recover {
                incarnation,
                how,
                ..Default::default()
            }));
            world.set_max(0);
        }
        let confirm = record::ConfirmOff { epoch: confirmed_incarnation, ..Default::default() };
        world.request(Kind::ConfirmOff(confirm));
        assert_eq!(world.seconds_until(|world| !world.state().is_recovering()), wait_s);
    }
}

#[test]
fn an_older_supervisor_gets_no_extension() {
    let mut world = World::new();
    world.say(1, to_control::Kind::Hello(Hello { number: 2, takes_extensions: false, ..hello(1) }));
    world.start(task());
    world.run_for(600);
    assert_eq!((world.outlast_s(1), world.wait_s()), (0, 32));
}

#[test]
fn an_upgraded_cluster_gets_the_default_maximum_unless_somebody_has_chosen_another() {
    let max_ms_after_upgrade = |default_ms, chosen_s: Option<u64>| {
        let mut world = World::before_upgrade(default_ms);
        if let Some(chosen_s) = chosen_s {
            world.set_max(chosen_s);
        }
        world.handle(Event::KnownLevel(level::HIGHEST));
        assert_eq!(world.state().level(), level::HIGHEST);
        world.state().outlast().max_ms
    };
    assert_eq!(max_ms_after_upgrade(OUTLAST_MAX_MS_DEFAULT, None), OUTLAST_MAX_MS_DEFAULT);
    assert_eq!(max_ms_after_upgrade(OUTLAST_MAX_MS_DEFAULT, Some(0)), 0);
    assert_eq!(max_ms_after_upgrade(0, None), 0, "the leader has an explicit lease");
}

#[test]
fn an_explicit_lease_turns_the_default_off_and_only_an_admin_turns_it_on() {
    let mut world = World::new();
    for default_ms in [0, OUTLAST_MAX_MS_DEFAULT] {
        world.control.set_default_outlast_max_ms(default_ms);
        world.elect();
        assert_eq!(world.state().outlast().max_ms, 0);
    }

    world.set_max(60);
    world.control.set_default_outlast_max_ms(0);
    world.elect();
    assert_eq!(world.state().outlast().max_ms, 60_000);
}
