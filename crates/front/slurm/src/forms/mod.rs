//! How Slurm writes values. Nothing here does I/O.

pub(crate) mod amounts;
pub(crate) mod binding;
pub(crate) mod columns;
pub(crate) mod hosts;
pub(crate) mod ids;
pub(crate) mod time;
