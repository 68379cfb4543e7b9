//! Tests of a drained node, one event at a time: what is planned, withdrawn and stopped.

use bytes::Bytes;
use model::{Attempt, ClusterId, Element, JobSpec, NodeId, RunId, TaskSpec, level};
use proto::job::StopCause;
use proto::record::{self, command::Kind};
use proto::session::{Hello, ToControl, to_control, to_worker};
use reactor::control::{Config, Control, Effect, Event, LeaderId, SessionId};
use reactor::{Now, placement};
use state_machine::{Answer, State};

const LEADER: LeaderId = (1, 1);
const NODE: [u8; 16] = [1; 16];

/// A control part that leads, on a journal that commits immediately.
struct World {
    control: Control,
    index: u64,
    now_ms: u64,
    answers: Vec<Answer>,
    sent: Vec<to_worker::Kind>,
    /// How many plans were requested.
    plans: usize,
}

impl World {
    /// With a node that has one CPU.
    fn new() -> World {
        let control = Control::new(Config {
            create_cluster: ClusterId::from_bytes(&[7; 16]),
            lease_ms: 10_000,
            sole_voter: NodeId::from_bytes(&NODE),
            level: level::HIGHEST,
        });
        let (answers, sent) = (vec![], vec![]);
        let mut world = World { control, index: 0, now_ms: 1_000, answers, sent, plans: 0 };
        world.handle(Event::Leadership(Some(LEADER)));
        world.deliver(Bytes::new());
        world.hello(1, 1, &[], 0);
        world
    }

    fn handle(&mut self, event: Event) {
        let now = Now { unix_ms: 1_700_000_000_000 + self.now_ms, steady_ms: self.now_ms };
        for effect in self.control.handle(now, event) {
            match effect {
                Effect::Propose { record, .. } => self.deliver(record),
                Effect::Answer { answer, .. } => self.answers.extend(answer),
                Effect::Send { message, .. } => self.sent.extend(message.kind),
                Effect::Plan { state, placement_input } => {
                    self.plans += 1;
                    let places = placement::plan(&state, &placement_input);
                    self.handle(Event::Planned(places));
                }
                _ => {}
            }
        }
    }

    fn deliver(&mut self, record: Bytes) {
        self.index += 1;
        self.handle(Event::Delivered { index: self.index, leader: LEADER, record });
    }

    fn request(&mut self, command: Kind) -> Answer {
        self.handle(Event::Request { id: 1, command });
        self.answers.pop().expect("it is answered")
    }

    fn submit(&mut self, elements: u32) {
        let mut task = TaskSpec::new(vec!["true".into()]);
        task.resources.cpu_milli = 1_000;
        let (first, last) = (0, elements - 1);
        task.array = Some(model::ArraySpec { first, last, step: 1, parallel_max: 0 });
        let spec = JobSpec { tasks: vec![task], ..JobSpec::default() };
        let job = proto::encode_job(&spec);
        self.request(Kind::SubmitJob(record::SubmitJob { job, ..Default::default() }));
    }

    fn hello(&mut self, session: SessionId, number: u64, held: &[Attempt], seen_seq: u64) {
        let hello = Hello {
            node_id: NODE.to_vec(),
            capacity: Some(model::Resources { cpu_milli: 1_000, memory_bytes: 0 }.into()),
            supervisor_id: vec![5; 16],
            held: held.iter().map(|attempt| (*attempt).into()).collect(),
            seen_epoch: 1,
            seen_seq,
            number,
            ..Hello::default()
        };
        let message = ToControl { kind: Some(to_control::Kind::Hello(hello)) };
        self.handle(Event::Message { session, message });
    }

    fn drain(&mut self, wait_ms: Option<u64>) {
        let node_id = NODE.to_vec();
        let drain = record::DrainNode { node_id, wait_ms, ..Default::default() };
        assert_eq!(self.request(Kind::DrainNode(drain)), Answer::Draining);
    }

    /// Takes the assignments, withdrawals and stops that were sent to the node.
    fn received(&mut self) -> Vec<String> {
        let word = |kind: &to_worker::Kind| match kind {
            to_worker::Kind::Assign(_) => Some("assign".to_owned()),
            to_worker::Kind::Withdraw(back) => Some(format!("withdraw {}", back.attempts.len())),
            to_worker::Kind::Stop(stop) => {
                Some(format!("{:?} {}", stop.cause(), stop.attempts.len()))
            }
            _ => None,
        };
        std::mem::take(&mut self.sent).iter().filter_map(word).collect()
    }

    fn state(&self) -> &State {
        self.control.state()
    }

    fn waiting(&self) -> u64 {
        self.state().run(RunId(1)).map_or(0, |run| run.tasks[0].waiting())
    }
}

fn node() -> NodeId {
    NodeId::from_bytes(&NODE).expect("16 bytes")
}

fn attempt(index: u32) -> Attempt {
    Attempt { element: Element { run: RunId(1), task: 0, index }, number: 1 }
}

#[test]
fn nothing_is_planned_for_a_drained_node() {
    let mut world = World::new();
    world.drain(None);
    let before = world.plans;
    world.submit(2);
    assert_eq!((world.waiting(), world.plans), (2, before), "a plan could not place anything");
    let node_id = NODE.to_vec();
    let resume = record::ResumeNode { node_id, ..Default::default() };
    assert_eq!(world.request(Kind::ResumeNode(resume)), Answer::Resumed { was_drained: true });
    assert_eq!(world.waiting(), 1, "it takes work again");
}

#[test]
fn a_plan_from_before_the_drain_places_nothing() {
    let mut world = World::new();
    world.submit(1);
    world.drain(None);
    world.submit(1);
    let ordinals = vec![record::Range { first: 0, last: 0 }];
    let picks = vec![record::Pick { run: 2, task: 0, ordinals, prefetched: false, borrows: false }];
    let place = record::Place { node_id: NODE.to_vec(), epoch: 1, picks };
    assert_eq!(world.request(Kind::Place(place)), Answer::Placed { count: 0 });
}

#[test]
fn the_leader_advances_the_time_until_running_tasks_are_stopped() {
    let mut world = World::new();
    world.submit(1);
    world.drain(Some(5_000));
    assert_eq!(world.received(), ["assign", "withdraw 1"]);
    world.now_ms += 4_999;
    world.handle(Event::Timer);
    assert_eq!(world.received(), Vec::<String>::new());
    world.now_ms += 1;
    world.handle(Event::Timer);
    assert_eq!(world.received(), [format!("{:?} 1", StopCause::Drain)]);
}

#[test]
fn withdrawals_and_stops_are_repeated_when_a_node_returns() {
    let mut world = World::new();
    world.submit(1);
    world.drain(Some(5_000));
    world.received();
    world.hello(2, 2, &[attempt(0)], 1);
    assert_eq!(world.received(), ["withdraw 1"]);
    world.now_ms += 5_000;
    world.handle(Event::Timer);
    world.received();
    world.hello(3, 3, &[attempt(0)], 1);
    assert_eq!(world.received(), [format!("{:?} 1", StopCause::Drain)]);
}

#[test]
fn attempts_on_a_removed_node_are_stopped_when_it_returns() {
    let mut world = World::new();
    world.submit(1);
    let remove =
        record::RemoveNode { node_id: NODE.to_vec(), force: true, hello: 1, ..Default::default() };
    assert_eq!(world.request(Kind::RemoveNode(remove)), Answer::NodeRemoved { returned: 1 });
    world.received();
    let drain = record::DrainNode { node_id: NODE.to_vec(), ..Default::default() };
    let unknown = state_machine::Refusal::UnknownNode { node: node() };
    assert_eq!(world.request(Kind::DrainNode(drain)), Answer::Refused(unknown));
    // Messages of the old session are ignored until the node sends another hello.
    assert_eq!(world.waiting(), 1);
    world.hello(2, 2, &[attempt(0)], 1);
    let received = world.received();
    assert_eq!(received[0], format!("{:?} 1", StopCause::Cancel));
    assert_eq!(world.state().node(node()).map(|node| node.epoch), Some(2));
}
