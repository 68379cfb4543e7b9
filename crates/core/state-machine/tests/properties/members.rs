//! Members are admitted with a join token, may repeat the request, and are revoked when they are
//! removed.

use std::collections::BTreeSet;

use model::level;
use proptest::prelude::*;
use proto::record::set_member_key::{AfterExpiry, FormerWorker};
use proto::record::{self, command::Kind};
use state_machine::{Answer, Members, Refusal};

use crate::steps::{node_id, recover, register, remove, set_member, set_member_key, with_old_key};
use crate::world::{World, restored};

const TOKEN: [u8; 8] = [5; 8];

fn token(uses_max: u32) -> Kind {
    let token = record::JoinToken {
        id: TOKEN.to_vec(),
        secret_hash: vec![6; 32],
        control: true,
        worker: true,
        expires_ms: 1_000_000,
        uses_max,
        used_by: Vec::new(),
    };
    Kind::CreateJoinToken(record::CreateJoinToken { token: Some(token), ..Default::default() })
}

fn member(node: u8) -> record::Member {
    let (node_id, name) = (node_id(node).to_bytes(), format!("n{node}"));
    record::Member { node_id, name, control: true, worker: true, ..Default::default() }
}

fn admit(node: u8) -> Kind {
    let (token_id, key_hash) = (TOKEN.to_vec(), vec![node; 32]);
    Kind::AdmitNode(record::AdmitNode { token_id, key_hash, member: Some(member(node)) })
}

fn with_token() -> AfterExpiry {
    AfterExpiry::TokenId(TOKEN.to_vec())
}

/// A cluster whose first node is a member and that has admitted a second one.
fn two() -> World {
    let mut world = crate::new_cluster();
    world.apply(set_member(0, true), (1, 1));
    world.apply(token(2), (1, 1));
    assert_eq!(world.apply(admit(1), (1, 1)), [Answer::Admitted]);
    world
}

#[test]
fn a_join_token_admits_up_to_its_maximum_and_allows_repeated_requests() {
    let mut world = two();
    assert_eq!(world.apply(admit(1), (1, 1)), [Answer::Admitted], "a repeated request");
    assert_eq!(world.apply(admit(2), (1, 1)), [Answer::Admitted]);
    let full = world.apply(admit(3), (1, 1));
    assert!(matches!(full[..], [Answer::Refused(Refusal::JoinTokenUsedUp { uses_max: 2 })]));
    assert_eq!(world.state.members().len(), 3);
}

#[test]
fn a_removed_member_is_refused_whatever_it_sends() {
    let mut world = two();
    world.apply(register(1, 0, 3), (1, 1));
    let live = remove(&world.state, 1, false, false);
    assert!(
        matches!(world.apply(live, (1, 1))[..], [Answer::Refused(_)]),
        "its lease has not expired"
    );
    let vouched = remove(&world.state, 1, true, false);
    assert_eq!(world.apply(vouched, (1, 1)), [Answer::NodeRemoved { returned: 0 }]);
    let revoked: Vec<_> = world.state.members().revoked().collect();
    let [(node, until_ms)] = revoked[..] else { panic!("{revoked:?}") };
    assert_eq!(node, node_id(1));
    assert!(until_ms > Members::REVOKED_MS, "remembered until its certificates have expired");
    let keys = [None, Some(with_old_key(1)), Some(with_token())];
    let keys = keys.map(|after_expiry| set_member_key(1, 1, after_expiry));
    for late in [register(1, 0, 3), admit(1), set_member(1, true)].into_iter().chain(keys) {
        let answers = world.apply(late.clone(), (1, 1));
        assert!(matches!(answers[..], [Answer::Refused(_)]), "{late:?}: {answers:?}");
    }
    assert_eq!(world.state.node(node_id(1)).map(|node| node.epoch), None);
}

#[test]
fn only_the_latest_key_renews_an_expired_certificate() {
    let mut world = two();
    let unknown = [Answer::Refused(Refusal::MemberKeyUnknown { node: node_id(1) })];
    let after_expiry = |key, old_key| set_member_key(1, key, Some(with_old_key(old_key)));
    assert_eq!(world.apply(after_expiry(2, 1), (1, 1)), [Answer::MemberSet], "the key of its join");
    assert_eq!(world.apply(after_expiry(2, 1), (1, 1)), [Answer::MemberSet], "a repeated request");
    assert_eq!(world.apply(after_expiry(3, 1), (1, 1)), unknown, "a copy of the node");

    world.apply(set_member_key(1, 4, None), (1, 1));
    world.apply(set_member(1, true), (1, 1));
    assert_eq!(world.apply(after_expiry(5, 2), (1, 1)), unknown);
    assert_eq!(world.apply(after_expiry(5, 4), (1, 1)), [Answer::MemberSet]);
}

#[test]
fn a_member_that_returns_with_a_join_token_uses_it() {
    let mut world = two();
    let returns = |key| set_member_key(1, key, Some(with_token()));
    assert_eq!(world.apply(returns(2), (1, 1)), [Answer::MemberSet]);
    assert_eq!(world.apply(returns(2), (1, 1)), [Answer::MemberSet], "a repeated request");
    let used_up = Answer::Refused(Refusal::JoinTokenUsedUp { uses_max: 2 });
    assert_eq!(world.apply(returns(3), (1, 1)), [used_up]);
}

#[test]
fn no_key_is_recorded_below_its_level() {
    let mut world = two();
    for kind in [admit(2), set_member_key(2, 3, None)] {
        world.apply_at(level::MEMBER_KEYS - 1, kind, (1, 1));
        assert_eq!(world.state.members().get(node_id(2)).unwrap().key_hash, None);
    }
}

#[test]
fn a_member_without_a_worker_part_can_be_removed() {
    let mut world = two();
    let gone = remove(&world.state, 1, false, false);
    assert_eq!(world.apply(gone.clone(), (1, 1)), [Answer::NodeRemoved { returned: 0 }]);
    assert!(world.state.members().get(node_id(1)).is_none());
    let again = world.apply(gone, (1, 1));
    assert!(matches!(again[..], [Answer::Refused(Refusal::UnknownNode { .. })]), "{again:?}");
}

#[test]
fn ten_thousand_workers_fit_beside_the_control_nodes_from_their_level_on() {
    let mut state = two().state;
    let mut apply = |level, kind| {
        let header = record::Header {
            leader_term: 1,
            leader_node: 1,
            level,
            incarnation: 1,
            ..Default::default()
        };
        let commands = vec![record::Command { kind: Some(kind) }];
        let batch = record::Batch { header: Some(header), commands };
        state.apply(state.applied() + 1, (1, 1), &batch).answers
    };
    for number in 1_002..11_000_u64 {
        let (Kind::CreateJoinToken(mut create), Kind::AdmitNode(mut other)) =
            (token(1_000), admit(9))
        else {
            unreachable!()
        };
        other.token_id = (number / 1_000).to_be_bytes().to_vec();
        create.token.as_mut().unwrap().id.clone_from(&other.token_id);
        other.member.as_mut().unwrap().node_id = u128::from(number).to_be_bytes().to_vec();
        if number == 1_002 || number % 1_000 == 0 {
            apply(level::HIGHEST, Kind::CreateJoinToken(create));
        }
        assert_eq!(apply(level::HIGHEST, Kind::AdmitNode(other)), [Answer::Admitted]);
    }
    let full = Answer::Refused(Refusal::MembersFull { most: 10_000 });
    assert_eq!(apply(level::MANY_MEMBERS - 1, admit(2)), [full]);
    assert_eq!(apply(level::MANY_MEMBERS, admit(2)), [Answer::Admitted]);
}

/// Node 1 is a control node, and the nodes 3 to 6 are workers. Node 6 has never registered.
fn with_workers() -> World {
    let mut world = crate::new_cluster();
    world.apply(set_member(0, true), (1, 1));
    world.apply(token(9), (1, 1));
    world.apply(admit(1), (1, 1));
    for node in 3..=6 {
        let Kind::AdmitNode(mut worker) = admit(node) else { unreachable!() };
        worker.member.as_mut().unwrap().control = false;
        assert_eq!(world.apply(Kind::AdmitNode(worker), (1, 1)), [Answer::Admitted]);
    }
    for node in [1, 3, 4, 5] {
        world.apply(register(node, node, 1), (1, 1));
    }
    world
}

fn comes_back(world: &mut World, node: u8, key: u8) -> bool {
    let former = Some(AfterExpiry::FormerWorker(FormerWorker {}));
    world.apply(set_member_key(node, key, former), (1, 1)) == [Answer::MemberSet]
}

#[test]
fn after_a_recovery_only_workers_that_were_not_removed_come_back() {
    let mut world = with_workers();
    world.apply(remove(&world.state, 4, true, false), (1, 1));
    // The second one happens before any worker is back.
    for _ in 0..2 {
        world.apply(recover(&world.state, 0, 1), (1, 1));
    }
    world.state = restored(&world.state, 100);
    assert!(!comes_back(&mut world, 3, 30), "the control node has to be the first member");
    assert_eq!(world.apply(set_member(0, true), (1, 1)), [Answer::MemberSet]);
    world.apply(remove(&world.state, 5, true, false), (1, 1));

    let renewal = world.apply(set_member_key(3, 30, None), (1, 1));
    assert_eq!(renewal, [Answer::Refused(Refusal::UnknownNode { node: node_id(3) })]);
    let back = [1, 3, 4, 5, 6, 7].map(|node| comes_back(&mut world, node, 30));
    assert_eq!(back, [false, true, false, false, false, false]);
    assert!(comes_back(&mut world, 3, 30), "a repeated request");
    assert!(!comes_back(&mut world, 3, 31), "a copy of the node");
    assert_eq!(world.state.members().len(), 2);
    assert_eq!(world.state.members().former_workers().count(), 0);
}

#[test]
fn no_worker_is_remembered_below_its_level() {
    let mut world = with_workers();
    world.apply_at(level::FORMER_WORKERS - 1, recover(&world.state, 0, 1), (1, 1));
    assert!(world.state.is_recovering());
    assert_eq!(world.state.members().former_workers().count(), 0);
}

#[derive(Clone, Copy, Debug)]
enum WorkerStep {
    Recover,
    Remove(u8),
    ComeBack(u8),
}

fn worker_step() -> impl Strategy<Value = WorkerStep> {
    prop_oneof![
        2 => Just(WorkerStep::Recover),
        1 => (3..7u8).prop_map(WorkerStep::Remove),
        4 => (1..8u8).prop_map(WorkerStep::ComeBack),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 50, ..ProptestConfig::default() })]

    #[test]
    fn a_worker_comes_back_once_after_each_recovery_until_it_is_removed(
        steps in prop::collection::vec(worker_step(), 1..30),
    ) {
        let mut world = with_workers();
        let mut workers = BTreeSet::from([3, 4, 5]);
        let mut away: BTreeSet<u8> = BTreeSet::new();
        for (step, key) in steps.into_iter().zip(30u8..) {
            match step {
                WorkerStep::Recover => {
                    world.apply(recover(&world.state, 0, 1), (1, 1));
                    world.apply(set_member(0, true), (1, 1));
                    away.clone_from(&workers);
                }
                WorkerStep::Remove(node) => {
                    world.apply(remove(&world.state, node, true, false), (1, 1));
                    workers.remove(&node);
                    away.remove(&node);
                }
                WorkerStep::ComeBack(node) => {
                    prop_assert_eq!(comes_back(&mut world, node, key), away.remove(&node));
                }
            }
        }
    }
}
