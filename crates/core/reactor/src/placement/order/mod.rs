//! Decides which task has the next turn.

pub mod standing;
pub(crate) mod turns;
