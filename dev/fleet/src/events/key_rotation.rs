//! A key for secrets is added as the manual says: a line in the file of every control node, and a restart of each.
//!
//! After each restart, a task with a secret is submitted at that node, while others may not know the key yet.

use testkit::Rng;

use super::{Event, Load};
use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::probe;

pub(super) const EVENT: Event = Event {
    name: "key-rotation",
    targets: Fleet::controls,
    keeps_tasks: true,
    in_short_round: Some(Load::Idle),
    inject,
};

const KEYS: &str = "/var/lib/windlass/secrets.key";

fn inject(fleet: &Fleet, first: &Machine, _: &mut Rng) {
    let number = first.run(&format!("grep --count '^[0-9]' {KEYS}"));
    let number = number.trim().parse::<u32>().unwrap() + 1;
    let key = first.run("od -An -N32 -tx1 /dev/urandom | tr -d ' \n'");
    for control in fleet.controls() {
        control.run(&format!("echo {number} {key} >> {KEYS}"));
    }

    let others = fleet.controls().iter().filter(|control| control.name != first.name);
    for control in others.chain([first]) {
        control.run("systemctl restart windlass");
        probe::until_ready(fleet, control);
        probe::run_process(fleet, &fleet.workers()[0], control);
    }
}
