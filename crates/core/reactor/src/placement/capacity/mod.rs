//! Free and reserved capacity during one plan.

pub(crate) mod allocation;
pub(crate) mod allowance;
pub(crate) mod bottleneck;
pub(crate) mod candidates;
pub(crate) mod reserved;
pub(crate) mod window;
