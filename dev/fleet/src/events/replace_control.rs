//! A control node is replaced with the commands of the guide. Its machine comes back with an empty disk.

use checker::Node as _;
use testkit::Rng;

use super::Event;
use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::{guide, install, polling};

pub(super) const EVENT: Event = Event {
    name: "replace-control",
    targets: Fleet::controls,
    keeps_tasks: false,
    in_short_round: None,
    inject,
};

const SECTION: &str = "## Replacing a control node";

fn inject(fleet: &Fleet, machine: &Machine, _: &mut Rng) {
    let client = fleet.all_but(machine).find(|other| other.is_control).unwrap();
    let old = machine.node_id().unwrap();
    machine.run(&commands(0, machine));
    replace_stopped(machine, client);
    install::until_three_vote(client);
    assert_ne!(machine.node_id().unwrap(), old);
}

/// Removes the node of a machine, and lets the machine join as a new one.
pub(super) fn replace_stopped(machine: &Machine, client: &Machine) {
    // The first command is refused until the leader misses the node, and the second while the vote moves.
    for command in commands(1, machine).lines() {
        let command = command.replace("--force", "--force --yes");
        polling::within(Machine::LEASE * 2, || client.try_run(&command));
    }
    machine.run(&commands(2, machine));
    // A new node is named after its host, which an earlier event may have renamed.
    machine.set_host_name(machine.name);
    install::join(machine, client, &client.run("cat join-token"));
}

fn commands(number: usize, machine: &Machine) -> String {
    guide::block(guide::OPERATIONS, SECTION, number).replace("OLD", machine.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guide_has_each_step() {
        for (number, word) in ["drain OLD", "--force OLD", "-delete"].into_iter().enumerate() {
            assert!(guide::block(guide::OPERATIONS, SECTION, number).contains(word));
        }
    }
}
