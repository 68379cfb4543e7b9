//! The clocks of all machines are a year ahead for some seconds, as with a faulty time server.
//!
//! Afterwards the operator resets the time of the cluster, if `cluster status` asks for that.

use testkit::{PATIENCE, Rng, pause};

use super::{Event, Load, any_machine};
use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::polling;

pub(super) const EVENT: Event = Event {
    name: "wrong-clocks",
    targets: any_machine,
    keeps_tasks: false,
    in_short_round: Load::Busy,
    inject,
};

const YEAR_S: i64 = 365 * 24 * 3_600;
const REPAIR: &str = "windlass cluster reset-time";

fn inject(fleet: &Fleet, _: &Machine, rng: &mut Rng) {
    let set_all = |ahead_s| fleet.machines.iter().for_each(|machine| machine.clock().set(ahead_s));
    let true_ahead_s = fleet.site.clock().ahead_s();
    set_all(true_ahead_s + YEAR_S);
    pause(rng.ms(6_000, 8_000));
    set_all(true_ahead_s);

    let control = &fleet.controls()[0];
    if polling::within(PATIENCE, || control.try_run("windlass cluster status")).contains(REPAIR) {
        println!("        {REPAIR}");
        control.run(REPAIR);
    }
}
