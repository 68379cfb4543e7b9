//! The cluster is restored with the commands of the guide.
//!
//! Nobody touches the workers. They have to come back by themselves, without the tasks of the old cluster.

use testkit::Rng;

use super::{Event, replace_control};
use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::{guide, install, polling, probe};

pub(super) const EVENT: Event = Event {
    name: "restore",
    targets: Fleet::controls,
    keeps_tasks: false,
    in_short_round: None,
    inject,
};

const BACK_UP: &str = "
mkdir backup
windlass cluster snapshot save backup/cluster.snap
cp /var/lib/windlass/secrets.key /var/lib/windlass/peer/authority.* backup";

/// Finds the task that the snapshot does not have.
const FIND_TASK: &str = "grep -qsa '^sleep.4321' /proc/[0-9]*/cmdline";

fn inject(fleet: &Fleet, machine: &Machine, _: &mut Rng) {
    machine.run(BACK_UP);
    let worker = &fleet.workers()[0];
    // Such a task does not end with its lease.
    machine
        .run(&format!("windlass run -d --on {} --on-lost wait --cwd / -- sleep 4321", worker.name));
    polling::within(testkit::PATIENCE, || worker.try_run(FIND_TASK));

    for control in fleet.controls() {
        control.run(commands(0));
    }
    machine.run(commands(1));
    for worker in fleet.workers() {
        probe::until_ready(fleet, worker);
    }
    assert!(worker.try_run(FIND_TASK).is_err(), "a task of the old cluster still runs");

    machine.run(commands(2));
    for other in fleet.all_but(machine).filter(|other| other.is_control) {
        replace_control::replace_stopped(other, machine);
    }
    install::until_three_vote(machine);
    machine.run("rm -r backup");
}

fn commands(number: usize) -> &'static str {
    guide::block(guide::OPERATIONS, "### With the Debian package", number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guide_has_each_step() {
        for (number, word) in
            ["windlass down", "--replace", "--old-machines"].into_iter().enumerate()
        {
            assert!(commands(number).contains(word));
        }
    }
}
