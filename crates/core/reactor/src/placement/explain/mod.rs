//! Explains why tasks wait.

pub(crate) mod obstacles;
