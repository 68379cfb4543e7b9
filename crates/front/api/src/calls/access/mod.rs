//! The calls about who may do what, and who has done what.

pub(crate) mod audit;
mod logins;
mod rules;
mod tokens;
