//! The data of `b05e18f5`, at record level 11.

use testkit::etcd::Etcd;

use super::*;

/// Compares what a node tells, and lets its waiting work go on.
fn goes_on(home: Home, mut expected: Value, more: &[&str]) {
    let forward = format!("file://{}", home.path().join("forwarded").display());
    let flags = ["--files-keep", "36500d", "--forward", &forward];
    let node = home.up_as("sample", "2", &[&FOR_EVER[..], &flags, more].concat());
    let ask = |args: &[&str]| node.windlass(&[args, &["--json"]].concat()).json();
    let mut now = reported(&node);
    for (key, args) in [
        ("jobs", &["job", "ls"][..]),
        ("load", &["job", "show", "load"]),
        ("secrets", &["secret", "ls"]),
        ("receivers", &["alert", "receivers"]),
        ("quotas", &["quota", "ls"]),
        ("pools", &["pool", "ls"]),
    ] {
        now[key] = ask(args);
    }
    // The program of the pool is not installed here.
    expected["pools"]["pools"][0].as_object_mut().unwrap().remove("problem");
    now["sweep"] = done(node.windlass(&["results", "sweep", "--csv"])).into();
    let shares = ask(&["share", "ls"]);
    let weights = shares["owners"].as_array().unwrap().iter();
    now["weights"] =
        weights.map(|one| (one["owner"].as_str().unwrap(), one["weight"].clone())).collect();
    check(&expected, &now);
    for (run, printed) in [("counter", "goes on from 7"), ("6", "batch sealed-value")] {
        done(by_root(&node, &format!("release {run}")));
        done(by_root(&node, &format!("wait {run}")));
        let logs = done(node.windlass(&["logs", run]));
        assert!(logs.contains(printed), "{logs}");
    }
    assert_eq!(crate::jobs::masked(node.windlass(&["run", "load"])), "sample ***\n");
    // They begin once the leader has raised the record level.
    crate::node::until(|| ask(&["share", "ls"])["guesses"] == true);
}

#[test]
fn a_data_directory_of_b05e18f5_can_be_opened() {
    let (home, expected) = unpack("b05e18f5-directory.tar.gz");
    goes_on(home, expected, &[]);
}

#[test]
fn a_journal_of_b05e18f5_in_etcd_can_be_opened() {
    let (home, expected) = unpack("b05e18f5-etcd.tar.gz");
    let mut etcd = Etcd::start(1);
    etcd.restore(&home.path().join("etcd.db"));
    goes_on(home, expected, &["--journal", &etcd.address("sample")]);
}
