//! Places the elements of a task.

pub(crate) mod chunks;
pub(crate) mod distribute;
pub(crate) mod draft;
pub(crate) mod gang;
pub(crate) mod loans;
pub(crate) mod prefetch;
pub(crate) mod when_full;
