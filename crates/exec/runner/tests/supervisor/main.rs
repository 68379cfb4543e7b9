//! Tests of the supervisor as a real process, with a socket and real tasks.

// Clippy does not recognise test helpers as tests.
#![allow(clippy::unwrap_used)]

mod support;

mod attempts;
mod cgroups;
mod clocks;
mod conformance;
mod daemons;
mod directories;
mod disk;
mod file_lease;
mod guard;
mod headless;
mod health;
mod host_shutdown;
mod hostile;
mod kinds;
mod lease;
mod leftovers;
mod limits;
mod measured_limits;
mod orphans;
mod process;
mod queue;
mod refusals;
mod removed_cgroups;
