//! A running worker is cloned with its disks, and the clone is switched on beside it.
//!
//! The clone has to give up with an error that says how to join, and the original has to keep its tasks.

use checker::Node as _;
use testkit::Rng;

use super::{Event, Load};
use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::{doctor, polling};

pub(super) const EVENT: Event = Event {
    name: "clone",
    targets: Fleet::workers,
    keeps_tasks: true,
    in_short_round: Some(Load::Busy),
    inject,
};

fn inject(fleet: &Fleet, original: &Machine, _: &mut Rng) {
    let clone = Machine { name: "clone", is_control: false, site: fleet.site.clone() };
    // A fleet that is kept may still have one from a failure.
    if clone.exists() {
        clone.destroy();
    }
    clone.create_as_copy_of(original);
    clone.boot();

    // Until the lease of the original could have expired, the clone may be that machine after a move.
    let log = polling::within(Machine::LEASE * 4, || {
        let log = clone.run("journalctl --boot --unit windlass --output cat");
        let has_given_up = log.contains("Failed with result 'exit-code'");
        if has_given_up { Ok(log) } else { Err(format!("the clone has not given up:\n{log}")) }
    });
    assert!(log.contains("windlass join"), "the clone does not say what to do:\n{log}");
    doctor::until_found(&clone, &["start_failed"], None);
    clone.destroy();
}
