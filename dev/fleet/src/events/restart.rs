//! The service is restarted. On an idle machine, systemd then removes all cgroups of the node.

use testkit::Rng;

use super::{Event, Load, any_machine};
use crate::fleet::Fleet;
use crate::machine::Machine;

pub(super) const EVENT: Event = Event {
    name: "restart",
    targets: any_machine,
    keeps_tasks: true,
    in_short_round: Some(Load::Idle),
    inject,
};

fn inject(_: &Fleet, machine: &Machine, _: &mut Rng) {
    machine.run("systemctl restart windlass");
}
