//! The account of a nightly job is deleted, so its runs cannot start.
//!
//! The job has no alerts of its own. The default receiver and `doctor` have to name it all the same.

use serde_json::Value;
use testkit::Rng;

use super::{Event, any_machine};
use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::{doctor, polling};

pub(super) const EVENT: Event = Event {
    name: "deleted-user",
    targets: any_machine,
    keeps_tasks: true,
    in_short_round: None,
    inject,
};

const ADD_USER: &str = "useradd --no-create-home reporter";
/// Runs a tick without waiting for the night, and fails if its run does.
const RUN_TICK: &str = "timeout 120 windlass wait $(windlass schedule run report)";

fn inject(fleet: &Fleet, machine: &Machine, _: &mut Rng) {
    let client = &fleet.controls()[0];
    let node = machine.node_id().unwrap();
    machine.run(ADD_USER);
    client.run(&format!(
        "windlass run --cron '30 2 1 1 *' --name report --run-as reporter --on {node} --cwd / -- true"
    ));
    // Nothing listens there, but `alert ls` shows a try as well as a delivery.
    client.run("windlass alert set default http://localhost/hook --jobs");
    client.run(RUN_TICK);

    machine.run("userdel reporter");
    assert!(client.try_run(RUN_TICK).is_err(), "the job runs without its user");
    let command = doctor::until_found(client, &["schedule_failing"], None);
    let explained = client.run(&format!("{command} || true"));
    assert!(explained.contains("reporter"), "`{command}` does not name the user: {explained}");
    until_told(client, "failed");

    machine.run(ADD_USER);
    // A node may remember for a while that the user was missing.
    polling::within(doctor::TIMEOUT, || client.try_run(RUN_TICK));
    until_told(client, "recovered");
    doctor::until_found(client, &["receiver_failing"], None);
    client.run("windlass alert rm default");
    doctor::until_healthy(fleet);

    client.run("windlass job rm report");
    machine.run("userdel reporter");
}

/// Waits until the job's latest alert is of this kind, and the leader has tried to send the first one.
fn until_told(client: &Machine, kind: &str) {
    polling::within(doctor::TIMEOUT, || {
        let printed = client.try_run("windlass alert ls --job report --json")?;
        let listed: Value = serde_json::from_str(&printed).map_err(|error| error.to_string())?;
        let alerts = listed["alerts"].as_array().unwrap();
        let was_tried = alerts.last().is_some_and(|first| !first["error"].is_null());
        if was_tried && alerts[0]["kind"] == kind {
            return Ok(());
        }
        Err(format!("the default receiver has got no `{kind}`: {printed}"))
    });
}
