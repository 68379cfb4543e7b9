//! What else can be behind an address than healthy members with the default limits.

use std::io::Read as _;
use std::time::Duration;

use journal::{Delivery, Journal};
use journal_etcd::{Connection, Restore, find, restore};
use serde_json::Value;
use testkit::etcd::Etcd;
use testkit::{Mount, until};

use crate::support::{CLUSTER, Cluster, wait};

#[test]
fn the_lease_of_the_lock_is_renewed_through_a_proxy() {
    let mut etcd = Etcd::start(1);
    let proxy = etcd.start_proxy();
    let mut cluster = Cluster::new(&etcd, "p");
    cluster.connection = Connection::new(format!("etcd://{proxy}/p").parse().unwrap());
    cluster.lock_ttl = Duration::from_secs(15);
    let node = cluster.start(1, &[1]);
    let leader = node.leads();
    let leases = etcd.ctl(&["lease", "list"]);
    let ask = ["lease", "timetolive", leases.lines().last().unwrap(), "--write-out", "json"];
    let left_s =
        || serde_json::from_str::<Value>(&etcd.ctl(&ask)).unwrap()["ttl"].as_i64().unwrap();
    // One renewal may get through by chance.
    let (mut before_s, mut renewals) = (left_s(), 0);
    until("it is renewed three times", || {
        let now_s = left_s();
        renewals += u32::from(now_s > std::mem::replace(&mut before_s, now_s));
        renewals >= 3
    });
    assert_eq!(node.leads(), leader);
}

#[test]
fn a_node_starts_on_a_full_disk() {
    let etcd = Etcd::start(1);
    let cluster = Cluster::new(&etcd, "p");
    let disk = Mount::small(&cluster.dir().join("1"), 1);
    disk.fill();
    let node = cluster.start(1, &[1]);
    let index = node.commit("goes on");
    assert_eq!(node.records(index), [(index, "goes on".into())]);
}

#[test]
fn records_and_snapshots_are_cut_to_the_limit_of_etcd() {
    let etcd = Etcd::start_with(1, &["--max-request-bytes=131072"]);
    let large: Vec<u8> = (0..2_500_000u32).map(|at| (at % 251) as u8).collect();
    let cluster = Cluster::new(&etcd, "p");
    let node = cluster.start(1, &[1]);
    let (index, last) = (node.commit(large.clone()), node.commit("small"));
    let records = cluster.start(2, &[1]).records(last);
    assert!(records == [(index, large.clone().into()), (last, "small".into())]);

    // This client has not learned the limit yet.
    let new = Restore { cluster: CLUSTER, incarnation: 2, upto: 900, term: 50, replace: true };
    let content = large.clone();
    wait(restore(&cluster.connection, new, Box::new(move |out| out.write_all(&content)))).unwrap();
    let node = cluster.start(3, &[3]);
    let Some(Delivery::Snapshot { mut reader, .. }) = wait(node.follow(0).next()) else {
        panic!("it does not begin with a snapshot");
    };
    let mut read = Vec::new();
    reader.read_to_end(&mut read).unwrap();
    assert!(read == large);
}

#[test]
fn a_member_that_has_come_back_empty_is_passed_over() {
    let (empty, mut etcd) = (Etcd::start(1), Etcd::start(1));
    let mut cluster = Cluster::new(&etcd, "p");
    let first = cluster.start(1, &[1]);
    let before = first.commit("before");
    wait(first.shutdown());
    let both = format!("etcd://{},{}/p", empty.endpoints()[0], etcd.endpoints()[0]);
    cluster.connection = Connection::new(both.parse().unwrap());
    assert_eq!(wait(find(&cluster.connection)).unwrap().unwrap().index, before);
    let node = cluster.start(1, &[1]);
    node.commit("after a start");
    until("the status names it", || {
        let status = wait(node.health()).endpoints.remove(0).status;
        status.is_err_and(|why| why.contains("another cluster of etcd"))
    });

    etcd.kill(0);
    assert!(node.names("most do not answer").contains("bring back"));
    etcd.restart(0);
    let index = node.commit("after an outage");
    assert_eq!(cluster.start(2, &[1]).records(index).len(), node.records(index).len());
}

#[test]
fn a_learner_is_passed_over_and_shown_as_one() {
    let mut etcd = Etcd::start(1);
    etcd.add_learner();
    let mut cluster = Cluster::new(&etcd, "p");
    let all = etcd.endpoints();
    cluster.connection =
        Connection::new(format!("etcd://{},{}/p", all[1], all[0]).parse().unwrap());
    let node = cluster.start(1, &[1]);
    node.commit("goes on");
    until("the status tells them apart", || {
        let health = wait(node.health());
        let learners = health.endpoints.into_iter().map(|one| one.status.map(|it| it.is_learner));
        learners.eq([Ok(true), Ok(false)]) && health.members == Some(1)
    });
}
