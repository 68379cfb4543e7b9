//! Keeps resources for waiting tasks, so that a stream of smaller tasks cannot starve them.
//!
//! The state stores only which task has a reservation, on which nodes, and how often wrongly
//! guessed run times have delayed it. Each plan computes the start time again, and which tasks may
//! backfill.
//!
//! ```text
//!            does not fit at its turn                an element is placed, or
//!            (`Reservations::try_reserve`)           the task leaves the queue
//!   queued ────────────────────────────> reserved ────────────────────────────> ended
//!                                         │    ^     (`Sharing::end_reservation`
//!                                         └────┘      in the state machine)
//!                    each later plan renews the reservation, and may
//!                    - move it to nodes that are free earlier (`node_choice`)
//!                    - count a wrong guess, and restrict backfill (`renewal`)
//! ```
//!
//! The planner never deletes a stored reservation. A plan that cannot renew a reservation
//! *suspends* it: that plan does not enforce it. This happens, for example, when a task with a
//! higher priority has reserved the same capacity first. Placements without a plan, such as
//! `windlass move`, respect even a suspended reservation: see `kept_room.rs` in the state machine.

pub(super) mod claims;
mod competitors;
mod node_choice;
mod renewal;
mod reservations;

pub use reservations::RESERVATIONS_MAX;
pub(super) use reservations::Reservations;
