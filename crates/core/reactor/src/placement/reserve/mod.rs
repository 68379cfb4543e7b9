//! Reserves for waiting tasks.

pub(crate) mod claims;
pub(crate) mod competitors;
pub(crate) mod reservations;
