//! All nodes are restarted while their clocks are a year ahead, which they cannot tell from a year of outage.
//!
//! When the clocks are corrected, `cluster status` has to name the command that resets the time of the cluster.

use testkit::{PATIENCE, Rng};

use super::{Event, any_machine};
use crate::clock::YEAR_S;
use crate::fleet::{Fleet, at_once};
use crate::machine::Machine;
use crate::{doctor, polling, probe};

pub(super) const EVENT: Event = Event {
    name: "start-ahead",
    targets: any_machine,
    keeps_tasks: false,
    in_short_round: None,
    inject,
};

const REPAIR: &str = "windlass cluster reset-time";

fn inject(fleet: &Fleet, _: &Machine, _: &mut Rng) {
    at_once(&fleet.machines, |machine| _ = machine.run("systemctl stop windlass"));
    fleet.machines.iter().for_each(|machine| machine.set_clock_error(YEAR_S));
    at_once(fleet.controls(), |machine| _ = machine.run("systemctl start windlass"));
    at_once(fleet.workers(), |machine| _ = machine.run("systemctl start --no-block windlass"));
    at_once(fleet.controls(), |machine| probe::until_ready(fleet, machine));

    fleet.machines.iter().for_each(|machine| machine.set_clock_error(0));
    let control = &fleet.controls()[0];
    polling::within(PATIENCE, || {
        let status = control.try_run("windlass cluster status")?;
        status.contains(REPAIR).then_some(()).ok_or(status)
    });
    assert_eq!(doctor::until_found(control, &["clock_wrong"], None), REPAIR);
    control.run(REPAIR);
}
