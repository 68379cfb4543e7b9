//! The workers lose all control nodes for longer than a lease, while they run old tasks and an `srun` on two nodes.
//!
//! Each outage is shorter than half the age of that work, so none of it may be stopped or started again.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use checker::Node as _;
use testkit::{PATIENCE, pause};

use super::Event;
use crate::fleet::{Fleet, at_once};
use crate::machine::Machine;
use crate::{doctor, polling, probe};

pub(super) const SWITCH: Event = Event {
    name: "switch-outage",
    targets: Fleet::controls,
    keeps_tasks: false,
    in_short_round: None,
    inject: |fleet, client, _| {
        with_old_work(fleet, client, Duration::from_secs(150), || switch_off(fleet, BEYOND_LEASE))
    },
};

pub(super) const HEAD_REBOOT: Event = Event {
    name: "head-reboot",
    targets: Fleet::controls,
    keeps_tasks: false,
    in_short_round: None,
    inject: |fleet, client, _| {
        with_old_work(fleet, client, Duration::from_secs(200), || controls_off(fleet, BEYOND_LEASE))
    },
};

pub(super) const HEAD_OFF: Event = Event {
    name: "head-off",
    targets: Fleet::controls,
    keeps_tasks: false,
    in_short_round: None,
    inject: |fleet, client, _| {
        with_old_work(fleet, client, Duration::from_secs(600), || {
            controls_off(fleet, Duration::from_secs(240))
        })
    },
};

pub(super) const HEAD_READ_ONLY: Event = Event {
    name: "head-read-only",
    targets: Fleet::controls,
    keeps_tasks: false,
    in_short_round: None,
    inject: |fleet, client, _| {
        with_old_work(fleet, client, Duration::from_secs(200), || controls_read_only(fleet, client))
    },
};

const BEYOND_LEASE: Duration = Duration::from_secs(45);

/// Notes its start, prints a line during the outage, and ends when it is told to.
const TASK: &str = "echo $WINDLASS_RUN $WINDLASS_NODE_NAME >> starts
until [ -e outage ]; do sleep 1; done
sleep 20; echo rank $SLURM_PROCID goes on
until [ -e end ]; do sleep 1; done";

fn switch_off(fleet: &Fleet, duration: Duration) {
    fleet.machines.iter().for_each(Machine::cut_off);
    let begun = Instant::now();
    doctor::until_found(&fleet.controls()[0], &["no_leader"], None);
    pause(duration.saturating_sub(begun.elapsed()));
    fleet.machines.iter().for_each(Machine::reconnect);
}

/// For the workers, this is the same as the reboot of a cluster's only control node.
fn controls_off(fleet: &Fleet, duration: Duration) {
    at_once(fleet.controls(), Machine::shut_down);
    let begun = Instant::now();
    doctor::until_found(&fleet.workers()[0], &["unreachable"], None);
    pause(duration.saturating_sub(begun.elapsed()));
    at_once(fleet.controls(), Machine::boot);
}

/// No control node can take over, as with a cluster's only one. The daemons have to give the reason,
/// and to return without the help of systemd.
fn controls_read_only(fleet: &Fleet, client: &Machine) {
    let daemon = |machine: &Machine| machine.run("systemctl show --property MainPID windlass");
    let daemons = || Vec::from_iter(fleet.controls().iter().map(daemon));
    let before = daemons();

    // Unlike an aborted ext4, this can be undone while the node runs. The mount is prepared
    // elsewhere, because it cannot become read-only while a file is being written through it.
    at_once(fleet.controls(), |machine| {
        machine.run(
            "mount --mkdir --bind -o ro,private /var/lib/windlass /run/read-only
             mount --bind /run/read-only /var/lib/windlass
             umount /run/read-only",
        );
    });
    polling::within(PATIENCE, || {
        // A node notices the fault when it writes the history of a run.
        let _ = client.try_run("timeout 5 windlass run -- true");
        let ask =
            "timeout 5 windlass node ls 2>&1 | grep 'is degraded: its data disk is read-only'";
        let refusing = fleet.controls().iter().filter(|one| one.try_run(ask).is_ok()).count();
        if refusing * 2 <= fleet.controls().len() {
            return Err(format!("only {refusing} control nodes give the reason"));
        }
        Ok(())
    });
    let begun = Instant::now();
    doctor::until_found(client, &["disk_failed"], Some(client));
    pause(Machine::LEASE.saturating_sub(begun.elapsed()));

    at_once(fleet.controls(), |machine| {
        machine.run("umount --lazy /var/lib/windlass");
    });
    at_once(fleet.controls(), |machine| probe::until_ready(fleet, machine));
    assert_eq!(daemons(), before, "a daemon has exited");
}

/// Lets work reach this age before the outage, and fails unless it goes on to its end undisturbed.
fn with_old_work(fleet: &Fleet, client: &Machine, age: Duration, outage: impl FnOnce()) {
    let dir = tempfile::tempdir_in(fleet.site.shared()).unwrap().keep();
    let read = |name| fs::read_to_string(dir.join(name)).unwrap_or_default();
    let runs = submit(fleet, client, &dir);
    let starts = polling::within(PATIENCE, || {
        let starts = read("starts");
        if starts.lines().count() < 2 * fleet.workers().len() {
            return Err(format!("only these have started: {starts}{}", read("output")));
        }
        Ok(starts)
    });

    pause(age);
    fs::write(dir.join("outage"), "").unwrap();
    outage();
    at_once(&fleet.machines, |machine| probe::until_ready(fleet, machine));

    fs::write(dir.join("end"), "").unwrap();
    for run in runs.lines() {
        fleet.until_succeeded(run, Machine::LEASE * 4);
    }
    assert_eq!(read("starts"), starts, "a task has started again");
    let output = read("output");
    for rank in 0..fleet.workers().len() {
        assert_eq!(output.matches(&format!("rank {rank} goes on")).count(), 1, "{output}");
    }
}

/// Submits a task for each worker, and a job of `sbatch` for both. Returns a line for each run.
fn submit(fleet: &Fleet, client: &Machine, dir: &Path) -> String {
    fs::write(dir.join("task"), TASK).unwrap();
    at_once(&fleet.machines, |machine| {
        machine.run("command -v srun || windlass slurm link /usr/local/bin");
    });

    let [one, other] = [0, 1].map(|at| fleet.workers()[at].name);
    client.run(&format!(
        "cd {}
         windlass run -d --cpus 0.1 --on {one} -- sh task
         windlass run -d --cpus 0.1 --on {other} -- sh task
         sbatch --parsable -N2 -w {one},{other} -o output --wrap 'srun sh task'",
        dir.display()
    ))
}
