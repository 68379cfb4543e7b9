//! The package is removed and installed again. The node has to come back by itself, as the member that it was.

use testkit::Rng;

use super::{Event, any_machine};
use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::{install, probe};

pub(super) const EVENT: Event = Event {
    name: "reinstall",
    targets: any_machine,
    keeps_tasks: false,
    in_short_round: None,
    inject,
};

fn inject(fleet: &Fleet, machine: &Machine, _: &mut Rng) {
    let node = machine.node_id().unwrap();
    machine.run("apt remove --yes windlass");
    assert!(machine.try_run("systemctl is-active windlass").is_err(), "its node still runs");

    install::package(machine, &fleet.package());
    machine.run("systemctl is-enabled windlass");
    probe::until_ready(fleet, machine);
    assert_eq!(machine.node_id().unwrap(), node);
}
