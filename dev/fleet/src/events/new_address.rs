//! The machine gets another address while it runs, as with DHCP. Nobody restarts anything.

use testkit::Rng;

use super::{Event, Load, any_machine};
use crate::fleet::Fleet;
use crate::machine::Machine;

pub(super) const EVENT: Event = Event {
    name: "new-address",
    targets: any_machine,
    keeps_tasks: false,
    in_short_round: Some(Load::Idle),
    inject,
};

fn inject(_: &Fleet, machine: &Machine, _: &mut Rng) {
    machine.take_new_address();
}
