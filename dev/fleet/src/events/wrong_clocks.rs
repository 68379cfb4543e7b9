//! The clocks of all running machines are a year ahead for some seconds, as with a faulty time server.

use std::time::Duration;

use checker::any;
use testkit::{Rng, pause};

use super::{Event, Load, any_machine};
use crate::clock::YEAR_S;
use crate::fleet::Fleet;
use crate::machine::Machine;

pub(super) const EVENT: Event = Event {
    name: "wrong-clocks",
    targets: any_machine,
    keeps_tasks: false,
    in_short_round: Some(Load::Busy),
    inject,
};

/// Schedules ignore a jump for 15 s, and then follow it.
const LENGTHS: [Duration; 2] = [Duration::from_secs(6), Duration::from_secs(22)];

fn inject(fleet: &Fleet, _: &Machine, rng: &mut Rng) {
    let length = *any(&LENGTHS, rng);
    println!("        for {length:?}");
    fleet.machines.iter().for_each(|machine| machine.set_clock_error(YEAR_S));
    pause(length);
    fleet.machines.iter().for_each(|machine| machine.set_clock_error(0));
}
