//! What operators and time do to servers. An event is a file here, and its line in one of two lists.
//!
//! An event returns when its cause is over and the operator has done what the manual asks for. The cluster need not
//! have recovered by then: the round waits for that, and checks it.

mod clone;
mod deleted_user;
mod guides;
mod hung_home;
mod key_rotation;
mod lasting_faults;
mod maintenance;
mod missing_mount;
mod new_address;
mod new_addresses;
mod new_host_name;
mod outages;
mod reboot;
mod reboot_if_required;
mod reinstall;
mod replace_control;
mod restart;
mod restore;
mod reverted;
mod rolling_reboot;
mod sick_disk;
mod start_ahead;
mod stopped_supervisor;
mod upgrade;
mod weeks_off;
mod wrong_clock;
mod wrong_clocks;

use testkit::Rng;

use crate::fleet::Fleet;
use crate::machine::Machine;

/// The events that a whole round has both on an idle fleet and on a busy one.
pub(crate) const UNDER_ANY_LOAD: &[&Event] = &[
    &restart::EVENT,
    &upgrade::EVENT,
    &reboot::EVENT,
    &new_address::EVENT,
    &new_addresses::EVENT,
    &new_host_name::EVENT,
    &clone::EVENT,
    &weeks_off::EVENT,
    &wrong_clock::EVENT,
    &wrong_clocks::EVENT,
    &start_ahead::EVENT,
    &key_rotation::EVENT,
    &stopped_supervisor::EVENT,
    &rolling_reboot::EVENT,
];

/// The events that submit and judge their own work. A whole round has them once, on an idle fleet.
pub(crate) const WITH_OWN_WORK: &[&Event] = &[
    &guides::EVENT,
    &deleted_user::EVENT,
    &reboot_if_required::EVENT,
    &reinstall::EVENT,
    &reverted::EVENT,
    &replace_control::EVENT,
    &restore::EVENT,
    &outages::SWITCH,
    &outages::HEAD_REBOOT,
    &outages::HEAD_OFF,
    &outages::HEAD_READ_ONLY,
    &sick_disk::FULL,
    &sick_disk::READ_ONLY,
    &sick_disk::FROZEN,
    &maintenance::EVENT,
    &missing_mount::EVENT,
    &hung_home::EVENT,
    &lasting_faults::EVENT,
];

/// The event with which a round from an older release begins.
pub(crate) const UPGRADE: &Event = &upgrade::EVENT;

/// A kind of event.
#[derive(Debug)]
pub(crate) struct Event {
    /// Its name on the command line.
    pub(crate) name: &'static str,
    /// The machines of which a round chooses one.
    pub(crate) targets: fn(&Fleet) -> &[Machine],
    /// Whether the tasks of that machine have to go on without a new attempt.
    pub(crate) keeps_tasks: bool,
    /// The load under which the short round has it, if it has time for it.
    pub(crate) in_short_round: Option<Load>,
    pub(crate) inject: fn(&Fleet, &Machine, &mut Rng),
}

/// What the fleet is doing when an event happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Load {
    /// No task runs.
    Idle,
    /// All kinds of work run, and a long task on the machine of the event.
    Busy,
}

pub(crate) fn all() -> impl Iterator<Item = &'static Event> {
    UNDER_ANY_LOAD.iter().chain(WITH_OWN_WORK).copied()
}

pub(crate) fn named(name: &str) -> Option<&'static Event> {
    all().find(|event| event.name == name)
}

fn any_machine(fleet: &Fleet) -> &[Machine] {
    &fleet.machines
}
