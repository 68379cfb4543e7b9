//! The machine is rebooted without a drain.

use testkit::Rng;

use super::{Event, Load, any_machine};
use crate::fleet::Fleet;
use crate::machine::Machine;

pub(super) const EVENT: Event = Event {
    name: "reboot",
    targets: any_machine,
    keeps_tasks: false,
    in_short_round: Some(Load::Busy),
    inject,
};

fn inject(_: &Fleet, machine: &Machine, _: &mut Rng) {
    machine.reboot();
}
