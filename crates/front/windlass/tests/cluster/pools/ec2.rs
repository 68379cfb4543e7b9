//! Pools on a mock of EC2, which misbehaves as EC2 may.

use std::fs;

use testkit::{PATIENCE, unique_addr, until};

use super::mock::{Fault, Mock};
use super::{done, is_empty, refused, until_pool};
use crate::harness::{Harness, Node};

/// The command that adds a pool with dummy keys.
fn add(harness: &Harness, node: &Node, mock: &Mock) -> String {
    fs::write(harness.path("keys"), "test:test").unwrap();
    done(harness, node, "secret set aws --file keys");
    let ec2 = format!(
        "--region eu-west-1 --launch-template t --spot --secret aws --aws-endpoint {}",
        mock.url
    );
    format!("pool add p --provider ec2 --max 2 --idle 1s --cpus 1 --memory 1GiB {ec2}")
}

#[test]
pub(crate) fn lost_answers_throttling_and_late_visibility_start_one_instance_and_leave_none() {
    let harness = Harness::with_lease(PATIENCE);
    let up = |peer: &str| harness.start("a", &["up", "--peer", peer]);
    let (mock, mut a) = (Mock::start(harness.path("ec2")), up(&unique_addr().to_string()));
    fs::write(harness.path("setup"), "until test -e ../go; do sleep 0.1; done").unwrap();
    done(&harness, &a, &format!("{} --setup setup", add(&harness, &a, &mock)));
    let throttled = || Fault::Error(503, "RequestLimitExceeded");
    let lost = std::iter::repeat_with(|| Fault::LostAnswer).take(100);
    mock.cloud().faults.insert("RunInstances", [throttled()].into_iter().chain(lost).collect());
    mock.cloud().faults.insert("TerminateInstances", (0..100).map(|_| throttled()).collect());
    done(&harness, &a, "run -d --constraint pool -- /bin/true");
    until("an instance runs", || !mock.cloud().instances.is_empty());
    a.kill();
    mock.cloud().faults.remove("RunInstances");
    let again = up(a.ready["peer"].as_str().unwrap());
    a.replace_daemon(again);
    let pool = until_pool(&a, |pool| pool["machines"][0]["state"] == "starting");
    assert_eq!(pool["machines"][0]["instance"], "i-0");

    fs::write(harness.path("ec2/go"), "").unwrap();
    done(&harness, &a, "wait 1");
    until_pool(&a, |pool| pool["machines"][0]["state"] == "ending");
    refused(&harness, &a, "secret rm aws", "the keys of the pool `p`");
    mock.cloud().instances[0].is_visible = true;
    // One that ends before any list has shown it would count for two more minutes.
    let lists = mock.cloud().lists;
    until("it is listed", || mock.cloud().lists > lists);
    until("a stop is throttled", || mock.cloud().faults["TerminateInstances"].len() < 100);
    mock.cloud().faults.insert("TerminateInstances", [Fault::LostAnswer].into());
    until_pool(&a, is_empty);
    assert_eq!(mock.cloud().instances.iter().map(|one| one.runs()).collect::<Vec<_>>(), [false]);
}

#[test]
pub(crate) fn the_warning_of_a_spot_instance_becomes_a_drain() {
    let harness = Harness::with_lease(PATIENCE);
    let (mock, a) = (Mock::start(harness.path("ec2")), harness.start_first("a"));
    done(&harness, &a, &add(&harness, &a, &mock));
    let started = harness.path("started");
    let task = "test -e $0 || { : > $0; exec /bin/sleep 600; }";
    let run = ["run", "-d", "--constraint", "pool", "--", "/bin/sh", "-c", task];
    assert!(harness.ask(&a, &[&run[..], &[started.to_str().unwrap()]].concat()).status.success());
    until("it runs", || started.exists());
    mock.cloud().instances[0].is_visible = true;
    mock.cloud().instances[0].is_interrupted = true;
    let pool = until_pool(&a, |pool| pool["machines"][0]["reason"] == "the provider takes it away");
    let id = pool["machines"][0]["id"].as_str().unwrap();
    assert!(done(&harness, &a, &format!("node status {id}")).contains("pool:p"));
    // Instead of waiting for its deadline.
    done(&harness, &a, &format!("node drain {id} --deadline 0s -d"));
    done(&harness, &a, "wait 1");
    until("it is terminated", || !mock.cloud().instances[0].runs());
    assert_eq!(mock.cloud().instances.len(), 2);
}

#[test]
fn a_missing_permission_a_lack_of_capacity_and_a_failed_boot_are_named() {
    let harness = Harness::new();
    let (mock, a) = (Mock::start(harness.path("ec2")), harness.start_first("a"));
    fs::write(harness.path("setup"), "false").unwrap();
    let add = format!("{} --min 1 --setup setup", add(&harness, &a, &mock));
    for action in ["DescribeInstances", "RunInstances", "DescribeSpotInstanceRequests"] {
        mock.cloud().faults.insert(action, [Fault::Error(403, "UnauthorizedOperation")].into());
        refused(&harness, &a, &add, &format!("lack a permission for ec2:{action}"));
    }
    done(&harness, &a, &add.replace("--min 1", "--min 0"));
    let full = std::iter::repeat_with(|| Fault::Error(500, "InsufficientInstanceCapacity"));
    mock.cloud().faults.insert("RunInstances", full.take(100).collect());
    done(&harness, &a, &format!("{add} --replace"));
    until_pool(&a, |pool| {
        pool["failure"].as_str().is_some_and(|why| why.contains("InsufficientInstanceCapacity"))
    });
    mock.cloud().faults.clear();
    until("it shuts itself down", || mock.cloud().instances.first().is_some_and(|one| !one.runs()));
}
