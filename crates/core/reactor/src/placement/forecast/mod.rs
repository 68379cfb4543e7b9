//! Predicts when a waiting task can start.

pub(crate) mod node;
pub(crate) mod openings;
