//! The command of the guide reboots all machines, the leader among them.
//!
//! Each has to boot exactly once, and only after the one before it is back. One stays off for longer than its lease.

use std::collections::BTreeSet;
use std::time::Duration;

use checker::Node as _;
use testkit::Rng;

use super::{Event, any_machine};
use crate::fleet::{Fleet, at_once};
use crate::guide;
use crate::machine::Machine;

pub(super) const EVENT: Event = Event {
    name: "rolling-reboot",
    targets: any_machine,
    keeps_tasks: false,
    in_short_round: None,
    inject,
};

const TIMEOUT: Duration = Duration::from_secs(600);
const DROP_IN: &str = "/etc/systemd/system/windlass.service.d/rolling-reboot.conf";

fn inject(fleet: &Fleet, slow: &Machine, _: &mut Rng) {
    let log = fleet.site.shared().join("reboots");
    std::fs::write(&log, "").unwrap();
    at_once(&fleet.machines, |machine| {
        let delay_s = if machine.name == slow.name { Machine::LEASE.as_secs() + 10 } else { 0 };
        let note = format!("echo {} >> {}", machine.name, log.display());
        machine.run(&format!(
            r#"printf '%s\n' [Service] 'ExecStopPost=sh -c "{note}"' 'ExecStartPre=sh -c "sleep {delay_s}; {note}"' > {DROP_IN}
               systemctl daemon-reload"#
        ));
    });
    let boot_ids = || BTreeSet::from_iter(fleet.machines.iter().map(Machine::boot_id));
    let old_boots = boot_ids();

    let commands = guide::commands(guide::SERVERS);
    let command =
        commands.iter().find(|line| line.contains("--reboots")).expect("the guide has it");
    // The first machine may go down before a command there has printed the number of the run.
    let run = fleet.controls().last().unwrap().run(command);
    fleet.until_succeeded(run.trim(), TIMEOUT);

    assert!(boot_ids().is_disjoint(&old_boots), "a machine has not rebooted");
    // Each machine has noted its name at the stop of its node, and at the start.
    let log = std::fs::read_to_string(log).unwrap();
    let names = Vec::from_iter(log.lines());
    assert_eq!(names.len(), 2 * fleet.machines.len(), "a node has restarted twice: {names:?}");
    assert!(names.chunks(2).all(|pair| pair[0] == pair[1]), "two were down at once: {names:?}");

    at_once(&fleet.machines, |machine| {
        machine.run(&format!("rm {DROP_IN}; systemctl daemon-reload"));
    });
}
