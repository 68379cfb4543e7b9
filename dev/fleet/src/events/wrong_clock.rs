//! The clock of one machine is wrong for some seconds, in which its service may be restarted, and is then corrected.

use checker::any;
use testkit::{Rng, pause};

use super::{Event, Load, any_machine};
use crate::clock::{HOUR_S, YEAR_S};
use crate::fleet::Fleet;
use crate::machine::Machine;

pub(super) const EVENT: Event = Event {
    name: "wrong-clock",
    targets: any_machine,
    keeps_tasks: false,
    in_short_round: Some(Load::Busy),
    inject,
};

fn inject(fleet: &Fleet, machine: &Machine, rng: &mut Rng) {
    // A hardware clock in local time, a wrong year, and a hardware clock without a battery.
    let to_1970_s = HOUR_S - (fleet.site.clock().now_ms() / 1_000) as i64;
    let error_s = *any(&[9 * HOUR_S, -9 * HOUR_S, YEAR_S, to_1970_s], rng);
    let restarts = rng.from(0, 2) == 0;
    println!("        it is {} h off; a restart: {restarts}", error_s / HOUR_S);

    machine.set_clock_error(error_s);
    if restarts {
        // With such a clock the node may not become ready.
        machine.run("systemctl restart --no-block windlass");
    }
    pause(rng.ms(6_000, 12_000));
    machine.set_clock_error(0);
}
