//! Working by hand: tasks at a terminal.

pub(crate) mod terminals;
