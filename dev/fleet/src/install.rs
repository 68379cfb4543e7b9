//! Makes a cluster of new machines, with the commands of the guide and no other settings.
//!
//! The commands are read from the guide itself, so a change that breaks them there fails here.

use std::path::Path;

use checker::Node as _;
use testkit::PATIENCE;

use crate::fleet::{Fleet, at_once};
use crate::machine::Machine;
use crate::{guide, polling};

const SECTION: &str = "## From the Debian package";

/// Boots all machines, installs this package, and waits until the cluster would survive the loss of one of them.
pub(crate) fn cluster(fleet: &Fleet, package: &Path) {
    fleet.machines.iter().for_each(Machine::create);
    at_once(&fleet.machines, |machine| {
        machine.boot();
        self::package(machine, package);
    });

    let (first, other_controls) = fleet.controls().split_first().unwrap();
    first.run(commands_of_guide(0));
    let for_controls = first.run("cat join-token");
    let for_workers = first.succeed(&["cluster", "token", "--uses", "2", "--roles", "worker"]);
    at_once(other_controls, |machine| join(machine, first, &for_controls));
    at_once(fleet.workers(), |machine| join(machine, first, &for_workers));
    // The last step of the guide keeps the first machine from ever beginning a second cluster.
    join(first, &other_controls[0], &for_controls);
    until_three_vote(first);
}

/// Waits until the cluster would survive the loss of a machine.
pub(crate) fn until_three_vote(client: &Machine) {
    polling::within(PATIENCE, || {
        let status = client.try_run("windlass cluster status")?;
        status.contains("the loss of any one machine").then_some(()).ok_or(status)
    });
}

/// Installs a package, also over one of the same version.
pub(crate) fn package(machine: &Machine, package: &Path) {
    machine.run(&format!("apt install --yes --reinstall {}", package.display()));
}

/// Makes the service join at this host from its next start on, and starts it if it is not running.
pub(crate) fn join_at(machine: &Machine, host: &str) {
    machine.run(&commands_of_guide(1).replace("NAME-OF-THE-FIRST", host));
}

/// Gives a machine this token, and starts its service.
pub(crate) fn join(machine: &Machine, through: &Machine, token: &str) {
    machine.run(&format!("umask 077; echo {} > /etc/windlass/join-token", token.trim()));
    join_at(machine, &through.host_name());
}

/// A block of commands from the section about the package.
fn commands_of_guide(number: usize) -> &'static str {
    guide::block(guide::CLUSTER, SECTION, number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guide_has_the_commands_to_begin_and_to_join() {
        assert!(commands_of_guide(0).contains("> join-token"));
        assert!(commands_of_guide(1).contains("NAME-OF-THE-FIRST"));
    }
}
