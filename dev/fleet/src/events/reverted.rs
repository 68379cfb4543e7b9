//! A control node is reverted to an older copy of its data. `doctor` has to name that, there and elsewhere, and its
//! repair has to work.

use testkit::Rng;

use super::Event;
use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::{doctor, install, probe};

pub(super) const EVENT: Event = Event {
    name: "reverted",
    targets: Fleet::controls,
    keeps_tasks: false,
    in_short_round: None,
    inject,
};

const STOP: &str = "windlass down; systemctl stop windlass";

fn inject(fleet: &Fleet, machine: &Machine, _: &mut Rng) {
    let client = fleet.all_but(machine).find(|other| other.is_control).unwrap();
    machine.run(STOP);
    machine.run("cp -a /var/lib/windlass /root/image; systemctl start windlass");
    probe::until_ready(fleet, machine);
    probe::run_process(fleet, machine, machine);

    machine.run(STOP);
    machine.run(
        "find /var/lib/windlass -mindepth 1 -delete
         cp -a /root/image/. /var/lib/windlass
         rm -r /root/image
         systemctl start windlass",
    );
    doctor::until_found(machine, &["data_reverted"], Some(machine));
    let command = doctor::until_found(client, &["data_reverted"], Some(machine));
    assert!(machine.log().unwrap().contains("this node runs on an older copy of its data"));

    machine.run(&command);
    install::until_three_vote(client);
}
