//! All machines get other addresses at once, as in a move to another network.
//!
//! The operator then gives the new address of one control node to the command by which the others join.

use testkit::Rng;

use super::{Event, Load};
use crate::fleet::{Fleet, at_once};
use crate::install;
use crate::machine::Machine;

pub(super) const EVENT: Event = Event {
    name: "new-addresses",
    targets: Fleet::controls,
    keeps_tasks: false,
    in_short_round: Some(Load::Idle),
    inject,
};

fn inject(fleet: &Fleet, known: &Machine, _: &mut Rng) {
    fleet.machines.iter().for_each(Machine::take_new_address);
    at_once(fleet.all_but(known), |other| {
        install::join_at(other, &known.address());
        other.run("systemctl restart --no-block windlass");
    });
}
