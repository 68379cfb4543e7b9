//! The package that is tested is installed over an older one, or over itself, which restarts the service.

use std::time::Duration;

use testkit::{PATIENCE, Rng};

use super::{Event, Load, any_machine};
use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::{install, polling};

pub(super) const EVENT: Event = Event {
    name: "upgrade",
    targets: any_machine,
    keeps_tasks: true,
    in_short_round: Some(Load::Busy),
    inject,
};

/// The changelog asks for this after an upgrade from 0.2.0. Without it, no task outlasts an outage.
const ALLOW_EXTENSIONS: &str = "windlass cluster outlast --max 30m";

/// Succeeds if the node's certificate was written after the package was installed.
const HAS_NEW_CERTIFICATE: &str =
    "[ $(stat -c %Y /var/lib/windlass/peer/node.pem) -ge $(stat -c %Z /usr/bin/windlass) ]";

fn inject(fleet: &Fleet, machine: &Machine, _: &mut Rng) {
    let daemon = || machine.run("systemctl show --property MainPID --value windlass");
    let (before, was_old) = (daemon(), is_before_0_3(machine));
    install::package(machine, &fleet.package());
    assert_ne!(daemon(), before, "the old daemon still runs on {}", machine.name);

    if was_old && !fleet.machines.iter().any(is_before_0_3) {
        finish_upgrade_to_0_3(fleet);
    }
}

fn is_before_0_3(machine: &Machine) -> bool {
    let version = machine.run("windlass --version");
    version.starts_with("windlass 0.1.") || version.starts_with("windlass 0.2.")
}

fn finish_upgrade_to_0_3(fleet: &Fleet) {
    // It is refused until the cluster has raised its level.
    polling::within(PATIENCE, || fleet.controls()[0].try_run(ALLOW_EXTENSIONS));

    // With a certificate of the old version, a worker would need a token after weeks off.
    for worker in fleet.workers() {
        polling::within(Duration::from_secs(60), || worker.try_run(HAS_NEW_CERTIFICATE));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_changelog_asks_for_the_same_command() {
        let changelog = include_str!("../../../../CHANGELOG.md");
        assert!(changelog.contains(&format!("`{ALLOW_EXTENSIONS}`")));
    }
}
