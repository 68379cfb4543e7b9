//! Tests of control nodes of two versions: the leader makes no batch that another node cannot
//! apply.

#![allow(clippy::unwrap_used)]

use bytes::Bytes;
use model::{Cause, ClusterId, level};
use proto::record::{AuditEntry, command::Kind};
use reactor::Now;
use reactor::control::{Config, Control, Effect, Event, LeaderId};

const OLDER: u32 = level::PREVIOUS;

/// A control node and its last applied entry.
struct Node {
    control: Control,
    index: u64,
}

impl Node {
    fn of(level: u32) -> Node {
        let create_cluster = ClusterId::from_bytes(&[7; 16]);
        let config = Config { create_cluster, lease_ms: 30_000, sole_voter: None, level };
        Node { control: Control::new(config), index: 0 }
    }

    fn handle(&mut self, event: Event) -> Vec<Effect> {
        self.control.handle(Now::default(), event)
    }

    fn delivered(&mut self, leader: LeaderId, record: Bytes) -> Vec<Effect> {
        self.index += 1;
        self.handle(Event::Delivered { index: self.index, leader, record })
    }

    /// The record that was proposed, if any.
    fn proposal(effects: Vec<Effect>) -> Option<Bytes> {
        effects.into_iter().find_map(|effect| match effect {
            Effect::Propose { record, .. } => Some(record),
            _ => None,
        })
    }

    fn propose_entry(&mut self) -> Bytes {
        let because = Some(Cause::default().into());
        let command = Kind::AuditEntry(AuditEntry { because, ..AuditEntry::default() });
        Node::proposal(self.handle(Event::Request { id: 1, command })).unwrap()
    }
}

/// Two nodes of the same cluster. The second one leads.
fn cluster(older: u32, newer: u32) -> (Node, Node, LeaderId) {
    let (mut first, mut second) = (Node::of(older), Node::of(newer));
    first.handle(Event::Leadership(Some((1, 1))));
    let founding = Node::proposal(first.delivered((1, 1), Bytes::new())).unwrap();
    second.delivered((1, 1), Bytes::new());
    for node in [&mut first, &mut second] {
        node.delivered((1, 1), founding.clone());
    }
    first.handle(Event::Leadership(None));
    second.handle(Event::Leadership(Some((2, 2))));
    // A new leader may propose batches of its own.
    let mut next = Some(Bytes::new());
    while let Some(record) = next {
        first.delivered((2, 2), record.clone());
        next = Node::proposal(second.delivered((2, 2), record));
    }
    (first, second, (2, 2))
}

fn level(record: &Bytes) -> u32 {
    state_machine::decode(1, record).unwrap().header.unwrap().level
}

fn stops(effects: &[Effect]) -> bool {
    effects.iter().any(|effect| matches!(effect, Effect::Stop(_)))
}

#[test]
fn a_newer_leader_makes_batches_that_older_nodes_can_apply() {
    let (mut older, mut newer, leader) = cluster(OLDER, level::HIGHEST);
    let record = newer.propose_entry();
    assert_eq!(level(&record), OLDER, "the level of the other node is not known yet");
    assert!(!stops(&older.delivered(leader, record.clone())));
    newer.delivered(leader, record);

    newer.handle(Event::KnownLevel(OLDER));
    let record = newer.propose_entry();
    assert_eq!(level(&record), OLDER);
    newer.delivered(leader, record);

    let record = Node::proposal(newer.handle(Event::KnownLevel(level::HIGHEST)));
    let record = record.expect("jobs can use the new features without waiting for another batch");
    assert_eq!(level(&record), level::HIGHEST, "the last one was upgraded");
    assert!(
        stops(&older.delivered(leader, record.clone())),
        "it does not apply batches of an unknown level"
    );
    // The leader follows the migrations with batches of its own.
    let mut next = Some(record);
    while let Some(record) = next {
        next = Node::proposal(newer.delivered(leader, record));
    }

    newer.handle(Event::KnownLevel(OLDER));
    assert_eq!(
        level(&newer.propose_entry()),
        level::HIGHEST,
        "the level never falls: the state may need it"
    );
}

#[test]
fn no_batch_is_written_below_the_level_of_the_previous_release() {
    let (_, mut newer, _) = cluster(level::FIRST, level::HIGHEST);
    assert_eq!(level(&newer.propose_entry()), level::PREVIOUS);
}

#[test]
fn an_older_leader_works_with_newer_nodes() {
    let (mut newer, mut older, leader) = cluster(level::HIGHEST - 1, OLDER);
    older.handle(Event::KnownLevel(level::HIGHEST));
    let record = older.propose_entry();
    assert_eq!(level(&record), OLDER, "it has no higher level");
    assert!(!stops(&newer.delivered(leader, record)));
}

#[test]
fn a_snapshot_has_the_level_of_its_batches() {
    let (_, newer, _) = cluster(OLDER, level::HIGHEST);
    let state = newer.control.state();
    assert_eq!(state.level(), OLDER);
    let mut reader = state_machine::snapshot::Reader::new();
    state_machine::snapshot::encode(state).for_each(|piece| reader.push(&piece).unwrap());
    assert_eq!(reader.finish().unwrap().level(), OLDER);
}
