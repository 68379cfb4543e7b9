//! The placement policies.

pub(crate) mod pack;
pub(crate) mod pull;
pub(crate) mod random;
pub(crate) mod round_robin;
pub(crate) mod spread;
