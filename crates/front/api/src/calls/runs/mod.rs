//! The calls that look at a run or change it.

mod approve;
mod cancel;
mod exec;
pub(crate) mod filter;
mod graph;
mod hold;
pub(crate) mod many;
mod moves;
mod rerun;
mod retention;
mod sight;
mod signals;
mod slurm;
