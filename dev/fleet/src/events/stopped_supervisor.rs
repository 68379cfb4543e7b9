//! The supervisor gets SIGSTOP, and nobody sends SIGCONT.

use testkit::Rng;

use super::{Event, any_machine};
use crate::fleet::Fleet;
use crate::machine::Machine;

pub(super) const EVENT: Event = Event {
    name: "stopped-supervisor",
    targets: any_machine,
    keeps_tasks: true,
    in_short_round: None,
    inject,
};

fn inject(_: &Fleet, machine: &Machine, _: &mut Rng) {
    // With the brackets, the pattern does not match the shell that runs this line.
    machine.run("pkill -STOP --full '_[_]supervisor'");
}
