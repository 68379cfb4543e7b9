//! What a control node makes of wall clocks that may be wrong (`docs/adr/0011-time-and-timers.md`).
//!
//! ```text
//!  the voters' clocks ──voters──> may this node lead?
//!  its own clock ──wall_clock──> the time for ticks ──cluster_clock──> the stamps of batches
//! ```

mod cluster_clock;
pub mod voters;
mod wall_clock;

pub(crate) use cluster_clock::ClusterClock;
pub(crate) use wall_clock::{WallClock, expected_ms};
