//! What the pure crates must not use and most others need: the wall clock, threads for blocking work,
//! durable files, the limits of this process, the routes, and the end of other processes.
//!
//! This crate must never know anything of Windlass, so that every layer can use it.

pub mod blocking;
mod clock;
pub mod durable;
pub mod limits;
pub mod private_file;
pub mod process;
pub mod routes;
pub mod tmpdir;

pub use clock::{CLOCK_MS_MIN, is_clock_synchronized, now_ms, now_s, now_us};
