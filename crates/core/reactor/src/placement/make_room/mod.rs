//! Obtains capacity for a task that does not fit: by preempting attempts with a lower priority, or
//! by finding out which machines the pools should start.

mod gang_loans;
mod preemption;
mod projected;
mod scale_up;
mod victims;

pub(super) use preemption::Preemption;
pub(super) use scale_up::{GangAwaitingMachines, ScaleUp};
pub use scale_up::{Needs, Supply};
