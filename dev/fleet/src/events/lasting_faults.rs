//! One fault after the other lasts until `doctor` has named it, and is then repaired as that advises.

use testkit::Rng;

use super::{Event, any_machine};
use crate::clock::{HOUR_S, YEAR_S};
use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::{doctor, polling, probe};

pub(super) const EVENT: Event = Event {
    name: "lasting-faults",
    targets: any_machine,
    keeps_tasks: false,
    in_short_round: None,
    inject,
};

const SILENT: &[&str] = &["node_disconnected", "node_lost"];

fn inject(fleet: &Fleet, machine: &Machine, _: &mut Rng) {
    let client = fleet.all_but(machine).find(|other| other.is_control).unwrap();
    let until_repaired = || {
        probe::until_ready(fleet, machine);
        doctor::until_healthy(fleet);
    };

    let faults: [fn(&Machine, &Machine); 5] = [stopped, damaged, cut_off, one_way, no_program];
    for fault in faults {
        fault(machine, client);
        until_repaired();
    }

    let to_1970_s = HOUR_S - (fleet.site.clock().now_ms() / 1_000) as i64;
    for error_s in [60, 9 * HOUR_S, -9 * HOUR_S, YEAR_S, to_1970_s] {
        wrong_clock(machine, client, error_s);
        until_repaired();
    }

    no_majority(fleet);
}

fn stopped(machine: &Machine, client: &Machine) {
    machine.run("systemctl stop windlass");
    doctor::until_found(machine, &["node_stopped"], None);
    start_as_advised(machine, client);
}

/// For some seconds after a stop, gossip still counts the node as alive, and the advice is to examine it.
fn start_as_advised(machine: &Machine, client: &Machine) {
    let command = polling::within(doctor::TIMEOUT, || {
        let command = doctor::find(client, SILENT, Some(machine))?;
        if command == "windlass doctor" {
            return Err(format!("{} is taken for cut off, not for stopped", machine.name));
        }
        Ok(command)
    });
    machine.run(&command);
}

/// The node does not start, because its certificate is damaged.
fn damaged(machine: &Machine, _: &Machine) {
    machine.run(
        "systemctl stop windlass
         cp /var/lib/windlass/peer/node.pem /root/node.pem
         echo damaged > /var/lib/windlass/peer/node.pem
         systemctl start --no-block windlass",
    );
    doctor::until_found(machine, &["start_failed"], None);
    let command = doctor::until_found(machine, &["certificate_invalid"], None);
    machine.run("cp /root/node.pem /var/lib/windlass/peer/node.pem; rm /root/node.pem");
    machine.run(&command);
}

fn cut_off(machine: &Machine, client: &Machine) {
    machine.cut_off();
    doctor::until_found(client, SILENT, Some(machine));
    doctor::until_found(machine, &["no_leader", "unreachable"], None);
    machine.reconnect();
}

/// The machine cannot call the client, which can still call it.
fn one_way(machine: &Machine, client: &Machine) {
    machine.block_calls_to(client);
    doctor::until_found(client, &["unreachable"], Some(client));
    let page = client.run("windlass doctor || true");
    machine.allow_calls_to(client);
    assert!(page.contains(&format!("could not be called from {}", machine.name)), "{page}");
}

/// The node shows `ready`, so only a real process finds the fault.
fn no_program(machine: &Machine, client: &Machine) {
    machine.run("chmod -x /usr/bin/echo");
    let failed = client.try_run("windlass doctor --run");
    machine.run("chmod +x /usr/bin/echo");

    let page = failed.unwrap_err();
    assert!(page.contains(&format!("a process on node {} has not", machine.name)), "{page}");
    polling::within(doctor::TIMEOUT, || client.try_run("windlass doctor --run"));
}

/// With a clock that is far off, a node may lose all connections. Then only its own machine knows why.
fn wrong_clock(machine: &Machine, client: &Machine, error_s: i64) {
    let kinds = ["clock_wrong", "certificate_invalid"];
    machine.set_clock_error(error_s);
    let command = polling::within(doctor::TIMEOUT, || {
        if let Ok(command) = doctor::find(client, &kinds, Some(machine)) {
            return Ok(command);
        }
        doctor::find(client, SILENT, Some(machine))?;
        doctor::find(machine, &kinds, Some(machine))
            .or_else(|_| doctor::find(machine, &kinds, None))
    });

    // The machines have no time service, so this stands in for the command.
    machine.set_clock_error(0);
    assert_eq!(command, "timedatectl set-ntp true");
}

fn no_majority(fleet: &Fleet) {
    let (client, others) = fleet.controls().split_first().unwrap();
    for other in others {
        other.run("systemctl stop windlass");
    }

    doctor::until_found(client, &["no_leader"], None);
    for other in others {
        start_as_advised(other, client);
    }
}
