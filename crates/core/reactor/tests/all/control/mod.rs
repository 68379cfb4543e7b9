//! Tests of the control part, one event at a time, with the journal and the workers acting in an
//! unfortunate order.

use bytes::Bytes;
use model::{ClusterId, JobSpec, NodeId, RunId, TaskSpec, level};
use proto::job::AttemptEnd;
use proto::record::{self, command::Kind};
use proto::session::{Hello, ToControl, ToWorker, to_control, to_worker};
use reactor::Now;
use reactor::control::{Config, Control, Effect, Event, LeaderId, SessionId, Unavailable};
use reactor::placement::Plan;
use state_machine::{Answer, State};

mod admission;
mod clocks;
mod condition;
mod graphs;
mod images;
mod ticks;
mod versions;

const LEADER: LeaderId = (1, 1);
const LEASE_MS: u64 = 10_000;

/// A control part on a journal whose every step is up to the test.
struct World {
    control: Control,
    now: Now,
    index: u64,
    proposed: Vec<(u64, Bytes)>,
    /// For each proposal, the number of commands it claims and the number it has.
    commands: Vec<(usize, usize)>,
    answers: Vec<(u64, Result<Answer, Unavailable>)>,
    sent: Vec<(SessionId, ToWorker)>,
    timers_ms: Vec<u64>,
    /// How many plans were requested.
    plans: usize,
    connections: reactor::control::Connections,
}

impl World {
    fn new() -> World {
        let control = Control::new(Config {
            create_cluster: ClusterId::from_bytes(&[7; 16]),
            lease_ms: LEASE_MS,
            sole_voter: NodeId::from_bytes(&[1; 16]),
            level: level::HIGHEST,
        });
        World {
            control,
            now: Now::default(),
            index: 0,
            proposed: vec![],
            commands: vec![],
            answers: vec![],
            sent: vec![],
            timers_ms: vec![],
            plans: 0,
            connections: Default::default(),
        }
    }

    /// A control part that leads an empty cluster.
    fn founded() -> World {
        let mut world = World::new();
        world.handle(Event::Leadership(Some(LEADER)));
        world.deliver(LEADER, Bytes::new());
        world.commit();
        world
    }

    /// The same with a node that has room for one task.
    fn with_node() -> World {
        let mut world = World::founded();
        world.hello(1, 1);
        world.commit();
        world
    }

    fn handle(&mut self, event: Event) {
        for effect in self.control.handle(self.now, event) {
            match effect {
                Effect::Propose { number, record, commands, .. } => {
                    let batch = state_machine::decode(1, &record).expect("a batch is a record");
                    self.commands.push((commands, batch.commands.len()));
                    self.proposed.push((number, record));
                }
                Effect::Answer { id, answer } => self.answers.push((id, answer)),
                Effect::Send { session, message } => self.sent.push((session, message)),
                Effect::Timer(at_ms) => self.timers_ms.push(at_ms),
                Effect::Plan { .. } => self.plans += 1,
                Effect::Connections(connections) => self.connections = connections,
                _ => {}
            }
        }
    }

    fn deliver(&mut self, leader: LeaderId, record: Bytes) {
        self.index += 1;
        self.handle(Event::Delivered { index: self.index, leader, record });
    }

    /// Delivers proposals until there are none.
    fn commit(&mut self) {
        while let Some((_, record)) = self.proposed.pop() {
            self.deliver(LEADER, record);
        }
    }

    fn fail(&mut self) {
        let (number, _) = self.proposed.pop().expect("something is proposed");
        self.handle(Event::ProposeFailed { number, retry: false });
    }

    fn submit(&mut self, id: u64) {
        self.submit_task(id, TaskSpec::new(vec!["true".into()]));
    }

    fn submit_task(&mut self, id: u64, task: TaskSpec) {
        let tasks = vec![task];
        let spec = JobSpec { namespace: "default".into(), tasks, ..JobSpec::default() };
        let job = proto::encode_job(&spec);
        let command = Kind::SubmitJob(record::SubmitJob { job, ..Default::default() });
        self.handle(Event::Request { id, command });
    }

    /// Sends a hello. The number of the supervisor is also that of the hello.
    fn hello(&mut self, session: SessionId, supervisor: u8) {
        self.hello_with(session, supervisor, vec![]);
    }

    fn hello_with(&mut self, session: SessionId, supervisor: u8, recovered: Vec<AttemptEnd>) {
        let hello = Hello {
            node_id: vec![1; 16],
            capacity: Some(model::Resources { cpu_milli: 1000, memory_bytes: 0 }.into()),
            supervisor_id: vec![supervisor; 16],
            recovered,
            number: supervisor.into(),
            ..Hello::default()
        };
        self.say(session, to_control::Kind::Hello(hello));
    }

    /// Places the first element of run 1 on the node.
    fn place(&mut self) {
        self.plan();
        self.commit();
        assert_eq!(self.state().run(RunId(1)).map(|run| run.tasks[0].live.len()), Some(1));
    }

    /// Only proposes the same.
    fn plan(&mut self) {
        let ordinals = vec![record::Range { first: 0, last: 0 }];
        let picks =
            vec![record::Pick { run: 1, task: 0, ordinals, prefetched: false, borrows: false }];
        let place = record::Place { node_id: vec![1; 16], epoch: 1, picks };
        let places = vec![place];
        self.handle(Event::Planned(Plan { places, ..Plan::default() }));
    }

    fn say(&mut self, session: SessionId, kind: to_control::Kind) {
        self.handle(Event::Message { session, message: ToControl { kind: Some(kind) } });
    }

    fn state(&self) -> &State {
        self.control.state()
    }

    fn epoch(&self) -> u64 {
        let node = NodeId::from_bytes(&[1; 16]).expect("16 bytes");
        self.state().node(node).map_or(0, |node| node.epoch)
    }

    fn welcomes(&self) -> usize {
        let welcome =
            |message: &ToWorker| matches!(message.kind, Some(to_worker::Kind::Welcome(_)));
        self.sent.iter().filter(|(_, message)| welcome(message)).count()
    }
}

#[test]
fn the_first_entry_of_a_leader_may_arrive_before_its_election_is_known() {
    let mut world = World::new();
    world.deliver(LEADER, Bytes::new());
    world.handle(Event::Leadership(Some(LEADER)));
    world.commit();
    assert!(world.state().cluster().is_some(), "no further entry is needed");
}

#[test]
fn a_proposal_says_how_many_commands_it_has() {
    let mut world = World::founded();
    world.commands.clear();
    (1..=3).for_each(|id| world.submit(id));
    world.commit();
    assert_eq!(world.commands, [(1, 1), (2, 2)], "the second is what came meanwhile");
    world.submit(4);
    let (number, _) = world.proposed.pop().expect("something is proposed");
    world.handle(Event::ProposeFailed { number, retry: true });
    assert_eq!(world.commands[2..], [(1, 1), (1, 1)]);
}

#[test]
fn creating_the_cluster_is_retried() {
    let mut world = World::new();
    world.handle(Event::Leadership(Some(LEADER)));
    world.deliver(LEADER, Bytes::new());
    world.hello(1, 1);
    world.fail();
    world.submit(5);
    world.commit();
    assert!(
        matches!(world.answers[..], [(5, Ok(Answer::Submitted { .. }))]),
        "{:?}",
        world.answers
    );
    assert_eq!(world.welcomes(), 1);
}

#[test]
fn a_registration_in_a_refused_batch_is_retried() {
    let mut world = World::new();
    world.handle(Event::Leadership(Some(LEADER)));
    world.deliver(LEADER, Bytes::new());
    let (number, founding) = world.proposed.pop().expect("it founds the cluster");
    world.hello(1, 1);
    world.handle(Event::ProposeFailed { number, retry: false });
    let (_, made_before) = world.proposed.pop().expect("it tries again");
    // The cluster was created after all, so the next batch is from before the incarnation.
    world.deliver(LEADER, founding);
    world.deliver(LEADER, made_before);
    world.commit();
    assert_eq!(world.welcomes(), 1);
}

#[test]
fn recovered_ends_stay_in_order_with_their_registration() {
    let mut world = World::founded();
    world.hello(1, 1);
    world.submit(1);
    world.commit();
    world.place();
    // One batch is in flight, and the next one is full except for the report of the recovered end.
    (2..4098).for_each(|id| world.submit(id));
    let exited = proto::job::Outcome {
        ending: Some(proto::job::outcome::Ending::Exited(0)),
        ..Default::default()
    };
    let attempt = proto::job::Attempt { run: 1, task: 0, index: 0, number: 1 };
    let end = AttemptEnd { attempt: Some(attempt), outcome: Some(exited) };
    world.hello_with(2, 2, vec![end]);
    let (_, record) = world.proposed.pop().expect("one is in flight");
    world.deliver(LEADER, record);
    world.fail();
    world.commit();
    assert_eq!(world.epoch(), 2);
    assert!(world.state().run(RunId(1)).is_none(), "it succeeded and is not run again");
}

#[test]
fn commands_in_flight_during_a_change_of_leader_may_be_committed() {
    let mut world = World::founded();
    world.submit(1);
    world.submit(2);
    world.handle(Event::Leadership(None));
    assert_eq!(
        world.answers,
        [(1, Err(Unavailable::OutcomeUnknown)), (2, Err(Unavailable::NotLeader))]
    );
    world.commit();
    assert!(world.state().run(RunId(1)).is_some(), "its entry was committed after all");
}

#[test]
fn the_next_leader_assigns_what_was_in_flight_after_registering_the_node() {
    let mut world = World::founded();
    world.hello(1, 1);
    world.submit(1);
    world.commit();
    world.plan();
    world.sent.clear();
    world.handle(Event::Leadership(None));
    world.commit();
    assert!(world.sent.is_empty(), "this node does not lead: {:?}", world.sent);
    let again = (2, 1);
    world.handle(Event::Leadership(Some(again)));
    world.deliver(again, Bytes::new());
    assert!(world.sent.is_empty(), "the node is not registered again: {:?}", world.sent);
    let (_, registration) = world.proposed.pop().expect("it is registered by its last hello");
    world.deliver(again, registration);
    let kinds: Vec<_> = world.sent.iter().map(|(_, message)| &message.kind).collect();
    let [Some(to_worker::Kind::Welcome(_)), Some(to_worker::Kind::Assign(_))] = kinds[..] else {
        panic!("{kinds:?}");
    };
}

#[test]
fn a_snapshot_that_includes_the_batch_in_flight_does_not_block_the_leader() {
    let mut world = World::with_node();
    world.submit(1);
    let (_, record) = world.proposed.pop().expect("it is in flight");
    let index = world.index + 1;
    let mut state = world.state().clone();
    let batch = state_machine::decode(index, &record).expect("a batch is a record");
    state.apply(index, LEADER, &batch);
    world.index = index;
    world.handle(Event::Restored { index, leader: LEADER, state });
    assert_eq!(world.answers, [(1, Err(Unavailable::OutcomeUnknown))]);
    world.submit(2);
    world.commit();
    assert!(matches!(world.answers[1..], [(2, Ok(_))]), "{:?}", world.answers);
    assert!(world.state().run(RunId(2)).is_some(), "both were committed");
    assert_eq!(world.welcomes(), 2, "the node has to be registered again");
}

#[test]
fn a_late_hello_of_a_dead_supervisor_is_ignored() {
    let mut world = World::founded();
    world.hello(3, 2);
    world.commit();
    assert_eq!(world.epoch(), 1);
    // Duplicated or reordered within its session, and from an earlier session.
    for (session, supervisor) in [(3, 2), (3, 1), (2, 1)] {
        world.hello(session, supervisor);
        world.commit();
        assert_eq!(world.epoch(), 1, "session {session}, supervisor {supervisor}");
    }
    // Messages of the older session are ignored even after the later one is closed.
    world.handle(Event::SessionClosed(3));
    world.hello(2, 1);
    world.commit();
    assert_eq!(world.epoch(), 1);
    world.hello(4, 3);
    world.commit();
    assert_eq!(world.epoch(), 2);
}

#[test]
fn a_distant_deadline_is_awaited_in_short_steps() {
    let mut world = World::founded();
    let mut task = TaskSpec::new(vec!["true".into()]);
    task.total_timeout_ms = 3_600_000;
    world.submit_task(1, task);
    world.commit();
    assert_eq!(world.timers_ms, [10_000]);
    world.handle(Event::Timer);
    assert_eq!(
        world.timers_ms, [10_000; 2],
        "the deadline has not passed, so another timer is set"
    );
}

#[test]
fn requests_are_refused_at_once_while_another_node_leads() {
    let mut world = World::founded();
    let ask =
        |id| Event::Request { id, command: Kind::AdvanceTime(record::AdvanceTime::default()) };
    world.handle(Event::Leadership(None));
    world.handle(ask(7));
    assert_eq!(world.answers, [(7, Err(Unavailable::NotLeader))]);
    world.handle(Event::Leadership(Some((2, 1))));
    world.handle(ask(8));
    assert_eq!(world.answers.len(), 1, "a leader that is catching up keeps the request");
}

#[test]
fn the_next_plan_waits_until_the_last_one_is_applied() {
    let mut world = World::with_node();
    (1..3).for_each(|id| world.submit(id));
    world.commit();
    assert_eq!(world.plans, 1);
    let ordinals = vec![record::Range { first: 0, last: 0 }];
    let picks = vec![record::Pick { run: 1, task: 0, ordinals, prefetched: false, borrows: false }];
    // Only the first pick is valid. There are more than fit in one batch.
    let place = record::Place { node_id: vec![1; 16], epoch: 1, picks };
    let places = vec![place; 5_000];
    world.handle(Event::Planned(Plan { places, ..Plan::default() }));
    let (_, first) = world.proposed.pop().expect("a first batch is proposed");
    world.deliver(LEADER, first);
    assert_eq!((world.proposed.len(), world.plans), (1, 1), "a second is on its way");
    world.commit();
    assert_eq!(world.plans, 2);
}

/// The old plan used to be taken for the new one, and the new one was discarded. Waiting tasks were
/// stuck.
#[test]
fn a_plan_for_an_earlier_term_is_discarded_and_replaced() {
    let mut world = World::with_node();
    (1..3).for_each(|id| world.submit(id));
    world.commit();
    assert_eq!(world.plans, 1);
    let leader = (2, 1);
    world.handle(Event::Leadership(Some(leader)));
    world.deliver(leader, Bytes::new());
    while let Some((_, record)) = world.proposed.pop() {
        world.deliver(leader, record);
    }
    assert_eq!(world.plans, 1, "one is made at a time");
    world.plan();
    assert_eq!((world.proposed.len(), world.plans), (0, 2));
    world.plan();
    assert_eq!(world.proposed.len(), 1, "this one counts");
}

#[test]
fn a_new_leader_stamps_without_the_jumps_of_a_clock_that_was_right() {
    let mut world = World::founded();
    world.handle(Event::Leadership(None));
    world.deliver((2, 2), Bytes::new());
    // The clock was set while this node followed, by more than is corrected at once.
    world.now = Now { unix_ms: 3_600_000, steady_ms: 1_000 };
    world.handle(Event::Leadership(Some((3, 1))));
    // It is set again before the first entry of this leader is delivered.
    world.now = Now { unix_ms: 7_200_000, steady_ms: 1_000 };
    world.deliver((3, 1), Bytes::new());
    world.submit(1);
    let (_, record) = world.proposed.pop().unwrap();
    let header = state_machine::decode(0, &record).unwrap().header.unwrap();
    assert_eq!(header.time_ms, 1_000);
}

#[test]
fn a_clock_set_before_the_election_counts_while_the_journal_is_still_read() {
    let mut world = World::new();
    world.handle(Event::Leadership(None)); // The control part starts with a clock that is an hour behind.
    world.now = Now { unix_ms: 3_600_000, steady_ms: 1_000 };
    world.handle(Event::Leadership(Some((3, 1))));
    // The clock was checked at the election, so a later jump is not followed at once.
    world.now = Now { unix_ms: 7_200_000, steady_ms: 1_000 };
    world.deliver((2, 1), Bytes::new());
    world.deliver((3, 1), Bytes::new());
    let (_, record) = world.proposed.pop().expect("it founds the cluster");
    let header = state_machine::decode(0, &record).unwrap().header.unwrap();
    assert_eq!(header.time_ms, 3_600_000);
}

#[test]
fn a_run_is_placed_in_its_own_batch_if_a_node_has_room() {
    let mut world = World::with_node();
    world.sent.clear();
    world.submit(1);
    assert_eq!(world.commands.last(), Some(&(2, 2)), "the run, and where it goes");
    world.commit();
    assert_eq!(world.state().run(RunId(1)).map(|run| run.tasks[0].live.len()), Some(1));
    assert!(matches!(world.answers[..], [(1, Ok(Answer::Submitted { .. }))]));
    assert!(world.sent.iter().any(|(_, message)| {
        matches!(&message.kind, Some(proto::session::to_worker::Kind::Assign(_)))
    }));
    assert_eq!(world.plans, 0);

    // The node is full, so this run and all later ones wait for a plan.
    for id in 2..4 {
        world.submit(id);
        assert_eq!(world.commands.last(), Some(&(1, 1)));
        world.commit();
        assert_eq!(world.state().queue().len() as u64, id - 1);
    }
    assert!(world.plans > 0);
}

#[test]
fn a_run_in_a_lost_batch_can_be_placed_again() {
    let mut world = World::with_node();
    world.submit(1);
    world.fail();
    assert_eq!(world.answers.last(), Some(&(1, Err(Unavailable::OutcomeUnknown))));
    world.commit();
    world.submit(2);
    assert_eq!(world.commands.last(), Some(&(2, 2)));
    world.commit();
    assert_eq!(world.state().run(RunId(1)).map(|run| run.tasks[0].live.len()), Some(1));
}

#[test]
fn no_run_is_placed_in_its_own_batch_while_placement_is_paused() {
    for event in [Event::PausePlacement(true), Event::Close] {
        let mut world = World::with_node();
        world.handle(event);
        world.submit(1);
        assert_eq!(world.commands.last(), Some(&(1, 1)), "the run alone");
        world.commit();
        assert_eq!((world.state().queue().len(), world.plans), (1, 0));
    }
}
