//! Tests Windlass as it is deployed: on five machines with systemd, from the Debian package, with default settings.
//!
//! Other tests start bare processes, and break them. This one does what happens to healthy servers every month:
//! restarts, upgrades, new addresses, wrong clocks. `cargo xtask fleet` builds the packages and starts it.
//! The tests of the package use one such machine, a [`SingleMachine`].
//!
//! It must never give a node a setting that the guide does not, or reach anything but its own machines.

// A panic is how a test fails.
#![allow(clippy::unwrap_used)]

mod doctor;
mod events;
mod plan;
mod probe;
mod round;
mod work;

mod clock;
mod fleet;
mod guide;
mod install;
mod machine;
mod polling;
mod shell;
mod site;

mod kept;
mod new;
mod options;
mod single;

pub use kept::run as run_kept;
pub use new::run as run_new;
pub use single::SingleMachine;
