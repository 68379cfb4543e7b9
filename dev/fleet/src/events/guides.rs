//! An operator follows the guides for clusters, in a directory that only one machine has.

use testkit::Rng;

use super::Event;
use crate::fleet::Fleet;
use crate::guide;
use crate::machine::Machine;

pub(super) const EVENT: Event = Event {
    name: "guides",
    targets: Fleet::controls,
    keeps_tasks: true,
    in_short_round: None,
    inject,
};

/// Commands with one of these texts are skipped, each for its reason. All others have to succeed.
const LEFT_OUT: [(&str, &str); 13] = [
    ("windlass up", "the package has started the nodes"),
    ("windlass join", "the package has started the nodes"),
    ("laptop.token", "it ends with a remark, and is for two machines"),
    ("mpirun", "the machines have no MPI"),
    ("role=web", "the machines have no labels, and no such service"),
    ("restart-app", "the machines have no such service"),
    ("--reboots", "`rolling-reboot` runs it"),
    ("--file reboot.yaml", "`reboot-if-required` runs it"),
    ("drain OLD", "`replace-control` runs it"),
    ("--force OLD", "`replace-control` runs it"),
    ("windlass down", "`replace-control` and `restore` run it"),
    ("backup/cluster.snap", "`restore` runs it"),
    ("--old-machines", "`restore` runs it"),
];

/// Starts the task that the guide looks into, on another machine, and prints its run.
const START_TRAINING: &str = r#"
windlass run -d --name train --array 3 --on delta --cwd /tmp -- sh -c 'echo half | tee progress.txt; sleep 3600'
timeout 60 sh -c 'until [ -n "$(windlass logs train)" ]; do sleep 0.2; done'
"#;

/// The guide's command after a restore or a recovery.
const UP_RESTORED: &str = "windlass up --data-dir restored";

/// Starts that node, checks that it has the jobs, and stops it. It has a network of its own, so it
/// cannot meet the fleet's cluster, and another port, so it does not replace the saved token.
const TRY_RESTORED: &str = r#"
unshare --net sh -ec '
ip link set lo up
rm -f ready
windlass up --data-dir restored --api 127.0.0.1:7500 --ready-file ready > restored.log 2>&1 &
timeout 60 sh -c "until [ -s ready ]; do sleep 0.2; done"
windlass job show clean --node 127.0.0.1:7500
windlass down --node 127.0.0.1:7500
wait $!'
"#;

fn inject(_: &Fleet, machine: &Machine, _: &mut Rng) {
    let checkout = machine.run("mktemp --directory /root/checkout.XXXX");
    let run = |command: &str| {
        let printed = machine.run(&format!("exec 2>&1; cd {}\n{command}", checkout.trim()));
        // A restore or a recovery warns that the old machines may still run tasks.
        let may_warn = command.contains("--data-dir restored");
        assert!(may_warn || !printed.contains("warning:"), "`{command}` warns: {printed}");
    };

    run("ln -s /var/lib/windlass data");

    let pages = [guide::CLUSTER, guide::SERVERS, guide::SEVERAL_MACHINES, guide::OPERATIONS];
    for command in pages.into_iter().flat_map(guide::commands) {
        if command == UP_RESTORED {
            run(TRY_RESTORED);
            continue;
        }
        if command == "windlass exec 812" {
            let training = machine.run(START_TRAINING);
            run(&format!("echo 'test -s progress.txt' | windlass exec {}", training.trim()));
            continue;
        }
        if LEFT_OUT.iter().any(|(text, _)| command.contains(text)) {
            continue;
        }
        // Alerts stay on the machine, and the members of a gang really get different ones.
        run(&command.replace("monitor.example.org", "localhost").replace(" --share-nodes", ""));
    }

    run("windlass cancel train");

    // The guide only registers its job for all servers.
    run("timeout 120 windlass wait $(windlass schedule run clean)");
    run("windlass job rm clean; windlass job rm heartbeat; windlass alert rm ops");
}
