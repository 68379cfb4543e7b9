//! What a journal does while etcd is well.

use std::sync::Arc;

use bytes::Bytes;
use journal::conformance::compactions::{bytes, read};
use journal::conformance::{self, next_entry};
use journal::{Delivery, Group, Journal, JournalError, Leadership, ProposeError};
use journal_etcd::{Config, Error, Start};
use testkit::etcd::Etcd;
use testkit::until;

use crate::support::{CLUSTER, Cluster, RUNTIME, SHORT_TTL, keys, member, open, wait};

#[test]
fn passes_the_conformance_suite() {
    let etcd = Etcd::start(1);
    let cluster = Cluster::new(&etcd, "p");
    let journal = open(cluster.config(1)).unwrap();
    journal.set_members(0, &[(member(1), true)]);
    RUNTIME.block_on(conformance::check(journal));
}

#[test]
fn two_nodes_take_turns_and_the_last_goes_on() {
    let etcd = Etcd::start(1);
    let mut cluster = Cluster::new(&etcd, "p");
    let first = cluster.start(1, &[1, 2]);
    let old = first.leads();
    assert_eq!(first.copies_needed(), 1);
    until("etcd has one member", || wait(first.health()).members == Some(1));
    cluster.lock_ttl = SHORT_TTL;
    let second = cluster.start(2, &[1, 2]);
    until("it follows", || second.now() == Leadership::Follower { leader: Some(old) });
    until("both are alive", || first.copies_needed() == 2 && first.progress()[0].behind.is_some());
    let large = Bytes::from_iter((0..3_000_000u32).map(|at| (at % 251) as u8));
    let expected =
        [Bytes::from("small"), large].map(|record| (first.commit(record.clone()), record));
    assert!(second.records(expected[1].0) == expected);
    assert!(second.age().is_some() && second.log_bytes() == 0);
    assert_eq!(wait(second.barrier()), Err(JournalError::NotLeader { current: Some(old) }));

    first.defer_elections(testkit::PATIENCE);
    wait(first.resign());
    assert!(second.leads() > old);
    let refused = wait(first.propose(old, "late".into()));
    assert!(matches!(refused, Err(ProposeError::NotLeader { .. })), "{refused:?}");
    wait(first.shutdown());
    drop(second);
    let first = cluster.start(1, &[1, 2]);
    let last = first.commit("alone");
    assert!(first.records(last)[..2] == expected);
    until("the other is gone", || first.copies_needed() == 1);
    assert!(
        first.progress().iter().all(|other| other.behind.is_none() && other.silent >= SHORT_TTL)
    );
}

#[test]
fn only_a_voter_that_has_applied_everything_takes_the_lock() {
    let etcd = Etcd::start(1);
    let cluster = Cluster::new(&etcd, "p");
    let first = cluster.start(1, &[1]);
    let last = first.commit("removes the second");
    wait(first.shutdown());
    let stale = open(cluster.config(2)).unwrap();
    stale.set_members(last - 1, &[(member(2), true)]);
    let stranger = cluster.start(3, &[1]);
    // A node decides about the lock right after it has written its key.
    until("both have looked", || keys(&etcd, "/p/@nodes/").len() == 2);
    let first = cluster.start(1, &[1]);
    assert_eq!(first.leads().term, 2);

    first.set_voters(&[3]);
    stranger.set_voters(&[3]);
    assert_eq!(stranger.leads().term, 3);
}

#[test]
fn a_leader_that_has_lost_its_lock_writes_nothing() {
    let etcd = Etcd::start(1);
    let cluster = Cluster::new(&etcd, "p");
    // On this runtime the journal stands still between calls, like a process that is suspended.
    let paused = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let old = Arc::new(paused.block_on(journal_etcd::Etcd::open(cluster.config(1))).unwrap());
    old.set_members(0, &[(member(1), true)]);
    let leader = paused.block_on(conformance::wait_for_leader(&*old));
    etcd.ctl(&["del", "/p/@leader"]);
    let (proposed, confirmed) =
        paused.block_on(async { tokio::join!(old.propose(leader, "no".into()), old.barrier()) });
    assert!(proposed.is_err() && confirmed.is_err(), "{proposed:?} {confirmed:?}");
    assert_eq!(keys(&etcd, "/p/@log/").len(), 1);
}

#[test]
fn old_records_are_deleted_and_nothing_else_is_touched() {
    let etcd = Etcd::start(1);
    let others = ["/o", "/p", "/p/log/1", "/p0", "/pq/@head", "p/@head"];
    for key in &others {
        etcd.ctl(&["put", key, "kept"]);
    }
    let (cluster, nested) = (Cluster::new(&etcd, "p"), Cluster::new(&etcd, "p/log"));
    let (node, neighbor) = (cluster.start(1, &[1]), nested.start(1, &[1]));
    neighbor.commit("kept");
    let before = keys(&etcd, "/p/log/");
    let round = || {
        node.commit(vec![1; 100_000]);
        node.snapshot();
        keys(&etcd, "/p/@").len()
    };
    let counts = [round(), round(), round(), round()];
    assert_eq!(counts[1..], [counts[1]; 3]);
    assert_eq!(keys(&etcd, "/p/log/"), before);
    for key in others {
        assert_eq!(etcd.ctl(&["get", "--print-value-only", key]), "kept\n");
    }
    assert_eq!(
        etcd.ctl(&["get", "--rev=2", "--print-value-only", "/o"]),
        "kept\n",
        "not compacted"
    );

    let last = node.commit("after");
    etcd.compact();
    let late = cluster.start(2, &[1]);
    let mut follow = late.follow(0);
    let Some(Delivery::Snapshot { index, reader, .. }) = wait(follow.next()) else { panic!() };
    assert!(index == last - 1 && wait(read(reader)) == bytes(index));
    assert_eq!(wait(next_entry(&mut follow)).record, "after");
}

#[test]
fn the_wrong_prefix_is_refused() {
    let etcd = Etcd::start(1);
    let cluster = Cluster::new(&etcd, "p");
    let refusal = |config| open(config).err().unwrap();
    let joined = refusal(Config { start: Start::Join, ..cluster.config(1) });
    assert!(matches!(joined, Error::Missing { .. }), "{joined}");
    drop(open(cluster.config(1)).unwrap());
    let other = refusal(Config { cluster: 8, ..cluster.config(2) });
    assert!(matches!(other, Error::OtherCluster { cluster: CLUSTER, .. }), "{other}");
    let connection = Cluster::new(&etcd, "typo").connection;
    let mistyped = refusal(Config { connection, ..cluster.config(1) });
    assert!(matches!(mistyped, Error::Missing { .. }), "{mistyped}");
    assert_eq!(keys(&etcd, "/typo"), [""; 0]);
}

#[test]
fn an_entry_that_somebody_has_deleted_is_never_skipped() {
    let etcd = Etcd::start(1);
    let cluster = Cluster::new(&etcd, "p");
    let node = cluster.start(1, &[1]);
    let [index, _] = ["deleted", "after"].map(|record| node.commit(record));
    etcd.ctl(&["del", &format!("/p/@log/{index:020}")]);
    let late = cluster.start(2, &[1]);
    let reason = wait(conformance::wait_until_dead(&*late));
    assert!(reason.contains(&format!("entry {index}")), "{reason}");
    assert_eq!(late.records(0), []);
}
