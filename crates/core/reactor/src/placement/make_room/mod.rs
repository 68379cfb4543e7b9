//! Makes room for waiting tasks.

pub(crate) mod preemption;
pub(crate) mod scale_up;
pub(crate) mod victims;
