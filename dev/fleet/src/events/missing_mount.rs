//! One machine lacks the files that arrays of 1,000 elements need.
//!
//! It must not use up their elements, and has to stay open for other work.

use std::time::Duration;

use testkit::Rng;

use super::{Event, any_machine};
use crate::fleet::{Fleet, at_once};
use crate::machine::Machine;
use crate::{doctor, polling};

pub(super) const EVENT: Event = Event {
    name: "missing-mount",
    targets: any_machine,
    keeps_tasks: true,
    in_short_round: None,
    inject,
};

const ELEMENTS: u64 = 1_000;
const TIMEOUT: Duration = Duration::from_secs(300);

fn inject(fleet: &Fleet, broken: &Machine, _: &mut Rng) {
    at_once(fleet.all_but(broken), |machine| {
        machine.run("mkdir -p /srv/project; touch /srv/project/input");
    });
    let failures = |arguments: &str| {
        let run =
            fleet.controls()[0].run(&format!("windlass run -d --array 1-{ELEMENTS} {arguments}"));
        let summary = fleet.until_ended(run.trim(), TIMEOUT);
        let failed = ELEMENTS - summary["counts"]["succeeded"].as_u64().unwrap_or(0);
        println!("{failed} of {ELEMENTS} elements have failed with `{arguments}`");
        failed
    };

    let slots: u64 = broken.run("nproc").trim().parse().unwrap();
    // The first task cannot start there, and the second one starts and fails.
    for task in ["--cwd /srv/project -- cat input", "-- cat /srv/project/input"] {
        assert!(failures(task) <= 2 * slots, "{} has only {slots} slots", broken.name);
        assert_eq!(failures(&format!("--retries 3 {task}")), 0);
    }
    assert_eq!(fleet.node_of(broken).unwrap()["state"], "ready");

    // The node is named for as long as the run lasts, or until it has the directory.
    let client = &fleet.controls()[0];
    let run =
        client.run("windlass run -d --array 1-100000 --retries 3 --cwd /srv/project -- sleep 0.2");
    doctor::until_found(client, &["node_avoided"], Some(broken));
    client.run(&format!("windlass cancel {}", run.trim()));
    fleet.until_ended(run.trim(), TIMEOUT);

    broken.run("mkdir -p /srv/project");
    polling::within(doctor::TIMEOUT, || {
        match doctor::find(client, &["node_avoided"], Some(broken)) {
            Ok(_) => Err(format!("{} is still said to lack its directory", broken.name)),
            Err(_) => Ok(()),
        }
    });

    broken.run("rm -r /srv/project");
    at_once(fleet.all_but(broken), |machine| {
        machine.run("rm -r /srv/project");
    });
}
