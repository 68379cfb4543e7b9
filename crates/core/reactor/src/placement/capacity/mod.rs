//! The bookkeeping of one plan: which resources are free, allocated, or kept for waiting tasks.
//!
//! An element needs *capacity* on a node, and an *allowance* from its owner's quota and its locks. A
//! waiting task *reserves* capacity and *claims* an allowance. In both cases, a [`BackfillWindow`]
//! says which other tasks may use the resources in the meantime.

mod allocation;
mod allowance;
mod bottleneck;
mod candidates;
mod claimed;
mod replan;
mod reserved;
mod stranded;
mod window;

pub(super) use allocation::{Allocation, Preemptible};
pub(super) use allowance::{Allowance, Allowances};
pub(super) use bottleneck::Bottleneck;
pub(super) use candidates::{Candidates, Fit};
pub(super) use claimed::Limit;
pub(super) use reserved::ReservedCapacity;
pub(super) use stranded::stranded_cpu_milli;
pub(super) use window::{BackfillWindow, blocking_runs, is_start_guaranteed};
