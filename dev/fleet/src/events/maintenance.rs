//! An operator plans a drain, patches the drained machine, and frees its data disk, which is nearly full.

use checker::Node as _;
use testkit::Rng;

use super::Event;
use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::{doctor, polling};

pub(super) const EVENT: Event = Event {
    name: "maintenance",
    targets: Fleet::workers,
    keeps_tasks: false,
    in_short_round: None,
    inject,
};

fn inject(fleet: &Fleet, machine: &Machine, _: &mut Rng) {
    let client = &fleet.controls()[0];
    patch(fleet, client, machine);
    clean_up(client, machine);
}

fn patch(fleet: &Fleet, client: &Machine, machine: &Machine) {
    let name = machine.name;
    client.run(&format!("windlass node drain {name} --at 10s"));
    let long = client.run(&format!("windlass run -d --on {name} --timeout 1h -- true"));
    let long = long.trim();
    polling::within(Machine::LEASE * 3, || match fleet.node_of(machine)? {
        node if node["state"] == "drained" => Ok(()),
        node => Err(format!("{name} is not drained: {node:#}")),
    });

    client.run(&format!("timeout 60 windlass run --on {name} --allow-drained -- true"));
    let why = client.run(&format!("windlass why {long}"));
    assert!(why.contains("it is drained"), "the long task has not waited: {why}");
    client.run(&format!("windlass node resume {name}"));
    fleet.until_succeeded(long, Machine::LEASE * 3);
}

fn clean_up(client: &Machine, machine: &Machine) {
    machine.run(
        "cd /var/lib/windlass
        free=$(df --output=avail --block-size=1M . | tail -n 1)
        fallocate --length $((free - 20))M old.log",
    );
    doctor::until_found(client, &["node_degraded"], Some(machine));

    let name = machine.name;
    client.run(&format!("timeout 60 windlass run --on {name} -- rm /var/lib/windlass/old.log"));
}
