//! The package that is tested is installed over an older one, or over itself, which restarts the service.

use testkit::Rng;

use super::{Event, Load, any_machine};
use crate::fleet::Fleet;
use crate::install;
use crate::machine::Machine;

pub(super) const EVENT: Event = Event {
    name: "upgrade",
    targets: any_machine,
    keeps_tasks: true,
    in_short_round: Some(Load::Busy),
    inject,
};

fn inject(fleet: &Fleet, machine: &Machine, _: &mut Rng) {
    let daemon = || machine.run("systemctl show --property MainPID --value windlass");
    let before = daemon();
    install::package(machine, &fleet.package());
    assert_ne!(daemon(), before, "the old daemon still runs on {}", machine.name);
}
