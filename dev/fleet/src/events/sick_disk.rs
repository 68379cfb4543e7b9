//! The data disk of a worker is full, or that of any node is read-only or frozen.
//!
//! The node has to become `degraded` and name the disk. Its running task goes on, and no element of an array fails.

use checker::Node as _;
use testkit::{PATIENCE, Rng};

use super::{Event, any_machine};
use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::{doctor, polling};

pub(super) const FULL: Event = Event {
    name: "full-disk",
    targets: Fleet::workers,
    keeps_tasks: true,
    in_short_round: None,
    inject: full,
};

pub(super) const READ_ONLY: Event = Event {
    name: "read-only-disk",
    targets: any_machine,
    keeps_tasks: false,
    in_short_round: None,
    inject: read_only,
};

pub(super) const FROZEN: Event = Event {
    name: "frozen-disk",
    targets: any_machine,
    keeps_tasks: true,
    in_short_round: None,
    inject: frozen,
};

fn full(fleet: &Fleet, machine: &Machine, _: &mut Rng) {
    // `fallocate` takes no space on the host, but leaves a few blocks.
    let fault = "cd /var/lib/windlass
        fallocate --length 1T filler || head --bytes 100M /dev/zero >> filler || true";
    let advised = check(fleet, machine, fault, "rm /var/lib/windlass/filler");
    assert_eq!(advised, "df -h /var/lib/windlass");
}

fn read_only(fleet: &Fleet, machine: &Machine, _: &mut Rng) {
    // ext4 then refuses all writes until it is mounted again, as it does after an error of the disk.
    let advised = check(fleet, machine, "mount -o remount,abort /var/lib/windlass", "true");
    assert_eq!(advised, "systemctl reboot");
    machine.reboot();
}

fn frozen(fleet: &Fleet, machine: &Machine, _: &mut Rng) {
    let repair = r#"fsfreeze --unfreeze "$(stat --format %m /var/lib/windlass)""#;
    let advised = check(fleet, machine, "fsfreeze --freeze /var/lib/windlass", repair);
    assert_eq!(advised, repair);
}

/// Runs the script `fault` on the machine, checks the cluster, and then runs `repair`.
/// Returns the command that `doctor` has advised, which differs for each cause.
fn check(fleet: &Fleet, machine: &Machine, fault: &str, repair: &str) -> String {
    let client = fleet.all_but(machine).find(|other| other.is_control).unwrap();
    let name = machine.name;
    let task = client.run(&format!("windlass run -d --on {name} --cpus 0.1 -- sleep 7777"));
    let process = || machine.try_run("pgrep --exact --full 'sleep 7777'");
    let pid = polling::within(PATIENCE, process);

    let repair = Repair { machine, script: repair };
    machine.run(fault);
    let array = client.run("windlass run -d --array 1-50 -- echo hello");
    polling::within(Machine::LEASE * 3, || {
        let node = fleet.node_of(machine)?;
        if node["state"] != "degraded" || !node["reason"].to_string().contains("disk") {
            return Err(format!("{name} is not degraded for its disk: {node:#}"));
        }
        Ok(())
    });
    let advised = doctor::until_found(client, &["node_degraded"], Some(machine));
    doctor::until_found(machine, &["node_degraded", "disk_failed"], Some(machine));
    client.run("timeout 60 windlass run --array 1-50 -- echo hello");

    assert_eq!(process(), Ok(pid), "the running task has not gone on");
    client.run(&format!("windlass cancel {}", task.trim()));
    polling::within(PATIENCE, || match process() {
        Ok(_) => Err("the canceled task still runs".to_owned()),
        Err(_) => Ok(()),
    });

    // An element that has started on a frozen disk can store its output only afterwards.
    drop(repair);
    fleet.until_succeeded(array.trim(), Machine::LEASE * 4);
    advised
}

/// Runs a script on drop, so also after a failure: processes that wait for a frozen disk cannot be killed.
struct Repair<'a> {
    machine: &'a Machine,
    script: &'a str,
}

impl Drop for Repair<'_> {
    fn drop(&mut self) {
        if let Err(failure) = self.machine.try_run(self.script) {
            eprintln!("{failure}");
        }
    }
}
