//! Runs the real program in network namespaces, where machines lose connections, power or time while clients submit
//! jobs.
//!
//! The tests do not rely on what Windlass reports: `dev/checker` judges them by what the tasks have logged. Root is
//! required; without it the tests fail, because skipping them would prove nothing. `cargo xtask chaos` runs them for
//! longer.

#![allow(clippy::disallowed_methods, reason = "this is no part of the product")]
// The lint also applies to helpers outside of `#[test]` functions.
#![allow(clippy::unwrap_used)]

mod disruption;
mod disruptions;
mod machine;
mod network;

mod addresses;
mod gossip;
mod lab;
mod nat;
mod power;
mod storm;
mod wires;
