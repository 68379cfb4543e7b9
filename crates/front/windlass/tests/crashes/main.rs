//! The guarantees of `windlass` must hold when the real program is killed, runs out of resources or is misused.
//!
//! The tests do not rely on what Windlass reports. Each task logs its start and end to a file that Windlass does not
//! know, and holds a lock that an overlapping attempt would find taken. Tests here must never be skipped: they fail on
//! a machine that cannot run them.

#![allow(clippy::disallowed_methods, reason = "this is no part of the product")]
// The lint also applies to helpers outside of `#[test]` functions.
#![allow(clippy::unwrap_used)]

mod client;
mod load;
mod task_log;
mod user;
mod victim;

mod daemon_killed;
mod disk_failed;
mod down;
mod hostile;
mod no_start;
mod supervisor_killed;
mod supervisor_storm;
