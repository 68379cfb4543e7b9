//! The index of the nodes.

pub(crate) mod candidate;
pub(crate) mod index;
pub(crate) mod ranked;
