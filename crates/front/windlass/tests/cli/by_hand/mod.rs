//! Working by hand: tasks at a terminal, their ports, and their GPUs.

mod gpus;
pub(crate) mod ports;
pub(crate) mod terminals;
