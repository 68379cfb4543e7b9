//! Two machines that claim to be the same node. Each has the number of its supervisor as its session.

use model::{LEASE_MARGIN_MS, OnLost};
use proto::session::not_admitted::Reason;
use proto::session::{Heartbeat, Predecessors};

use super::*;

const ORIGINAL: u8 = 1;
const CLONE: u8 = 2;

impl World {
    /// A leader whose node has a lease, and runs a task on the original machine.
    fn with_original(on_lost: OnLost) -> World {
        let mut world = World::founded();
        world.handle(Event::SoleVoter(None));
        world.claim(ORIGINAL, 10, Predecessors::default());
        world.submit_task(1, TaskSpec { on_lost, ..TaskSpec::new(vec!["true".into()]) });
        world.commit();
        world.place();
        world.sent.clear();
        world
    }

    fn claim(&mut self, supervisor: u8, number: u64, predecessors: Predecessors) {
        self.claim_in(supervisor.into(), supervisor, number, predecessors);
    }

    fn claim_in(&mut self, session: u64, supervisor: u8, number: u64, predecessors: Predecessors) {
        let hello = Hello {
            node_id: vec![1; 16],
            capacity: Some(model::Resources { cpu_milli: 1000, memory_bytes: 0 }.into()),
            supervisor_id: vec![supervisor; 16],
            number,
            lease_ms: LEASE_MS,
            predecessors: Some(predecessors),
            ..Hello::default()
        };
        self.say(session, to_control::Kind::Hello(hello));
        self.commit();
    }

    fn let_lease_expire(&mut self) {
        for _ in 0..(LEASE_MS + LEASE_MARGIN_MS) / 500 {
            self.now.steady_ms += 500;
            self.handle(Event::Timer);
            self.commit();
        }
    }

    /// The last message in a session.
    fn answer(&self, session: impl Into<u64>) -> &to_worker::Kind {
        let session = session.into();
        let (_, last) = self.sent.iter().rfind(|(to, _)| *to == session).expect("it is answered");
        last.kind.as_ref().expect("a message has a kind")
    }

    fn refusal(&self, session: impl Into<u64>) -> Option<Reason> {
        match self.answer(session) {
            to_worker::Kind::NotAdmitted(refusal) => Some(refusal.reason()),
            _ => None,
        }
    }

    fn is_welcomed(&self, session: impl Into<u64>) -> bool {
        matches!(self.answer(session), to_worker::Kind::Welcome(_))
    }
}

#[test]
fn a_clone_is_turned_away_when_the_original_renews_its_lease() {
    let mut world = World::with_original(OnLost::Requeue);
    world.claim(CLONE, 20, Predecessors::default());
    assert_eq!((world.refusal(CLONE), world.epoch()), (Some(Reason::Lease), 1));

    world.now.steady_ms += 1;
    world.say(ORIGINAL.into(), to_control::Kind::Heartbeat(Heartbeat { number: 1 }));
    world.handle(Event::Confirmed { number: 1, is_leader: true });
    assert!(matches!(world.answer(ORIGINAL), to_worker::Kind::LeaseAck(_)));
    assert_eq!(world.refusal(CLONE), Some(Reason::InUse));
}

#[test]
fn a_new_supervisor_on_the_same_machine_does_not_wait() {
    let mut world = World::with_original(OnLost::Wait);
    world.claim(3, 11, Predecessors { proved: vec![vec![ORIGINAL; 16]], presumed: Vec::new() });
    assert!(world.is_welcomed(3_u8));
}

#[test]
fn the_machines_take_turns_after_each_lease_whatever_the_numbers_of_their_hellos() {
    let mut world = World::with_original(OnLost::Requeue);
    world.claim(CLONE, 20, Predecessors::default());
    world.let_lease_expire();
    assert!(matches!(world.answer(CLONE), to_worker::Kind::RequestHello(_)));
    world.claim(CLONE, 21, Predecessors::default());
    assert!(world.is_welcomed(CLONE));

    let returned = 3;
    world.claim_in(returned, ORIGINAL, 11, Predecessors::default());
    assert_eq!(world.refusal(returned), Some(Reason::Lease));
    world.let_lease_expire();
    world.claim_in(returned, ORIGINAL, 12, Predecessors::default());
    let to_worker::Kind::RequestHello(request) = world.answer(returned) else { panic!() };
    world.claim_in(returned, ORIGINAL, request.number_above + 1, Predecessors::default());
    assert!(world.is_welcomed(returned));
}

#[test]
fn tasks_that_wait_for_their_node_keep_other_machines_out_but_not_a_rebooted_one() {
    let mut world = World::with_original(OnLost::Wait);
    let rebooted = || Predecessors { proved: Vec::new(), presumed: vec![vec![ORIGINAL; 16]] };
    world.claim(3, 11, rebooted());
    assert_eq!(world.refusal(3_u8), Some(Reason::Lease));

    world.let_lease_expire();
    world.claim(CLONE, 20, Predecessors::default());
    assert_eq!(world.refusal(CLONE), Some(Reason::KeptTasks));
    world.claim(3, 12, rebooted());
    assert!(world.is_welcomed(3_u8));
}
