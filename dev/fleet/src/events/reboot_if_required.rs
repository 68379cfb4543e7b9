//! One machine asks for a reboot. The job of the guide has to reboot that one, and no other.

use std::time::Duration;

use testkit::Rng;

use super::{Event, any_machine};
use crate::fleet::Fleet;
use crate::guide;
use crate::machine::Machine;

pub(super) const EVENT: Event = Event {
    name: "reboot-if-required",
    targets: any_machine,
    keeps_tasks: false,
    in_short_round: None,
    inject,
};

const TIMEOUT: Duration = Duration::from_secs(300);

fn inject(fleet: &Fleet, machine: &Machine, _: &mut Rng) {
    let old_boots = Vec::from_iter(fleet.machines.iter().map(Machine::boot_id));
    machine.run("touch /run/reboot-required");

    let client = fleet.all_but(machine).find(|other| other.is_control).unwrap();
    let mut run = String::new();
    for command in guide::commands(guide::SERVERS) {
        if command.contains("reboot.yaml") {
            run = client.run(&command);
        }
    }
    fleet.until_succeeded(run.trim(), TIMEOUT);

    for (other, old_boot) in fleet.machines.iter().zip(old_boots) {
        let has_rebooted = other.boot_id() != old_boot;
        assert_eq!(has_rebooted, other.name == machine.name, "the reboot of {}", other.name);
    }
}
