//! The packaged service with a real systemd: which tasks continue, and which are stopped.

use std::path::Path;
use std::time::{Duration, Instant};

use fleet::SingleMachine;

use crate::{file, package};

/// The address is explicit, since the configuration of the machine names another node.
const WINDLASS: &str = "windlass -N 127.0.0.1:7400";

/// A new machine on which the package is installed, and nothing is started.
fn machine_with_package() -> SingleMachine {
    let dir = tempfile::tempdir().unwrap();
    package(dir.path(), &["deb"], None);
    let machine = SingleMachine::new();
    let deb = machine.bring(&file(dir.path(), ".deb"));
    machine.run(&format!("apt-get install -y -qq {}", deb.display()));
    machine
}

/// Waits until every task is running with this attempt number.
fn until_running(machine: &SingleMachine, tasks: &[u32], attempt: u32) {
    for task in tasks {
        let running = format!("grep -q '^attempt *{attempt} on .*running'");
        machine.until(&format!("{WINDLASS} status {task}/main | {running}"));
    }
}

#[test]
fn tasks_survive_a_restart_and_stop_with_the_machine_or_the_package() {
    let machine = machine_with_package();
    machine.run("systemctl enable --now windlass");
    // The clients of this machine use another node, which must not be affected.
    machine.run("echo 'node: 127.0.0.1:1' > /etc/windlass/windlass.yaml");
    let polite = "trap \"exit 0\" TERM; while :; do sleep 0.1; done";
    machine.run(&format!("{WINDLASS} run -d -- sh -c '{polite}'; {WINDLASS} run -d -- sleep 1000"));
    until_running(&machine, &[1, 2], 1);
    machine.run("systemctl restart windlass");
    until_running(&machine, &[1, 2], 1);
    let begun = Instant::now();
    machine.shut_down();
    let took = begun.elapsed();
    assert!(took < Duration::from_secs(60), "the machine took {took:?} to shut down");

    machine.boot();
    until_running(&machine, &[1, 2], 2);
    for task in [1, 2] {
        let status = machine.run(&format!("{WINDLASS} status {task}/main"));
        assert!(status.contains("down: its node was brought down"), "{status}");
    }
    // Removing the package also stops tasks left by a stopped service.
    machine.run("systemctl stop windlass && pgrep -x sleep && dpkg -r windlass");
    let left = machine.run("cat /proc/[0-9]*/cgroup | grep windlass || echo none");
    assert_eq!(left, "none\n");
}

#[test]
fn systemd_keeps_restarting_a_failing_node() {
    let machine = SingleMachine::new();
    let unit = Path::new(env!("CARGO_MANIFEST_DIR")).join("../packaging/windlass.service");
    machine.run(&format!("cp {} /", machine.bring(&unit).display()));
    // A program that logs each start and fails at once.
    machine.run(
        "printf '#!/bin/sh\\necho >> /starts; exit 1\\n' > /usr/bin/windlass; chmod 755 /usr/bin/windlass; \
         sed 's/^RestartSec=.*/RestartSec=10ms/' /windlass.service > /etc/systemd/system/windlass.service; \
         systemctl daemon-reload; systemctl start --no-block windlass",
    );
    machine.until("[ $(wc -l < /starts) -gt 12 ]");
}

#[test]
fn after_the_commands_of_the_guide_two_users_run_sbatch_as_themselves() {
    let machine = machine_with_package();
    machine.run("groupadd lab && useradd -m -G lab ann && useradd -m -G lab bob");

    let guide = include_str!("../../../docs/guides/people.md");
    let commands: Vec<_> = guide.split("```").nth(1).unwrap().lines().skip(1).collect();
    assert!(commands.len() <= 3, "{commands:?}");
    machine.run(&commands.join(" && "));
    for user in ["ann", "bob"] {
        let job = "sbatch -Q --wait -o out --wrap 'id -un' && cat out || ! windlass why last";
        assert_eq!(machine.run(&format!("runuser -l {user} -c \"{job}\"")), format!("{user}\n"));
    }
    let listed = machine.run("runuser -l bob -c 'sacct -a -X -n -P -o user'");
    assert_eq!(listed, "ann\nbob\n");
}
