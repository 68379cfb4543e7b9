//! The machine gets another host name, and its service is restarted. The other machines may still have the old name in
//! their command to join.

use testkit::Rng;

use super::{Event, Load, any_machine};
use crate::fleet::Fleet;
use crate::machine::Machine;

pub(super) const EVENT: Event = Event {
    name: "new-host-name",
    targets: any_machine,
    keeps_tasks: true,
    in_short_round: Some(Load::Idle),
    inject,
};

fn inject(_: &Fleet, machine: &Machine, rng: &mut Rng) {
    machine.set_host_name(&format!("{}-{}", machine.name, rng.from(1_000, 10_000)));
    machine.run("systemctl restart windlass");
}
