//! The calls about who may do what, and who has done what.

pub(crate) mod audit;
mod rules;
mod tickets;
mod tokens;
