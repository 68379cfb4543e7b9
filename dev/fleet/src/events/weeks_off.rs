//! The machine is switched off for five weeks, so that its certificate expires, and returns to a running cluster.
//!
//! The other machines are off while the time passes, and come back first. If they were running, they would see their
//! clocks jump, which is another event.

use testkit::Rng;

use super::{Event, Load, any_machine};
use crate::clock::HOUR_S;
use crate::fleet::{Fleet, at_once};
use crate::machine::Machine;
use crate::probe;

pub(super) const EVENT: Event = Event {
    name: "weeks-off",
    targets: any_machine,
    keeps_tasks: false,
    in_short_round: Some(Load::Idle),
    inject,
};

const OFF_S: i64 = 5 * 7 * 24 * HOUR_S;

fn inject(fleet: &Fleet, machine: &Machine, _: &mut Rng) {
    let others = || fleet.all_but(machine);
    machine.shut_down();
    // In the order of the manual.
    at_once(others().filter(|other| !other.is_control), Machine::shut_down);
    at_once(others().filter(|other| other.is_control), Machine::shut_down);

    let true_time = fleet.site.clock();
    true_time.set(true_time.ahead_s() + OFF_S);
    fleet.machines.iter().for_each(|machine| machine.set_clock_error(0));

    at_once(others(), Machine::boot);
    at_once(others(), |other| probe::until_ready(fleet, other));
    machine.boot();
}
