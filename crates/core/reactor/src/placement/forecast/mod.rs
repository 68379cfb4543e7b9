//! Predicts when and where a waiting task can start, from the expected ends of the running
//! attempts.
//!
//! An *opening* is a node and a time at which one more element of the task fits. The attempts that
//! must end before then are the task's *blockers*. This module never reserves anything.

mod allowance_wait;
mod node;
mod openings;
mod waiting_task;

pub(super) use allowance_wait::AllowanceWait;
pub(super) use node::{NodeAtStart, NodeForecast, Opening, StartTime};
pub(super) use openings::{Openings, Start};
pub(super) use waiting_task::WaitingTask;
