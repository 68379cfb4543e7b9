//! The rule after each event: every node shows `ready` again, really runs a process, and its output arrives.

use std::time::Duration;

use checker::Node as _;

use crate::fleet::{Fleet, at_once};
use crate::machine::Machine;
use crate::polling;

/// A node may have to wait for its old lease, and still shows `ready` for as long after it has lost contact.
const TIMEOUT: Duration = Machine::LEASE.saturating_mul(4);

/// Fails unless the rule holds for all nodes.
pub(crate) fn all(fleet: &Fleet) {
    at_once(&fleet.machines, |machine| until_ready(fleet, machine));
    at_once(&fleet.machines, |machine| {
        // A control node asks the next one, so that the output always has to cross the network.
        let place = fleet.machines.iter().position(|other| other.name == machine.name).unwrap();
        let controls = fleet.controls();
        run_process(fleet, machine, &controls[(place + 1) % controls.len()]);
    });
}

/// Waits until the node of a machine has started, and shows `ready`.
pub(crate) fn until_ready(fleet: &Fleet, machine: &Machine) {
    polling::within(TIMEOUT, || {
        let node = fleet.node_of(machine)?;
        if node["state"] != "ready" {
            return Err(format!("{} is not ready: {node:#}", machine.name));
        }
        assert_eq!(node["name"], machine.name, "a node keeps the name of its first start");
        machine.try_run("systemctl is-active windlass")
    });
}

/// Fails unless a task that is submitted at `client` prints a secret and the boot id of the machine.
pub(crate) fn run_process(fleet: &Fleet, machine: &Machine, client: &Machine) {
    let (node, timeout_s) = (machine.node_id().unwrap(), TIMEOUT.as_secs());
    let printed = client.try_run(&format!(
        "WORD=unsealed timeout {timeout_s} windlass run --on {node} --cpus 0.1 --secret-env WORD -- \
         sh -c 'echo $(echo $WORD | tr a-z A-Z) $(cat /proc/sys/kernel/random/boot_id)'"
    ));

    let expected = format!("UNSEALED {}", machine.boot_id());
    // An attempt that was lost with the event may have printed something before.
    if printed.as_ref().is_ok_and(|printed| printed.lines().last() == Some(&expected)) {
        return;
    }
    let state = fleet.node_of(machine).map(|node| node["state"].to_string());
    panic!(
        "{} shows {}, but its task has not printed `{expected}`: {}",
        machine.name,
        state.unwrap_or_else(|failure| failure),
        printed.unwrap_or_else(|failure| failure)
    );
}
