//! Working by hand: tasks at a terminal, and their ports.

pub(crate) mod ports;
pub(crate) mod terminals;
