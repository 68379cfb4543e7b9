//! Tests of leases, one event at a time, from the leader's side and the worker's.

use bytes::Bytes;
use model::{ClusterId, Counted, LEASE_MARGIN_MS, NodeId, level};
use proto::record;
use proto::session::{
    Assign, Assignment, Heartbeat, Hello, LeaseAck, RequestHello, ToControl, ToWorker, Welcome,
    to_control, to_worker,
};
use proto::supervisor::{self, FromSupervisor, Lease, from_supervisor, to_supervisor};
use reactor::Now;
use reactor::control::{self, Control};
use reactor::worker::{self, Worker};
use state_machine::State;

const LEASE_MS: u64 = 10_000;
const NODE: [u8; 16] = [1; 16];

/// A control part that leads, with a clock that the tests set.
struct Leader {
    control: Control,
    index: u64,
    leader: (u64, u64),
    now_ms: u64,
    sent: Vec<to_worker::Kind>,
    confirmations: Vec<u64>,
    plans: usize,
    /// The number of batches to lose, and those that were lost.
    drops: usize,
    dropped: Vec<(u64, Bytes)>,
}

impl Leader {
    fn new(sole_voter: Option<NodeId>) -> Leader {
        let config = control::Config {
            create_cluster: ClusterId::from_bytes(&[7; 16]),
            lease_ms: LEASE_MS,
            sole_voter,
            level: level::HIGHEST,
        };
        let (control, leader) = (Control::new(config), (1, 1));
        let (sent, confirmations) = (Vec::new(), Vec::new());
        let mut world = Leader {
            control,
            index: 0,
            leader,
            now_ms: 1_000,
            sent,
            confirmations,
            plans: 0,
            drops: 0,
            dropped: Vec::new(),
        };
        world.elect(1);
        world
    }

    /// Makes it the leader of this term and delivers its first entry.
    fn elect(&mut self, term: u64) {
        self.leader = (term, 1);
        self.handle(control::Event::Leadership(Some(self.leader)));
        self.deliver(Bytes::new());
    }

    fn handle(&mut self, event: control::Event) {
        let now = Now { unix_ms: 1_700_000_000_000 + self.now_ms, steady_ms: self.now_ms };
        for effect in self.control.handle(now, event) {
            match effect {
                control::Effect::Propose { number, record, .. } if self.drops > 0 => {
                    self.drops -= 1;
                    self.dropped.push((number, record));
                }
                control::Effect::Propose { record, .. } => self.deliver(record),
                control::Effect::Plan { .. } => self.plans += 1,
                control::Effect::Send { message, .. } => self.sent.extend(message.kind),
                control::Effect::ConfirmLeadership { number } => self.confirmations.push(number),
                _ => {}
            }
        }
    }

    fn deliver(&mut self, record: Bytes) {
        self.index += 1;
        let (index, leader) = (self.index, self.leader);
        self.handle(control::Event::Delivered { index, leader, record });
    }

    fn say(&mut self, kind: to_control::Kind) {
        let message = ToControl { kind: Some(kind) };
        self.handle(control::Event::Message { session: 1, message });
    }

    fn hello(&mut self, number: u64, lease_ms: u64) {
        self.say(to_control::Kind::Hello(Hello {
            node_id: NODE.to_vec(),
            capacity: Some(model::Resources { cpu_milli: 1000, memory_bytes: 0 }.into()),
            supervisor_id: vec![5; 16],
            number,
            lease_ms,
            ..Hello::default()
        }));
    }

    /// Advances the clock with regular timers, as the node does.
    fn advance(&mut self, ms: u64) {
        let until_ms = self.now_ms + ms;
        while self.now_ms < until_ms {
            self.now_ms = (self.now_ms + 500).min(until_ms);
            self.handle(control::Event::Timer);
        }
    }

    fn heartbeat(&mut self, number: u64) {
        self.say(to_control::Kind::Heartbeat(Heartbeat { number }));
    }

    fn confirm(&mut self, is_leader: bool) {
        let number = self.confirmations.pop().expect("a confirmation is asked for");
        self.handle(control::Event::Confirmed { number, is_leader });
    }

    fn acks(&mut self) -> Vec<(u64, u64)> {
        let ack = |kind| match kind {
            to_worker::Kind::LeaseAck(LeaseAck { number, term, .. }) => Some((number, term)),
            _ => None,
        };
        std::mem::take(&mut self.sent).into_iter().filter_map(ack).collect()
    }

    fn state(&self) -> &State {
        self.control.state()
    }

    fn is_lost(&self) -> bool {
        self.state()
            .node(NodeId::from_bytes(&NODE).expect("16 bytes"))
            .expect("it is there")
            .is_lost
    }
}

#[test]
fn a_node_is_registered_once_its_supervisor_keeps_to_the_lease() {
    let mut world = Leader::new(None);
    for (number, claimed_ms) in [(1, 0), (2, LEASE_MS + 1)] {
        world.hello(number, claimed_ms);
        assert_eq!(
            world.sent.pop(),
            Some(to_worker::Kind::RequestHello(RequestHello {
                lease_ms: LEASE_MS,
                number_above: 0
            }))
        );
        assert!(world.state().nodes().is_empty());
    }
    world.hello(3, LEASE_MS);
    let Some(to_worker::Kind::Welcome(welcome)) = world.sent.pop() else { panic!() };
    assert_eq!((welcome.hello_number, welcome.term, welcome.lease_ms), (3, 1, LEASE_MS));
}

#[test]
fn the_node_of_the_only_voter_needs_no_lease() {
    let mut world = Leader::new(NodeId::from_bytes(&NODE));
    world.hello(1, 0);
    let Some(to_worker::Kind::Welcome(welcome)) = world.sent.pop() else { panic!() };
    assert_eq!(welcome.lease_ms, 0);
    world.advance(10 * LEASE_MS);
    assert!(!world.is_lost());
    world.handle(control::Event::SoleVoter(None));
    assert_eq!(
        world.sent.pop(),
        Some(to_worker::Kind::RequestHello(RequestHello { lease_ms: LEASE_MS, number_above: 0 }))
    );
}

#[test]
fn a_heartbeat_is_acknowledged_after_a_later_confirmation_of_the_leader() {
    let mut world = Leader::new(None);
    world.hello(1, LEASE_MS);
    world.acks();
    world.heartbeat(1);
    assert!(world.acks().is_empty(), "there is no confirmation yet");
    world.heartbeat(2);
    assert_eq!(world.confirmations.len(), 1, "one at a time");
    world.confirm(true);
    assert_eq!(world.acks(), [(1, 1)], "the second one arrived after the request");
    world.confirm(true);
    assert_eq!(world.acks(), [(2, 1)]);
    world.heartbeat(3);
    world.confirm(false);
    assert!(world.acks().is_empty());
    world.heartbeat(4);
    let number = world.confirmations.pop().expect("it asks again");
    world.elect(2);
    world.handle(control::Event::Confirmed { number, is_leader: true });
    assert!(world.acks().is_empty(), "that confirmed the term before");
}

fn node_id(number: u64) -> Vec<u8> {
    u128::from(number).to_be_bytes().to_vec()
}

impl Leader {
    /// A leader of so many nodes, each with the session of its number.
    fn of(nodes: u64) -> Leader {
        let mut world = Leader::new(None);
        (1..=nodes).for_each(|number| world.connect(number));
        world
    }

    fn connect(&mut self, number: u64) {
        let hello = Hello {
            node_id: node_id(number),
            capacity: Some(model::Resources { cpu_milli: 1000, memory_bytes: 0 }.into()),
            supervisor_id: node_id(number),
            number: 1,
            lease_ms: LEASE_MS,
            ..Hello::default()
        };
        let message = ToControl { kind: Some(to_control::Kind::Hello(hello)) };
        self.handle(control::Event::Message { session: number, message });
    }

    /// Lets time pass in which only the first nodes send heartbeats. Returns how many are lost then.
    fn lost_after(&mut self, seconds: u64, heard_nodes: u64) -> usize {
        for number in 0..seconds {
            for session in 1..=heard_nodes {
                let kind = Some(to_control::Kind::Heartbeat(Heartbeat { number }));
                self.handle(control::Event::Message { session, message: ToControl { kind } });
                self.confirm(true);
            }
            self.advance(1_000);
        }
        self.state().nodes().values().filter(|node| node.is_lost).count()
    }
}

#[test]
fn the_leader_waits_five_minutes_longer_if_more_than_a_third_and_ten_nodes_are_silent() {
    assert_eq!(Leader::of(9).lost_after(13, 0), 9);
    assert_eq!(Leader::of(30).lost_after(13, 20), 10);

    let mut world = Leader::of(29);
    assert_eq!(world.lost_after(311, 19), 0);
    assert_eq!(world.lost_after(2, 19), 10);
}

#[test]
fn an_operator_ends_the_wait_of_a_mass_silence_but_not_a_lease() {
    let confirm_off = |world: &mut Leader, number| {
        let confirm =
            record::ConfirmOff { node_id: node_id(number), epoch: 2, ..Default::default() };
        world.request(record::command::Kind::ConfirmOff(confirm));
        world.lost_after(0, 0)
    };
    let mut world = Leader::of(20);
    world.lost_after(11, 0);
    assert!(world.control.spared_nodes().is_empty());
    assert_eq!(confirm_off(&mut world, 20), 0, "its lease has not expired");

    world.lost_after(1, 0);
    assert_eq!(world.control.spared_nodes().len(), 20);
    assert_eq!(confirm_off(&mut world, 20), 1);

    world.lost_after(1, 1);
    assert_eq!(world.control.spared_nodes().len(), 18);
    assert_eq!(confirm_off(&mut world, 1), 1, "that one is back");
}

#[test]
fn a_node_that_is_being_removed_is_not_awaited_in_a_mass_silence() {
    let mut world = Leader::of(20);
    let member = record::Member { node_id: node_id(20), worker: true, ..Default::default() };
    world.request(record::command::Kind::SetMember(record::SetMember { member: Some(member) }));
    let remove = record::RemoveNode { node_id: node_id(20), cut_off: true, ..Default::default() };
    world.request(record::command::Kind::RemoveNode(remove));

    assert_eq!(world.lost_after(11, 0), 0, "its lease has not expired");
    assert_eq!(world.lost_after(2, 0), 1);
}

#[test]
fn the_last_nodes_of_a_mass_silence_get_another_lease() {
    let mut world = Leader::of(20);
    assert_eq!(world.lost_after(60, 0), 0);
    assert_eq!(world.lost_after(8, 15), 0);
    assert_eq!(world.lost_after(4, 18), 2);
}

#[test]
fn a_node_is_lost_when_its_lease_and_a_margin_have_passed() {
    let mut world = Leader::new(None);
    world.hello(1, LEASE_MS);
    world.advance(5_000);
    world.heartbeat(1);
    world.confirm(true);
    assert_eq!(world.acks(), [(1, 1)]);
    world.advance(1_000);
    world.heartbeat(2);
    world.confirm(false);
    world.advance(LEASE_MS + LEASE_MARGIN_MS - 1_500);
    assert!(!world.is_lost());
    world.advance(1_000);
    assert!(world.is_lost(), "what was not acknowledged does not count");
    world.heartbeat(3);
    world.confirm(true);
    assert!(world.acks().is_empty(), "it has to send a hello first");
    world.hello(2, LEASE_MS);
    assert!(!world.is_lost(), "it is back");
}

#[test]
fn a_hello_from_before_the_loss_of_its_node_does_not_register_it() {
    let mut world = Leader::new(None);
    world.hello(1, LEASE_MS);
    world.advance(LEASE_MS + LEASE_MARGIN_MS - 500);
    world.drops = 1;
    world.hello(2, LEASE_MS);
    world.advance(500);
    world.sent.clear();
    let (_, registration) = world.dropped.pop().expect("it is on its way");
    world.deliver(registration);
    assert!(world.is_lost(), "that was decided before");
    let welcome = |kind: &to_worker::Kind| matches!(kind, to_worker::Kind::Welcome(_));
    assert!(!world.sent.iter().any(welcome), "its tasks are started elsewhere");
    world.hello(3, LEASE_MS);
    assert!(world.sent.iter().any(welcome));
}

#[test]
fn new_and_paused_leaders_wait_for_a_full_lease() {
    let mut world = Leader::new(None);
    world.hello(1, LEASE_MS);
    world.advance(LEASE_MS);
    world.elect(2);
    world.advance(LEASE_MS + LEASE_MARGIN_MS - 1_000);
    assert!(!world.is_lost(), "an earlier leader may have acknowledged something until then");
    world.now_ms += 100_000;
    world.handle(control::Event::Timer);
    world.advance(LEASE_MS + LEASE_MARGIN_MS - 1_000);
    assert!(!world.is_lost(), "it was suspended, perhaps with the node");
    world.advance(2_000);
    assert!(world.is_lost());
}

#[test]
fn the_oldest_heartbeat_is_known_while_a_lease_can_expire() {
    let mut world = Leader::new(None);
    assert_eq!(world.control.oldest_heartbeat_ms(), None, "there is no node");
    world.hello(1, LEASE_MS);
    assert_eq!(world.control.oldest_heartbeat_ms(), Some(1_000), "its hello");
    world.advance(5_000);
    world.heartbeat(1);
    assert_eq!(world.control.oldest_heartbeat_ms(), Some(1_000), "nobody has confirmed it");
    world.advance(500);
    world.confirm(true);
    assert_eq!(world.control.oldest_heartbeat_ms(), Some(6_000), "when it arrived");
    world.advance(2_000);
    world.elect(2);
    assert_eq!(world.control.oldest_heartbeat_ms(), Some(world.now_ms), "a leader starts over");
    world.advance(LEASE_MS + LEASE_MARGIN_MS + 500);
    assert!(world.is_lost());
    assert_eq!(world.control.oldest_heartbeat_ms(), None, "it has no lease any more");
    world.handle(control::Event::Leadership(None));
    assert_eq!(world.control.oldest_heartbeat_ms(), None, "it does not lead");
}

impl Leader {
    /// A leader of long standing whose cluster was just recovered, with a node that has this lease.
    fn recovered(longest_ms: u64) -> Leader {
        let mut world = Leader::new(None);
        world.advance(100_000);
        world.request(register(longest_ms));
        world.request(recover());
        world
    }

    fn request(&mut self, command: record::command::Kind) {
        self.handle(control::Event::Request { id: 1, command });
    }
}

fn register(lease_ms: u64) -> record::command::Kind {
    record::command::Kind::RegisterNode(record::RegisterNode {
        node_id: NODE.to_vec(),
        capacity: Some(model::Resources { cpu_milli: 1000, memory_bytes: 0 }.into()),
        supervisor_id: vec![5; 16],
        lease_ms,
        ..Default::default()
    })
}

fn recover() -> record::command::Kind {
    record::command::Kind::Recover(record::Recover {
        incarnation: 2,
        how: "restore".to_owned(),
        ..Default::default()
    })
}

#[test]
fn a_recovery_ends_after_the_longest_lease_and_a_margin() {
    for (longest_ms, waits_ms) in [(0, LEASE_MS), (2_000, LEASE_MS), (30_000, 30_000)] {
        let mut world = Leader::recovered(longest_ms);
        assert!(world.state().is_recovering());
        world.advance(waits_ms + LEASE_MARGIN_MS - 500);
        assert!(world.state().is_recovering(), "{longest_ms} ms");
        world.advance(500);
        assert!(!world.state().is_recovering(), "{longest_ms} ms");
    }
}

#[test]
fn new_and_paused_leaders_wait_again_for_the_end_of_a_recovery() {
    let mut world = Leader::recovered(LEASE_MS);
    world.advance(LEASE_MS);
    world.elect(2);
    world.advance(LEASE_MS + LEASE_MARGIN_MS - 1_000);
    assert!(world.state().is_recovering(), "this leader knows nothing of the one before");
    world.now_ms += 100_000;
    world.handle(control::Event::Timer);
    world.advance(LEASE_MS + LEASE_MARGIN_MS - 1_000);
    assert!(world.state().is_recovering(), "a node may have been paused with it");
    world.advance(1_000);
    assert!(!world.state().is_recovering());
}

#[test]
fn nothing_is_planned_in_a_recovery() {
    let mut world = Leader::recovered(0);
    world.hello(1, LEASE_MS);
    let mut task = model::TaskSpec::new(vec!["true".to_owned()]);
    task.resources.cpu_milli = 1000;
    let job = model::JobSpec { tasks: vec![task], ..Default::default() };
    let submit = record::SubmitJob { job: proto::encode_job(&job), ..Default::default() };
    world.request(record::command::Kind::SubmitJob(submit));
    world.advance(LEASE_MS);
    world.hello(2, LEASE_MS);
    assert_eq!(world.plans, 0, "the node is there, and something waits");
    world.advance(LEASE_MARGIN_MS);
    assert_eq!(world.plans, 1);
}

#[test]
fn a_lost_end_of_a_recovery_is_proposed_again() {
    let mut world = Leader::recovered(0);
    world.drops = 1;
    world.advance(LEASE_MS + LEASE_MARGIN_MS);
    assert!(world.state().is_recovering());
    let (number, _) = world.dropped.pop().expect("it was proposed");
    world.handle(control::Event::ProposeFailed { number, retry: false });
    world.advance(2_000);
    assert!(!world.state().is_recovering());
}

/// A worker part with a supervisor and an open session.
struct Node {
    worker: Worker,
    now_ms: u64,
    lease_updates: Vec<Lease>,
    sent: Vec<to_control::Kind>,
    has_left: bool,
}

impl Node {
    fn new() -> Node {
        let config = worker::Config {
            node: NodeId::from_bytes(&NODE).expect("16 bytes"),
            name: "n".into(),
            capacity: model::Resources::default(),
            counted: Counted::default(),
            tasks_max: None,
            labels: vec![],
            version: String::new(),
            life: 0,
            children_env: Vec::new(),
            host: String::new(),
            gpus: Default::default(),
        };
        let (lease_updates, sent) = (Vec::new(), Vec::new());
        let worker = Worker::new(config);
        let mut node = Node { worker, now_ms: 1_000, lease_updates, sent, has_left: false };
        let hello = supervisor::Hello { supervisor_id: vec![5; 16], ..Default::default() };
        node.handle(worker::Event::SupervisorUp { hello, recovered: vec![] });
        node.handle(worker::Event::SessionOpened);
        node
    }

    /// One that is registered with a lease in term 3.
    fn leased() -> Node {
        let mut node = Node::new();
        node.receive(to_worker::Kind::RequestHello(RequestHello {
            lease_ms: LEASE_MS,
            number_above: 0,
        }));
        let update = node.lease_updates.pop().expect("the supervisor gets the lease");
        node.echo(update);
        node.welcome(2, 3);
        node.lease_updates.clear();
        node.sent.clear();
        node
    }

    fn handle(&mut self, event: worker::Event) {
        let now = Now { unix_ms: 0, steady_ms: self.now_ms };
        for effect in self.worker.handle(now, event) {
            match effect {
                worker::Effect::ToSupervisor(message) => {
                    if let Some(to_supervisor::Kind::Lease(lease)) = message.kind {
                        self.lease_updates.push(lease);
                    }
                }
                worker::Effect::ToControl(message) => self.sent.extend(message.kind),
                worker::Effect::LeaveSession => self.has_left = true,
                worker::Effect::NotAdmitted(reason) => panic!("{reason:?}"),
                worker::Effect::UseImage { .. } => panic!("no task has an image"),
                worker::Effect::Timer(_) => {}
            }
        }
    }

    fn receive(&mut self, kind: to_worker::Kind) {
        self.handle(worker::Event::FromControl(ToWorker { kind: Some(kind) }));
    }

    fn echo(&mut self, lease: Lease) {
        let kind = Some(from_supervisor::Kind::Lease(lease));
        self.handle(worker::Event::FromSupervisor(FromSupervisor { kind }));
    }

    fn welcome(&mut self, hello_number: u64, term: u64) {
        let supervisor_id = vec![5; 16];
        let lease_ms = LEASE_MS;
        let welcome =
            Welcome { epoch: 1, supervisor_id, hello_number, term, lease_ms, ..Default::default() };
        self.receive(to_worker::Kind::Welcome(welcome));
    }

    fn at(&mut self, now_ms: u64) {
        self.now_ms = now_ms;
        self.handle(worker::Event::Timer);
    }

    fn heartbeats(&mut self) -> Vec<u64> {
        let heartbeat = |kind| match kind {
            to_control::Kind::Heartbeat(Heartbeat { number }) => Some(number),
            _ => None,
        };
        std::mem::take(&mut self.sent).into_iter().filter_map(heartbeat).collect()
    }
}

fn ack(number: u64, term: u64) -> to_worker::Kind {
    to_worker::Kind::LeaseAck(LeaseAck { number, term, idle_heartbeat_ms: 0 })
}

#[test]
fn a_lease_is_claimed_after_the_supervisor_has_confirmed_it() {
    let mut node = Node::new();
    let claims = |node: &Node| -> Vec<u64> {
        let claim = |kind: &to_control::Kind| match kind {
            to_control::Kind::Hello(hello) => Some(hello.lease_ms),
            _ => None,
        };
        node.sent.iter().filter_map(claim).collect()
    };
    assert_eq!(claims(&node), [0]);
    node.receive(to_worker::Kind::RequestHello(RequestHello {
        lease_ms: LEASE_MS,
        number_above: 0,
    }));
    assert_eq!(claims(&node), [0], "the supervisor has not answered");
    let lease_updates = node.lease_updates.pop().expect("it is told");
    assert_eq!((lease_updates.lease_ms, lease_updates.deadline_ms), (LEASE_MS, 1_000 + LEASE_MS));
    node.echo(lease_updates);
    assert_eq!(claims(&node), [0, LEASE_MS]);
}

#[test]
fn a_deadline_counts_from_sending_the_heartbeat_and_never_decreases() {
    let mut node = Node::leased();
    node.at(3_000);
    node.at(5_000);
    assert_eq!(node.heartbeats(), [1, 2]);
    node.now_ms = 5_500;
    node.receive(ack(2, 3));
    assert_eq!(
        node.lease_updates.pop().map(|lease_updates| lease_updates.deadline_ms),
        Some(5_000 + LEASE_MS)
    );
    node.receive(ack(1, 3));
    node.receive(ack(9, 3));
    assert_eq!(node.lease_updates, [], "one is older, one was never sent");
}

#[test]
fn messages_of_a_deposed_leader_are_ignored() {
    let mut node = Node::leased();
    node.at(3_000);
    node.receive(ack(1, 2));
    assert_eq!(node.lease_updates, []);
    node.receive(ack(1, 4));
    assert_eq!(
        node.lease_updates.pop().map(|lease_updates| lease_updates.term),
        Some(4),
        "the supervisor remembers the term for later daemons"
    );
}

#[test]
fn a_session_without_answers_of_a_leader_is_left() {
    let mut node = Node::leased();
    node.at(1_000 + LEASE_MS / 2 - 1);
    assert!(!node.has_left);
    node.at(1_000 + LEASE_MS / 2);
    assert!(node.has_left);
    node.sent.clear();
    node.at(1_000 + LEASE_MS);
    assert!(node.sent.is_empty(), "nothing is sent without a session");
    node.handle(worker::Event::SessionOpened);
    assert!(matches!(node.sent[..], [to_control::Kind::Hello(_)]));
}

#[test]
fn only_the_leader_of_a_large_cluster_sets_a_pace() {
    for (nodes, expected_ms) in [(500, 0..1), (1_000, 3_200..LEASE_MS / 3)] {
        let mut world = Leader::of(nodes);
        world.heartbeat(1);
        world.confirm(true);
        let Some(to_worker::Kind::LeaseAck(ack)) = world.sent.pop() else { panic!() };
        assert!(expected_ms.contains(&ack.idle_heartbeat_ms), "{ack:?}");
    }
}

/// When plans are made for waiting work, while 40 more nodes register each second until 11.5 s.
fn plans_during_a_wave(nodes: u64) -> Vec<u64> {
    let mut world = Leader::of(nodes);
    let mut task = model::TaskSpec::new(vec!["true".to_owned()]);
    task.resources.cpu_milli = 2000;
    let job = proto::encode_job(&model::JobSpec { tasks: vec![task], ..Default::default() });
    world
        .request(record::command::Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));

    let mut plans = Vec::new();
    for half in 0..24 {
        if half < 22 {
            (1..=20).for_each(|number| world.connect(nodes + half * 20 + number));
        }
        world.advance(500);
        let begun = std::mem::take(&mut world.plans);
        if begun > 0 {
            plans.push(world.now_ms);
            world.handle(control::Event::Planned(Default::default()));
        }
    }
    plans
}

#[test]
fn new_work_waits_for_a_wave_of_registrations_but_not_for_ever() {
    assert_eq!(plans_during_a_wave(600), [10_000, 12_500]);
    assert!(plans_during_a_wave(20).len() >= 22, "a small cluster does not wait");
}

impl Node {
    /// One whose first heartbeat, at 3 s, was answered with this pace.
    fn paced(idle_heartbeat_ms: u64) -> Node {
        let mut node = Node::leased();
        node.at(3_000);
        node.receive(to_worker::Kind::LeaseAck(LeaseAck { number: 1, term: 3, idle_heartbeat_ms }));
        node.sent.clear();
        node
    }

    /// Lets time pass until the condition holds, and returns how long that took.
    fn ms_until(&mut self, condition: impl Fn(&mut Node) -> bool) -> u64 {
        let begun_ms = self.now_ms;
        while !condition(self) && self.now_ms < begun_ms + LEASE_MS {
            self.at(self.now_ms + 1);
        }
        self.now_ms - begun_ms
    }
}

#[test]
fn an_idle_node_follows_the_pace_within_limits_and_waits_equally_long_for_answers() {
    for (pace_ms, interval_ms) in [(0, 1_666), (2_500, 2_500), (u64::MAX, 3_332)] {
        let mut node = Node::paced(pace_ms);
        assert_eq!(node.ms_until(|node| !node.heartbeats().is_empty()), interval_ms);
        assert_eq!(node.ms_until(|node| node.has_left), 3_334);
    }
}

#[test]
fn a_node_that_gets_work_returns_to_the_usual_pace_at_once() {
    let mut node = Node::paced(3_000);
    node.at(5_000);
    assert!(node.heartbeats().is_empty());

    let assignment = Assignment { seq: 1, items: vec![Default::default()], ..Default::default() };
    node.receive(to_worker::Kind::Assign(Assign { epoch: 1, assignments: vec![assignment] }));
    assert_eq!(node.heartbeats(), [2]);
    assert_eq!(node.ms_until(|node| !node.heartbeats().is_empty()), LEASE_MS / 6);
}
