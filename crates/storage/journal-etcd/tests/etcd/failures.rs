//! What a journal does when etcd fails, is full, asks for a password, or is restored.

use journal::Journal;
use journal::conformance::compactions::content;
use journal_etcd::{Error, Restore, User, restore};
use testkit::etcd::Etcd;
use testkit::until;

use crate::support::{CLUSTER, Cluster, RUNTIME, wait};

#[test]
fn nothing_acknowledged_is_lost_with_members_of_etcd() {
    let mut etcd = Etcd::start(3);
    let cluster = Cluster::new(&etcd, "p");
    let node = cluster.start(1, &[1]);
    let commit = |record: &'static str| (node.commit(record), record.into());
    let mut acknowledged = vec![commit("all")];
    etcd.freeze(0);
    acknowledged.push(commit("one frozen"));
    etcd.kill(0);
    etcd.kill(1);
    assert!(node.names("no leader").contains("members"));
    etcd.restart(0);
    acknowledged.push(commit("a majority again"));
    until("the outage ends", || node.outage().is_none());
    let records = cluster.start(2, &[1]).records(acknowledged[2].0);
    assert!(acknowledged.iter().all(|one| records.contains(one)), "{records:?}");
    assert!(wait(node.health()).endpoints[1].status.is_err());
}

#[test]
fn a_full_etcd_is_named_and_the_leader_waits() {
    let etcd = Etcd::start_with(1, &["--quota-backend-bytes=4194304"]);
    let cluster = Cluster::new(&etcd, "p");
    let node = cluster.start(1, &[1]);
    let leader = node.leads();
    // Former revisions fill etcd, as they do without auto-compaction.
    let filler = "x".repeat(100_000);
    until("etcd is full", || etcd.try_ctl(&["put", "filler", &filler]).is_err());
    let journal = node.journal.clone();
    let waiting = RUNTIME.spawn(async move { journal.propose(leader, "waits".into()).await });
    assert!(node.names("full").contains("defrag"));
    until("it is still confirmed", || wait(node.barrier()).is_ok());
    etcd.free_space();
    let index = wait(waiting).unwrap().unwrap();
    assert_eq!(node.records(index), [(index, "waits".into())]);
    until("the outage ends", || node.outage().is_none());
}

#[test]
fn a_restored_etcd_needs_a_new_incarnation() {
    let mut etcd = Etcd::start(1);
    let (cluster, stopped) = (Cluster::new(&etcd, "p"), Cluster::new(&etcd, "q"));
    let (node, other) = (cluster.start(1, &[1]), stopped.start(1, &[1]));
    let (leader, kept) = (node.leads(), node.commit("kept"));
    let backup = etcd.backup();
    node.commit("lost");
    other.commit("lost");
    wait(other.shutdown());
    etcd.restore(&backup);
    assert!(wait(node.propose(leader, "no".into())).is_err());
    assert!(node.names("lost entries").contains("new incarnation"));
    assert!(matches!(cluster.refusal(2), Error::Restored(_)), "a node that never saw them");
    assert!(matches!(stopped.refusal(1), Error::Restored(_)), "a node that was stopped");
    let found = wait(journal_etcd::find(&cluster.connection)).unwrap().unwrap();
    assert_eq!(found.index, kept);

    let new = Restore { cluster: CLUSTER, incarnation: 2, upto: 900, term: 50, replace: false };
    let run = |new| wait(restore(&cluster.connection, new, content(900)));
    assert!(matches!(run(new), Err(Error::Exists { .. })));
    run(Restore { replace: true, ..new }).unwrap();
    assert!(matches!(cluster.refusal(1), Error::Replaced { incarnation: 2, .. }));
    let node = cluster.start(3, &[3]);
    assert!(node.leads().term > 50 && node.newest_snapshot_index() == 900);
    assert_eq!(node.records(node.commit("new")), [(902, "new".into())]);
}

#[test]
fn a_user_needs_its_password_and_only_its_prefix() {
    let etcd = Etcd::start_with(1, &["--bcrypt-cost=4"]);
    for command in [
        "user add root:root",
        "user grant-role root root",
        "user add ada:secret",
        "role add p",
        "role grant-permission p --prefix readwrite /p/",
        "user grant-role ada p",
        "auth enable",
    ] {
        etcd.ctl(&command.split(' ').collect::<Vec<_>>());
    }
    let mut cluster = Cluster::new(&etcd, "p");
    let ada = |password: &str| Some(User { name: "ada".into(), password: password.into() });
    for user in [None, ada("wrong")] {
        cluster.connection.user = user;
        assert!(matches!(cluster.refusal(1), Error::Refused(_)));
    }
    cluster.connection.user = ada("secret");
    let node = cluster.start(1, &[1]);
    for record in ["first", "second"] {
        node.commit(record);
        node.snapshot();
    }
}
