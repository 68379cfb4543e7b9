//! The machine is switched off for five weeks, so that its certificate expires, and returns to a running cluster.
//!
//! The other machines are off while the time passes, and come back first. If they were running, they would see their
//! clocks jump, which is another event.

use testkit::Rng;

use super::{Event, Load, any_machine};
use crate::fleet::{Fleet, at_once};
use crate::machine::Machine;
use crate::probe;

pub(super) const EVENT: Event = Event {
    name: "weeks-off",
    targets: any_machine,
    keeps_tasks: false,
    in_short_round: Load::Idle,
    inject,
};

const OFF_S: i64 = 5 * 7 * 24 * 3_600;

fn inject(fleet: &Fleet, machine: &Machine, _: &mut Rng) {
    let others = || fleet.machines.iter().filter(|other| other.name != machine.name);
    machine.shut_down();
    // In the order of the manual.
    at_once(others().filter(|other| !other.is_control), Machine::shut_down);
    at_once(others().filter(|other| other.is_control), Machine::shut_down);

    let ahead_s = fleet.site.clock().ahead_s() + OFF_S;
    fleet.site.clock().set(ahead_s);
    fleet.machines.iter().for_each(|machine| machine.clock().set(ahead_s));

    at_once(others(), Machine::boot);
    at_once(others(), |other| probe::until_ready(fleet, other));
    machine.boot();
}
