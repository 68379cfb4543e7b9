//! What this machine can offer to tasks.

mod cgroups;
pub mod gpus;
mod usable_capacity;

pub use usable_capacity::{tasks_max, usable_capacity};
